/** Chooses the scheduled time for an operator's run of a job (control.ts), and refuses one that is likely a mistake. */
import { invalidArgument } from '../errors.ts';
import { isCronTime } from '../listing/jobs.ts';
import { parseWrittenTimeMs } from '../times.ts';
import { iso, type Read } from './controlled-job.ts';
import { lastAttempt, storedCron } from './history.ts';

export const forceAdvice = 'to run it anyway, use force';

/** Throws `invalid_argument` if no instance could run the time, or none should. */
export function chooseTimeMs(
  subject: string,
  state: Read,
  { at, force }: { readonly at?: string | Date | undefined; readonly force?: boolean | undefined },
): number {
  const { scheduled, nowMs } = state;
  // Only instances of `client.schedule` store `attempts`, and only they take requests.
  if (scheduled?.attempts === undefined) throw invalidArgument(`${subject} ${describeNoInstance(state)}`);
  const cron = storedCron(scheduled);
  // Suppose that the job ran at 03:00, and its expression was then changed to 02:30. A run for today's 02:30 would
  // repeat that work. So times before the change need `force`, and the default is the last time that was started.
  const change = findExpressionChange(state);
  if (at === undefined) {
    const latestMs = cron.latest(nowMs);
    return change !== undefined && latestMs < change.atMs ? change.lastStartedMs : latestMs;
  }
  const example = iso(cron.latest(nowMs));
  const timeMs = typeof at === 'string' ? parseWrittenTimeMs(at, example) : at.getTime();
  if (!(timeMs > 0)) {
    throw invalidArgument(`${JSON.stringify(String(at))} is not a time with an offset, such as ${example}`);
  }
  if (timeMs > nowMs) {
    throw invalidArgument(`${iso(timeMs)} lies in the future; the latest time is ${example}`);
  }
  // A time that was started is the job's own under any expression, and `run` checks whether it has succeeded.
  if (force === true || lastAttempt({ name: iso(timeMs) }, state) > 0) return timeMs;
  if (change !== undefined && timeMs < change.atMs) {
    const fact = `lies before the expression was changed, at ${iso(change.atMs)}, and the job may have run at another time`;
    throw invalidArgument(`${iso(timeMs)} ${fact}; ${forceAdvice}`);
  }
  const isScheduledTime = cron.next(timeMs - 1) === timeMs;
  if (isScheduledTime) return timeMs;
  const nearest = `the nearest are ${iso(cron.latest(timeMs))} and ${iso(cron.next(timeMs))}`;
  throw invalidArgument(
    `${iso(timeMs)} is no time of "${cron.expression}" in ${cron.timeZone}; ${nearest}; ${forceAdvice}`,
  );
}

/** Returns undefined also if no time was ever started, because there is then no work to repeat. */
function findExpressionChange({ scheduled, record }: Read): { atMs: number; lastStartedMs: number } | undefined {
  const [atMs, lastStartedMs] = [scheduled?.changedMs, record?.period?.startMs];
  return atMs === undefined || lastStartedMs === undefined ? undefined : { atMs, lastStartedMs };
}

function describeNoInstance({ scheduled, record }: Read): string {
  const onceAdvice = 'run a job of "once" by calling it with the time as its occurrence, and with retry';
  if (scheduled !== undefined) return `has no instance of a schedule that takes requests; ${onceAdvice}`;
  const ranByCron = record?.period !== undefined && isCronTime(record.period);
  return `has no schedule${ranByCron ? ': it was unscheduled; start an instance with its schedule' : `; ${onceAdvice}`}`;
}
