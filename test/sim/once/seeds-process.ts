/**
 * A worker process that prints one JSON line for each seed, and stops at the first failure. Arguments: first seed,
 * number of seeds, stride, and optionally `trace` and `short`.
 */

import type { RunReport } from '../api/run.ts';
import { toSeedResult } from '../api/seed-result.ts';
import { runOperation } from './operation.ts';
import { runJobs } from './run.ts';
import { runYear } from './year.ts';

const periods = 1_000;
const [first = '1', count, stride = '1', ...options] = process.argv.slice(2);
const trace = options.includes('trace') ? (line: string): void => void process.stderr.write(`${line}\n`) : undefined;

async function runAll(seed: bigint): Promise<RunReport> {
  if (options.includes('short')) return await runOperation(seed, { minutes: 2, members: 1 }, trace);
  const report = await runJobs(seed, periods, trace);
  const named = (prefix: string, { counts }: RunReport): Record<string, number> =>
    Object.fromEntries(Object.entries(counts).map(([name, count]) => [`${prefix}: ${name}`, count]));
  const operation = named('operation', await runOperation(seed, { minutes: 120 }, trace));
  const year = named('schedule', await runYear(seed, {}, trace));
  return { ...report, counts: { ...report.counts, ...operation, ...year } };
}

for (let i = 0n; i < Number(count); i++) {
  const seed = BigInt(first) + i * BigInt(stride);
  const result = await toSeedResult(seed, runAll(seed));
  process.stdout.write(`${JSON.stringify(result)}\n`);
  if (result.type === 'failed') break;
}
