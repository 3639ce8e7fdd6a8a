/** `npm run members`: changes the membership of a local cluster under load, and reports invariant violations. */
import { median, quantile } from '../../../src/base/quantile.ts';
import { CommandLine } from '../../command-line.ts';
import { type Step, steps } from './actions.ts';
import { runChanges } from './scenario.ts';

const help = `Usage: npm run members -- [flags]

Starts three members as processes, under leases kept alive by npm's etcd3, leases that nobody renews, puts, and a watch. Then it kills
the leader, replaces a member that has lost its disk, and adds two members and removes two others, the leader among them; round
after round. No acknowledged put and no renewed lease may be lost, none may expire early, and the watch must report every put.

  --rounds=N       rounds of each kind                               (default 20)
  --leases=N       leases kept alive, and as many that nobody renews (default 200)
  --seed=0x…       repeat a run's random choices                     (default: random)
  --json           the report as JSON
  --help
`;

const stepDescriptions: Readonly<Record<Step, string>> = {
  leaderKilled: 'leader killed',
  replaced: 'member replaced after losing its disk',
  exchanged: 'two members added, two others removed',
};

const commandLine: CommandLine = new CommandLine({
  name: 'members',
  help,
  values: ['rounds', 'leases', 'seed'],
  switches: ['json'],
});
const json = commandLine.flags.has('json');
const log = (line: string): void => {
  if (!json) process.stdout.write(`${line}\n`);
};
const seed = commandLine.seed();
const rounds = commandLine.count('rounds', 20);
const leases = commandLine.count('leases', 200);

const report = await runChanges({ rounds, leases, seed, log });
if (json) process.stdout.write(`${JSON.stringify(report)}\n`);
for (const step of steps) {
  const pauses = report.pausesMs[step];
  log(
    `writes paused: median ${median(pauses).toFixed(0)} ms, longest ${quantile(pauses, 1).toFixed(0)} ms: ${stepDescriptions[step]}`,
  );
}
log(`${report.putsAcknowledged} puts acknowledged, ${report.putsWatched} watched; ${report.renewals} renewals`);
for (const violation of report.violations.slice(0, 20)) log(`VIOLATION ${violation}`);
log(`seed ${report.seed}, ${report.seconds.toFixed(0)} s: ${report.violations.length} violations`);
process.exit(report.violations.length === 0 ? 0 : 1);
