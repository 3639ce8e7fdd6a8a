/** `npm run damage`: tests scrubbing and self-repair with real members on this machine. */
import { CommandLine } from '../../command-line.ts';
import { runLargeRepair } from './large.ts';
import { runDamage } from './scenario.ts';

const help = `Usage: npm run damage -- [flags]

Starts three members under a write load. Each round damages or deletes a random data file on one, two or all three
of them, lets them scrub, then kills and restarts all. Every member must have every acknowledged write. Only a damaged LevelDB
table may end a member, rarely, and the member must then recover.

  --rounds=N      number of such rounds (default 100)
  --kills=N       further rounds that kill members during a repair (default 20)
  --seed=N        repeat the random choices of a run
  --megabytes=N   instead, measure the repair of one member of this size while it serves leases (Linux only)
`;

const commandLine: CommandLine = new CommandLine({
  name: 'damage',
  help,
  values: ['rounds', 'kills', 'seed', 'megabytes'],
});
const log = (line: string): void => void process.stdout.write(`${line}\n`);

async function main(): Promise<void> {
  if (commandLine.flags.has('megabytes')) return runLargeRepair(commandLine.count('megabytes', 0, 0), log);
  const rounds = commandLine.count('rounds', 100, 0);
  const kills = commandLine.count('kills', 20, 0);
  const seed = commandLine.seed();
  log(`seed ${seed}`);
  const report = await runDamage({ rounds, kills, seed, log });
  log(
    `${report.damagedFiles} files damaged, ${report.repairs} repairs, ${report.interruptedRepairs} kills during a repair`,
  );
  log(`${report.tableCrashes} of ${report.damagedTables} damaged tables ended a member, which then recovered`);
  if (report.violations.length > 0) throw new Error(report.violations.join('\n'));
  log(`every member has all ${report.putsAcknowledged} acknowledged writes`);
}

try {
  await main();
  process.exit(0);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
