/**
 * `npm run upgrades`: runs the full upgrade tests, with every release in `test/support/old-releases.ts` built from the git
 * history.
 */
import { runFiles, summaryLine } from './vitest-run.ts';

if (process.argv.length > 2) {
  process.stdout.write(
    'npm run upgrades\n  tests upgrades, downgrades, stored data and the client with every listed release\n',
  );
} else {
  process.env['UPGRADES'] = 'all';
  const counts = await runFiles(['test/cluster/upgrade/']);
  process.stdout.write(`${summaryLine(counts)}\n`);
  process.exitCode = counts.failed === 0 ? 0 : 1;
}
