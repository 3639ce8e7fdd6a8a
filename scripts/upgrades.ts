/**
 * `npm run upgrades`: runs the full upgrade tests, with every release in `test/support/old-releases.ts` built from the
 * git history.
 */

import { CommandLine } from '../cluster/command-line.ts';
import { runFiles, summaryLine } from './vitest-run.ts';

const help = 'npm run upgrades\n  tests upgrades, downgrades, stored data and the client with every listed release\n';
new CommandLine({ name: 'upgrades', help });
process.env['UPGRADES'] = 'all';
const counts = await runFiles(['test/cluster/upgrade/']);
process.stdout.write(`${summaryLine(counts)}\n`);
process.exitCode = counts.failed === 0 ? 0 : 1;
