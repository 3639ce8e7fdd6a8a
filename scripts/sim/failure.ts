/** Handles a failed run: shrinks it, writes it to files, and prints the command that replays it as the last line. */
import { writeFileSync } from 'node:fs';
import { Failure, type RunReport } from '../../test/sim/report.ts';
import { runSchedule } from '../../test/sim/run.ts';
import { encodeSchedule, type Schedule } from '../../test/sim/schedule/schedule.ts';
import { type FailureSummary, shrink } from '../../test/sim/schedule/shrink.ts';
import { traceSchedule } from '../../test/sim/trace.ts';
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

/** Runs a schedule once. */
export function tryOnce(schedule: Schedule): FailedRun | PassedRun {
  try {
    const report = runSchedule(schedule);
    return {
      failing: undefined,
      report,
      writeTrace: (path) => writeFileSync(path, `${traceSchedule(schedule).join('\n')}\n`),
    };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const { invariant, atMs } = error;
    return { failing: { invariant, atMs }, message: error.message };
  }
}

/** Reports the failure, shrinks it, and writes `repro-<invariant>-<seed>.json` and its trace. Returns the exit code. */
export function reportFailure(
  schedule: Schedule,
  { failing, message }: FailedRun,
  options: { readonly shrinkSeconds: number; readonly json: boolean; readonly file?: string | undefined },
): number {
  const printLine = (line: string): void => {
    if (!options.json) process.stdout.write(`${line}\n`);
  };
  const seed = `0x${schedule.seed.toString(16)}`;
  printLine(
    `FAILED ${failing.invariant} at ${(failing.atMs / 1_000).toFixed(3)} s of seed ${seed} (${schedule.profile})`,
  );
  printLine(message);

  const endMs = performance.now() + options.shrinkSeconds * 1_000;
  const shrunk = shrink(
    schedule,
    failing,
    (candidate) => tryOnce(candidate).failing,
    () => performance.now() >= endMs,
  );
  const name = `repro-${failing.invariant.replaceAll(' ', '-')}-${schedule.seed.toString(16)}`;
  writeFileSync(`${name}.json`, encodeSchedule(shrunk.schedule));
  writeFileSync(`${name}.trace`, `${traceSchedule(shrunk.schedule).join('\n')}\n`);

  const describeSize = ({ faults, ops, members }: Schedule): string =>
    `${faults.length} faults, ${ops.length} operations, ${members} members`;
  const after = `${shrunk.tries} tries${shrunk.timedOut ? ', out of time' : ''}`;
  printLine(`shrunk from ${describeSize(schedule)} to ${describeSize(shrunk.schedule)} (${after})`);
  printLine(`written: ${name}.json, ${name}.trace (test/sim/trace.ts explains its lines)`);
  const { file } = options;
  const which = file === undefined ? `--profile=${schedule.profile} --seed=${seed}` : `--schedule=${file}`;
  const again = `npm run sim -- ${which}`;
  const commit = currentCommit();
  if (options.json) {
    const { invariant, atMs } = failing;
    process.stdout.write(
      `${JSON.stringify({ invariant, atMs, seed, commit, message, repro: `${name}.json`, again })}\n`,
    );
  }
  printLine(`commit ${commit}; replay: ${again}   or, shrunk: npm run sim -- --schedule=${name}.json`);
  return 1;
}
