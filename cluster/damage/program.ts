/** `npm run damage`: tests scrubbing and self-repair with real members on this machine. */
import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { runLargeRepair } from './large.ts';
import { runDamage } from './rounds.ts';

const help = `Usage: npm run damage -- [flags]

Starts three members under a write load. Each round damages or deletes a random data file on one, two or all three
of them, lets them scrub, then kills and restarts all. Every member must have every acknowledged write.

  --rounds=N      number of such rounds (default 100)
  --kills=N       further rounds that kill members during a repair (default 20)
  --seed=N        repeat the random choices of a run
  --megabytes=N   instead, measure the repair of one member of this size while it serves leases (Linux only)
`;

const text = { type: 'string' } as const;
const say = (line: string): void => void process.stdout.write(`${line}\n`);

function countOf(flag: string, value: string): number {
  if (!/^\d+$/.test(value)) throw new Error(`--${flag} must be a whole number`);
  return Number(value);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { rounds: text, kills: text, seed: text, megabytes: text, help: { type: 'boolean' } },
  });
  if (values.help === true) return say(help);
  if (values.megabytes !== undefined) return runLargeRepair(countOf('megabytes', values.megabytes), say);
  const [rounds, kills] = [countOf('rounds', values.rounds ?? '100'), countOf('kills', values.kills ?? '20')];
  const seed = BigInt(values.seed === undefined ? randomBytes(4).readUInt32BE() : countOf('seed', values.seed));
  say(`seed ${seed}`);
  const report = await runDamage({ rounds, kills, seed, say });
  say(
    `${report.damagedFiles} files damaged, ${report.repairs} repairs, ${report.interruptedRepairs} kills during a repair`,
  );
  say(`every member has all ${report.acknowledged} acknowledged writes`);
}

try {
  await main();
  process.exit(0);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
