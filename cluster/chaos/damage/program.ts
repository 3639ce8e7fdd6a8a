/** `npm run damage`: tests scrubbing and self-repair with real members on this machine. */
import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { runLargeRepair } from './large.ts';
import { runDamage } from './rounds.ts';

const help = `Usage: npm run damage -- [flags]

Starts three members under a write load. Each round damages or deletes a random data file on one, two or all three
of them, lets them scrub, then kills and restarts all. Every member must have every acknowledged write. Only a damaged LevelDB
table may end a member, rarely, and the member must then recover.

  --rounds=N      number of such rounds (default 100)
  --kills=N       further rounds that kill members during a repair (default 20)
  --seed=N        repeat the random choices of a run
  --megabytes=N   instead, measure the repair of one member of this size while it serves leases (Linux only)
`;

const text = { type: 'string' } as const;
const log = (line: string): void => void process.stdout.write(`${line}\n`);

function parseCount(flag: string, value: string): number {
  if (!/^\d+$/.test(value)) throw new Error(`--${flag} must be a whole number`);
  return Number(value);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { rounds: text, kills: text, seed: text, megabytes: text, help: { type: 'boolean' } },
  });
  if (values.help === true) return log(help);
  if (values.megabytes !== undefined) return runLargeRepair(parseCount('megabytes', values.megabytes), log);
  const [rounds, kills] = [parseCount('rounds', values.rounds ?? '100'), parseCount('kills', values.kills ?? '20')];
  const seed = BigInt(values.seed === undefined ? randomBytes(4).readUInt32BE() : parseCount('seed', values.seed));
  log(`seed ${seed}`);
  const report = await runDamage({ rounds, kills, seed, log });
  log(
    `${report.damagedFiles} files damaged, ${report.repairs} repairs, ${report.interruptedRepairs} kills during a repair`,
  );
  log(`${report.tableCrashes} of ${report.damagedTables} damaged tables ended a member, which then recovered`);
  log(`every member has all ${report.acknowledged} acknowledged writes`);
}

try {
  await main();
  process.exit(0);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
