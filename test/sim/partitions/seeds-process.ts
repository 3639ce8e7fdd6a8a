/**
 * A worker process that prints one JSON line for each seed, and stops at the first failure. Arguments: first seed,
 * number of seeds, stride, and optionally `trace`.
 */
import { toSeedResult } from '../api/seed-result.ts';
import { runPartitions } from './run.ts';

const episodes = 100;
const [first = '1', count, stride = '1', option] = process.argv.slice(2);
const trace = option === 'trace' ? (line: string): void => void process.stderr.write(`${line}\n`) : undefined;

for (let i = 0n; i < Number(count); i++) {
  const seed = BigInt(first) + i * BigInt(stride);
  const result = await toSeedResult(seed, runPartitions(seed, episodes, trace));
  process.stdout.write(`${JSON.stringify(result)}\n`);
  if (result.type === 'failed') break;
}
