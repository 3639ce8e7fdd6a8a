/**
 * Automatic compaction by the leader, like etcd's `v3compactor`. The `periodic` policy keeps one retention period of
 * history. It samples the revision regularly, and once per period (but at least hourly) compacts at the sample that is
 * one period old.
 * The `revision` policy keeps the last N revisions and runs every five minutes.
 */

import { internalCaller } from '../../core/store/commands/caller.ts';
import type { Member } from '../api/member.ts';
import type { AutoCompactionRule } from '../config/numbers.ts';
import type { Logger } from '../log/logger.ts';

const hourMs = 3_600_000;
const samplesPerCompaction = 10;
const revisionModeIntervalMs = 300_000;

/** Decides when and at which revision to compact. Has no clock of its own. */
export interface CompactionPolicy {
  /** Interval between calls to `poll`. */
  readonly intervalMs: number;
  /** Returns the revision to compact at, if a compaction is due. Without `mayCompact`, only samples the revision. */
  poll(nowMs: number, revision: number, mayCompact: boolean): number | undefined;
  /** Records that this member or a client has compacted. Until then, `poll` keeps reporting the compaction as due. */
  done(nowMs: number, revision: number): void;
}

type Subtract = (revision: number, count: number) => number;

/** `subtract` is that of the history, which does not count skipped revisions. */
export function createCompactionPolicy(
  rule: AutoCompactionRule,
  nowMs: number,
  revision: number,
  subtract: Subtract,
): CompactionPolicy {
  return rule.mode === 'periodic'
    ? new PeriodicPolicy(rule.periodMs, nowMs, revision)
    : new RevisionPolicy(rule.revisions, subtract);
}

class PeriodicPolicy implements CompactionPolicy {
  readonly intervalMs: number;
  readonly #compactionIntervalMs: number;
  /** Time between compactions: the retention period at first, then `#compactionIntervalMs`. */
  #waitMs: number;
  /** When the last compaction completed, or else when the policy was created. */
  #lastMs: number;
  /** Sampled revisions, oldest first. As in etcd, the oldest is up to one period plus one polling interval old. */
  #samples: number[];
  readonly #samplesMax: number;

  constructor(periodMs: number, nowMs: number, revision: number) {
    this.#compactionIntervalMs = Math.min(periodMs, hourMs);
    this.intervalMs = this.#compactionIntervalMs / samplesPerCompaction;
    this.#waitMs = periodMs;
    this.#lastMs = nowMs;
    this.#samples = [revision];
    this.#samplesMax = Math.floor(periodMs / this.intervalMs) + 1;
  }

  poll(nowMs: number, revision: number, mayCompact: boolean): number | undefined {
    const [oldest] = this.#samples;
    this.#samples = [...this.#samples, revision].slice(-this.#samplesMax);
    // Allow half a polling interval for timer jitter.
    const due = nowMs - this.#lastMs > this.#waitMs - this.intervalMs / 2;
    if (!mayCompact || !due) return undefined;
    this.#waitMs = this.#compactionIntervalMs;
    return oldest;
  }

  done(nowMs: number): void {
    this.#lastMs = nowMs;
  }
}

class RevisionPolicy implements CompactionPolicy {
  readonly intervalMs = revisionModeIntervalMs;
  readonly #revisions: number;
  readonly #subtract: Subtract;
  #lastRevision = 0;

  constructor(revisions: number, subtract: Subtract) {
    this.#subtract = subtract;
    this.#revisions = revisions;
  }

  poll(_nowMs: number, revision: number, mayCompact: boolean): number | undefined {
    const target = this.#subtract(revision, this.#revisions);
    return mayCompact && target > 0 && target !== this.#lastRevision ? target : undefined;
  }

  done(_nowMs: number, revision: number): void {
    this.#lastRevision = revision;
  }
}

/**
 * Proposes the policy's compactions one at a time. Call `step` every `intervalMs`; it never rejects. Returns undefined
 * if there is no rule. `clock` returns monotonic milliseconds.
 */
export function createAutoCompactor(
  rule: AutoCompactionRule | undefined,
  member: Pick<Member, 'state' | 'status' | 'propose'>,
  log: Pick<Logger, 'info' | 'warn'>,
  clock = (): number => performance.now(),
): { readonly intervalMs: number; step(): Promise<void> } | undefined {
  if (rule === undefined) return undefined;
  const policy = createCompactionPolicy(rule, clock(), member.state.revision, (...args) =>
    member.state.history.subtract(...args),
  );
  let inFlight = false;
  const step = async (): Promise<void> => {
    const revision = policy.poll(clock(), member.state.revision, !inFlight && member.status().isLeader);
    if (revision === undefined) return;
    inFlight = true;
    try {
      const context = { caller: internalCaller, timeoutMs: undefined, signal: new AbortController().signal };
      const outcome = await member.propose({ type: 'compact', revision }, context);
      if (!outcome.ok && outcome.reason !== 'compacted') throw new Error(outcome.reason);
      policy.done(clock(), revision);
      log.info('completed auto-compaction', { revision, ...rule });
    } catch (error) {
      log.warn('auto-compaction failed', { revision, ...rule, error });
    } finally {
      inFlight = false;
    }
  };
  return { intervalMs: policy.intervalMs, step };
}
