/**
 * A worker process that prints one JSON line for each seed, and stops at the first failure. Arguments: first seed,
 * number of seeds, stride, and optionally `trace`, which prints the events to stderr.
 */
import { toSeedResult } from '../api/seed-result.ts';
import { runEnrollment } from './run.ts';

const [first, count, stride, mode] = process.argv.slice(2);
const trace = mode === 'trace' ? (line: string) => void process.stderr.write(`${line}\n`) : undefined;

for (let i = 0n; i < Number(count); i++) {
  const seed = BigInt(first) + i * BigInt(stride);
  const result = await toSeedResult(seed, runEnrollment(seed, trace));
  process.stdout.write(`${JSON.stringify(result)}\n`);
  if (result.type === 'failed') break;
}
