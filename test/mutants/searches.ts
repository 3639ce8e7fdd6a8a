/**
 * Runs a named search for one seed. A failure catches a mutant only if its message begins with an invariant id. Other
 * failures are reported as crashes.
 */
import { runBusyRound } from '../client/faults/busy-round.ts';
import { generatePlan } from '../client/faults/plan.ts';
import { runRound } from '../client/faults/round.ts';
import { runHttpLocks } from '../sim/api/http-locks/run.ts';
import { runApiSimulation } from '../sim/api/run.ts';
import { runEnrollment } from '../sim/enrollment/run.ts';
import { generateFaultPlan } from '../sim/fault-plan/generate.ts';
import { runOperation } from '../sim/once/operation.ts';
import { runJobs } from '../sim/once/run.ts';
import { runYear } from '../sim/once/year.ts';
import { runPartitions } from '../sim/partitions/run.ts';
import { runRaftSimulation } from '../sim/raft/simulation.ts';
import { runFaultPlan } from '../sim/run.ts';
import type { SearchName } from './mutant.ts';
import { regressionInputs } from './regression-inputs.ts';
import { scenarios } from './scenarios.ts';

/** Runs one seed, and rejects with the first failure. */
export async function runSearch(name: SearchName, seed: number): Promise<void> {
  const members = [3, 3, 5, 3, 5][seed % 5] as number;
  if (name === 'raft' || name === 'changes') {
    runRaftSimulation({ seed, members, faultsMs: 6_000, changes: name === 'changes' });
  } else if (name === 'holders') {
    await runRound(generatePlan(BigInt(seed)));
  } else if (name === 'busy-holders') {
    await runBusyRound(BigInt(seed));
  } else if (name === 'api') {
    await runApiSimulation(BigInt(seed));
  } else if (name === 'http-locks') {
    await runHttpLocks(BigInt(seed));
  } else if (name === 'enrollment') {
    await runEnrollment(BigInt(seed));
  } else if (name === 'once') {
    await runJobs(BigInt(seed), 100);
  } else if (name === 'operation') {
    await runOperation(BigInt(seed), { members: 1 });
  } else if (name === 'schedule') {
    // The weeks in which the clocks change.
    await runYear(BigInt(seed), { firstDay: seed % 4 < 2 ? 84 : 290, days: 20 });
  } else if (name === 'partitions') {
    await runPartitions(BigInt(seed), 20);
  } else if (name.startsWith('scenario:')) {
    const scenario = scenarios[name.slice('scenario:'.length)];
    if (scenario === undefined) throw new Error(`no scenario is called ${name}`);
    await scenario(seed);
  } else if (name.startsWith('regression:')) {
    const replay = regressionInputs().get(name.slice('regression:'.length));
    if (replay === undefined) throw new Error(`no regression input is called ${name}`);
    await replay();
  } else {
    runFaultPlan(generateFaultPlan(BigInt(seed), name.slice('sim:'.length)));
  }
}

/** The default number of seeds for a search. */
export function seedsMax(name: SearchName): number {
  if (name.startsWith('regression:')) return 1;
  return name.startsWith('scenario:') ? 40 : 2_000;
}

/** Returns the invariant that a failure names, if any. */
export function parseInvariant(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const named = (error as { readonly invariant?: unknown }).invariant;
  const text = typeof named === 'string' ? named : error.message;
  return /^(?:assert )?([RLFKWDSVA]\d{1,2}(?:-mirror)?|fuzz)(?!-)\b/.exec(text)?.[1];
}
