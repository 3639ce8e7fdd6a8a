/**
 * `npm run upgrades`: runs the full upgrade and installation tests, with every release in `test/support/old-releases.ts` built from the git
 * history.
 */
import { runFiles, summaryLine } from './vitest-run.ts';

if (process.argv.length > 2) {
  process.stdout.write(
    'npm run upgrades\n  tests upgrades, downgrades, stored data and the client with every listed release, and installation\n',
  );
} else {
  process.env['UPGRADES'] = 'all';
  const counts = await runFiles(['test/cluster/upgrade/', 'test/scripts/install']);
  process.stdout.write(`${summaryLine(counts)}\n`);
  process.exitCode = counts.failed === 0 ? 0 : 1;
}
