/**
 * A worker process that prints one JSON line for each seed, and stops at the first failure. Arguments: first seed,
 * number of seeds, stride, and optionally `trace` and `short`.
 */
import { toSeedResult } from '../api/seed-result.ts';
import { runPartitions } from './run.ts';

const [first = '1', count, stride = '1', ...options] = process.argv.slice(2);
const episodes = options.includes('short') ? 'one fault' : 100;
const trace = options.includes('trace') ? (line: string): void => void process.stderr.write(`${line}\n`) : undefined;

for (let i = 0n; i < Number(count); i++) {
  const seed = BigInt(first) + i * BigInt(stride);
  const result = await toSeedResult(seed, runPartitions(seed, episodes, trace));
  process.stdout.write(`${JSON.stringify(result)}\n`);
  if (result.type === 'failed') break;
}
