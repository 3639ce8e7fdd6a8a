/**
 * Decides what an instance of a schedule does next. It depends only on the job's keys and the time, so any instance can
 * do what another has left.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed), F17 (a pause holds).
 */
import { activePause, overdueMs } from '../listing/job-status.ts';
import type { MissedTimes, ScheduleValue } from '../listing/jobs.ts';
import { firstUnmissedMs, hasExpression, missedBetween, withAttempts, withPosition } from './due.ts';
import { occurrenceNamed } from './history.ts';
import type { Timing } from './next-record.ts';
import { type Occurrence, occurrenceAt } from './occurrences.ts';
import type { ScheduleRequest } from './options.ts';
import { nextPauseMs } from './pauses.ts';
import type { Position } from './position.ts';
import { decideStart, type Requester, type Start } from './start-rule.ts';

export interface RunPlan {
  readonly type: 'run';
  readonly occurrence: Occurrence;
  readonly start: Start;
  /** The delay after a failed attempt. */
  readonly delayMs: number;
  /** The plan does not hold from this time on. */
  readonly untilMs: number;
}

/** Stores the schedule without a run. */
export interface StorePlan {
  readonly type: 'store';
  readonly value: ScheduleValue;
  /** The times that this gives up. */
  readonly missed?: MissedTimes | undefined;
}

export type Work = RunPlan | StorePlan;

/** `idle`: there is no work before `untilMs`. `locked`: there is work, but the job's lock is held. */
export type Plan = Work | { readonly type: 'idle'; readonly untilMs: number } | { readonly type: 'locked' };

type Rules = Pick<ScheduleRequest, 'subject' | 'attempts' | 'catchUpMs'>;

/** Bounds of the delay before another attempt. */
const retryMsMin = 1_000;
const retryMsMax = 300_000;
const never = Number.POSITIVE_INFINITY;

export function planNext(position: Position, rules: Rules): Plan {
  const { state, nowMs } = position;
  const pause = activePause(state.pauses, nowMs);
  const work =
    planRequest(position, rules) ?? planAttempt(position, rules) ?? (pause ? undefined : planDue(position, rules));
  if (work !== undefined) return state.isLocked ? { type: 'locked' } : work;
  return planIdle(
    position,
    rules,
    pause === undefined ? position.cron.next(position.afterMs) : (pause.untilMs ?? never),
  );
}

/**
 * Returns what a new instance stores first: the expression that applies, with the instance's `attempts`. Returns
 * undefined if the key has both. While an earlier expression applies, it stays; `planIdle` replaces it later.
 */
export function planRegistration(position: Position, { attempts, catchUpMs }: Rules): ScheduleValue | undefined {
  const { state, cron, afterMs } = position;
  if (!hasExpression(state.scheduled, cron)) {
    return withAttempts(withPosition(state, cron, afterMs, { catchUpMs }), attempts);
  }
  return state.scheduled?.attempts === attempts ? undefined : withAttempts(state, attempts);
}

/** Identifies a piece of work across reads. Consecutive stores count as one, so they need only one turn. */
export function idOf(plan: Work): string {
  return plan.type === 'run' ? `${plan.occurrence.name} ${plan.start.attempt}` : 'store';
}

/** The run that an operator waits for. The operator has checked whether it needs `force`. */
function planRequest(position: Position, rules: Rules): Plan | undefined {
  const { state, nowMs } = position;
  if (state.request === undefined || nowMs >= state.request.untilMs) return undefined;
  const { occurrence, attempt, untilMs } = state.request;
  const requester = { type: 'operator', force: true, attempt } as const;
  return planRun(position, rules, occurrenceNamed(occurrence, state), untilMs, requester);
}

/** A further attempt of the latest time, or the one whose start this instance has recorded but not run. */
function planAttempt(position: Position, rules: Rules): Plan | undefined {
  const { state, cron, nowMs } = position;
  const period = state.record?.period;
  if (period?.succeeded !== false) return undefined;
  const untilMs = Math.max(cron.next(period.startMs), period.startMs + (rules.catchUpMs ?? 0));
  return nowMs < untilMs ? planRun(position, rules, occurrenceAt(period.startMs), untilMs) : undefined;
}

/** Returns undefined if the occurrence is not to start. By default, the schedule itself asks for the run. */
function planRun(
  { state, cron, nowMs, isOwnStart }: Position,
  { subject, attempts, catchUpMs }: Rules,
  occurrence: Occurrence,
  untilMs: number,
  requester: Requester = { type: 'schedule', attempts, catchUpMs },
): Plan | undefined {
  const timing: Timing = { type: 'cron', cron };
  const start = decideStart(state, { subject, requester, occurrence, timing, nowMs, isOwnStart });
  if (start.type === 'skip') return start.mayStartLater ? { type: 'locked' } : undefined;
  const followsFailure = requester.type === 'schedule' && start.attempt > 1 && !start.isResumed;
  const delayMs = followsFailure ? Math.min(retryMsMax, retryMsMin * 2 ** (start.attempt - 2)) : 0;
  return { type: 'run', occurrence, start, delayMs, untilMs };
}

/** Gives up the times that are not to run, and otherwise starts the first one that is due. */
function planDue(position: Position, rules: Rules): Plan | undefined {
  const [{ state, cron, nowMs, afterMs }, { attempts, catchUpMs }] = [position, rules];
  const firstMs = cron.next(afterMs);
  if (firstMs > nowMs) return undefined;
  const dueMs = firstUnmissedMs(cron, afterMs, nowMs, catchUpMs);
  let keptMs = dueMs;
  if (firstMs <= state.recoveredMs) {
    // The backup may lack the runs of these times. Only a job with several attempts is safe to repeat.
    const knownMs = Math.min(nowMs, state.recoveredMs) + 1;
    keptMs = attempts === 1 ? knownMs : Math.min(dueMs, knownMs);
  }
  const missed = missedBetween(cron, afterMs, Math.min(keptMs, nextPauseMs(afterMs, state.pauses)), state);
  if (missed !== undefined) {
    return { type: 'store', value: withPosition(state, cron, missed.toMs, { catchUpMs, missed }), missed };
  }
  // There is no run if an operator has already run this time by its name.
  const run = planRun(position, rules, occurrenceAt(dueMs), never);
  return run ?? { type: 'store', value: withPosition(state, cron, dueMs, { catchUpMs }) };
}

/** Keeps the stored schedule current, because the cluster judges by it whether the job is overdue. */
function planIdle({ state, cron, nowMs, afterMs, wasStored }: Position, rules: Rules, untilMs: number): Plan {
  const [{ scheduled }, { attempts, catchUpMs }] = [state, rules];
  // The key was deleted and stored again, or a call of `once` has stored it. An operator's run needs this field.
  if (scheduled !== undefined && scheduled.attempts === undefined) {
    return { type: 'store', value: withAttempts(state, attempts) };
  }
  const positionMs = Math.min(nowMs, afterMs);
  const isPaused = activePause(state.pauses, nowMs) !== undefined;
  if (scheduled !== undefined && hasExpression(scheduled, cron)) {
    if (isPaused || scheduled.nextMs > positionMs) return { type: 'idle', untilMs };
  } else if (scheduled !== undefined && wasStored) {
    // Another expression stays while its instances may be alive, that is, until nobody has started its next time.
    const replaceAtMs = isPaused ? never : scheduled.nextMs + overdueMs / 2;
    if (nowMs < replaceAtMs) return { type: 'idle', untilMs: Math.min(untilMs, replaceAtMs) };
  }
  return { type: 'store', value: withPosition(state, cron, positionMs, { catchUpMs }) };
}
