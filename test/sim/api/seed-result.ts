/** The result of one seed, as `npm run sim:api` receives it from its workers. */
import { Violation } from '../violation.ts';
import { runHttpLocks } from './http-locks/run.ts';
import { type RunReport, runApiSimulation, type Trace } from './run.ts';
import { runUnusedLocks } from './unused-locks/run.ts';

export interface ApiSeedPassed extends RunReport {
  readonly type: 'passed';
}

export interface ApiSeedFailed {
  readonly type: 'failed';
  readonly seed: string;
  readonly message: string;
}

/** Of four seeds, one has HTTP locks, and one has a long fault instead of many short ones. */
export function runApiSeed(
  seed: bigint,
  trace?: Trace,
  isHttp = seed % 4n === 1n,
): Promise<ApiSeedPassed | ApiSeedFailed> {
  const run = isHttp ? runHttpLocks : seed % 4n === 3n ? runUnusedLocks : runApiSimulation;
  return toSeedResult(seed, run(seed, trace));
}

export async function toSeedResult(seed: bigint, report: Promise<RunReport>): Promise<ApiSeedPassed | ApiSeedFailed> {
  try {
    return { type: 'passed', ...(await report) };
  } catch (error) {
    const message = error instanceof Violation ? error.message : `${error instanceof Error ? error.stack : error}`;
    return { type: 'failed', seed: `0x${seed.toString(16)}`, message };
  }
}
