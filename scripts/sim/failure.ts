/** Handles a failed run: shrinks it, writes it to files, and prints the command that replays it as the last line. */
import { writeFileSync } from 'node:fs';
import { encodeFaultPlan, type FaultPlan } from '../../test/sim/fault-plan/fault-plan.ts';
import { type FailureSummary, shrink } from '../../test/sim/fault-plan/shrink.ts';
import { Failure, type RunReport } from '../../test/sim/report.ts';
import { runFaultPlan } from '../../test/sim/run.ts';
import { traceFaultPlan } from '../../test/sim/trace.ts';
import { currentCommit } from './progress.ts';

export interface FailedRun {
  readonly failing: FailureSummary;
  readonly message: string;
}
export interface PassedRun {
  readonly failing: undefined;
  readonly report: RunReport;
  /** Repeats the run and writes its trace. */
  writeTrace(path: string): void;
}

/** Runs a fault plan once. */
export function tryOnce(plan: FaultPlan): FailedRun | PassedRun {
  try {
    const report = runFaultPlan(plan);
    return {
      failing: undefined,
      report,
      writeTrace: (path) => writeFileSync(path, `${traceFaultPlan(plan).join('\n')}\n`),
    };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const { invariant, atMs } = error;
    return { failing: { invariant, atMs }, message: error.message };
  }
}

/** Reports the failure, shrinks it, and writes `repro-<invariant>-<seed>.json` and its trace. Returns the exit code. */
export function reportFailure(
  plan: FaultPlan,
  { failing, message }: FailedRun,
  options: { readonly shrinkSeconds: number; readonly json: boolean; readonly file?: string | undefined },
): number {
  const printLine = (line: string): void => {
    if (!options.json) process.stdout.write(`${line}\n`);
  };
  const seed = `0x${plan.seed.toString(16)}`;
  printLine(`FAILED ${failing.invariant} at ${(failing.atMs / 1_000).toFixed(3)} s of seed ${seed} (${plan.profile})`);
  printLine(message);

  const endMs = performance.now() + options.shrinkSeconds * 1_000;
  const shrunk = shrink(
    plan,
    failing,
    (candidate) => tryOnce(candidate).failing,
    () => performance.now() >= endMs,
  );
  const name = `repro-${failing.invariant.replaceAll(' ', '-')}-${plan.seed.toString(16)}`;
  writeFileSync(`${name}.json`, encodeFaultPlan(shrunk.plan));
  writeFileSync(`${name}.trace`, `${traceFaultPlan(shrunk.plan).join('\n')}\n`);

  const describeSize = ({ faults, ops, members }: FaultPlan): string =>
    `${faults.length} faults, ${ops.length} operations, ${members} members`;
  const after = `${shrunk.tries} tries${shrunk.timedOut ? ', out of time' : ''}`;
  printLine(`shrunk from ${describeSize(plan)} to ${describeSize(shrunk.plan)} (${after})`);
  printLine(`written: ${name}.json, ${name}.trace (test/sim/trace.ts explains its lines)`);
  const { file } = options;
  const which = file === undefined ? `--profile=${plan.profile} --seed=${seed}` : `--plan=${file}`;
  const again = `npm run sim -- ${which}`;
  const commit = currentCommit();
  if (options.json) {
    const { invariant, atMs } = failing;
    process.stdout.write(
      `${JSON.stringify({ invariant, atMs, seed, commit, message, repro: `${name}.json`, again })}\n`,
    );
  }
  printLine(`commit ${commit}; replay: ${again}   or, shrunk: npm run sim -- --plan=${name}.json`);
  return 1;
}
