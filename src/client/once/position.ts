/**
 * Finds where an instance of `client.schedule` stands: which cron expression applies, and after which of its times the
 * job continues. The job's keys normally say both. But they can be deleted, replaced by an instance with another
 * expression, or restored from a backup. So the instance also remembers what it has seen, and continues from there.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { overdueMs } from '../listing/job-status.ts';
import type { Pause, ScheduleValue } from '../listing/jobs.ts';
import type { Cron } from './cron.ts';
import { hasExpression, owingCron, resumeAfterMs } from './due.ts';
import type { Observation } from './mirror.ts';
import { skipPauses } from './pauses.ts';
import type { Starter } from './start.ts';

/** The job's keys and the cluster's time, and where this instance stands in them. */
export interface Position extends Observation {
  /** This instance's expression. After a deploy that changes it, the stored one applies while it has a time to run. */
  readonly cron: Cron;
  /** The times of `cron` after this one are still to run. */
  readonly afterMs: number;
  /** Whether the schedule's key has held this instance's expression at any time since the instance opened. */
  readonly wasStored: boolean;
  /** This instance has recorded the job's last start, and then could not run the job. */
  readonly isOwnStart: boolean;
}

export class PositionTracker {
  readonly #own: Cron;
  readonly #starter: Starter;
  #cron: Cron;
  /** The cluster's time at the first read. */
  #openedMs: number | undefined;
  #wasStored = false;
  /** How far the schedule is known to have got. The instance resumes there if its key is deleted or replaced. */
  #sinceMs: number | undefined;
  /** The pauses that the key last had. Deleting it ends them, but their times must not be made up. */
  #pauses: readonly Pause[] = [];
  /**
   * The latest scheduled time that this instance has seen started. A cluster that was restored from a backup may have
   * forgotten that start, and the time must not run again.
   */
  #startedMs = 0;

  constructor(own: Cron, starter: Starter) {
    this.#own = own;
    this.#starter = starter;
    this.#cron = own;
  }

  /** The expression of the latest position. */
  get cron(): Cron {
    return this.#cron;
  }

  /** Another instance may replace the value before this one reads it back, so the write counts like a read of it. */
  onStored({ scheduled }: ScheduleValue): void {
    this.#wasStored ||= hasExpression(scheduled, this.#own);
  }

  /** Remembers what a read of the keys, or the copy that watches keep of them, has shown, and returns the position. */
  advance({ state, nowMs }: Observation, source: 'read' | 'copy'): Position {
    const own = this.#own;
    this.#openedMs ??= nowMs;
    this.#wasStored ||= hasExpression(state.scheduled, own);
    // A start far in the future came from a wrong clock. Remembered, it would keep the job from running until then.
    const startedMs = state.record?.period?.startMs ?? 0;
    if (startedMs <= nowMs + overdueMs) this.#startedMs = Math.max(this.#startedMs, startedMs);

    const cron = (this.#wasStored ? undefined : owingCron(own, state, Math.min(nowMs, this.#openedMs), nowMs)) ?? own;
    const deletedPauses = state.scheduled === undefined ? this.#pauses : [];
    const sinceMs = Math.min(nowMs, skipPauses(cron, this.#sinceMs ?? this.#openedMs, deletedPauses, nowMs));
    const afterMs = resumeAfterMs(cron, state, { sinceMs, nowMs, seenMs: Math.min(nowMs, this.#startedMs) });
    this.#cron = cron;
    this.#pauses = state.pauses;
    // The time of a copy may be wrong, and `afterMs` depends on it. So of a copy, only the stored position counts.
    const storedMs = hasExpression(state.scheduled, own) ? state.scheduled?.afterMs : undefined;
    if (source === 'read' && cron === own) this.#sinceMs = afterMs;
    else if (storedMs !== undefined) this.#sinceMs = Math.max(this.#sinceMs ?? 0, storedMs);
    return { state, nowMs, cron, afterMs, wasStored: this.#wasStored, isOwnStart: this.#starter.isOwnStart(state) };
  }
}
