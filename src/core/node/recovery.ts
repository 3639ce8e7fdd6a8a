/**
 * Decides when the wait after a recovery begins and ends; `core/state/recovery-wait.ts` has its effects. Every member
 * counts the wait down, so that a new leader continues it. The leader also records the longest TTL that a lock has had,
 * because a backup may be taken while no such lock is held.
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import type { LessorClock } from '../lessor/primary/clock.ts';
import type { Term } from '../raft/entry.ts';
import type { Raft } from '../raft/raft.ts';
import { longestLockTtlMs } from '../state/lock/lock-leases.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { BeginWait, Command, RecordLockTtl, ShortenWait } from '../store/commands/command.ts';
import type { RevisionOptions } from './options.ts';

/** The default TTL of our locks. No recovery waits less, so shorter TTLs need no record. */
export const recoveryWaitMsMin = 15_000;
/** Without any data, the TTLs are unknown. This is the longest default, of Go's sessions and `leasectl elect`. */
const unknownLockTtlMs = 60_000;
/** A member that restarts counts from the last record, and so lengthens the wait by up to this much. */
const recordIntervalMs = 1_000;
/** The delay before a command is proposed again, in case it was lost. */
const retryMs = 250;
/** A member's clock may run fast by 0.2 %, as for leases. */
const clockRateMax = 1.002;

/** The time for which puts are still rejected. */
export interface WaitLeft {
  readonly locksMs: number;
  readonly leasedKeysMs: number;
}

export type WaitPlan = Omit<BeginWait, 'type' | 'timeMs'>;

export class Recovery {
  readonly #options: RevisionOptions | undefined;
  readonly #raft: Raft;
  readonly #clock: Pick<LessorClock, 'hostMs'>;
  /** The stored time left, the recovery that it belongs to, and when this member first saw the two. */
  #seen = { leftMs: 0, revision: 0, atMs: 0 };
  /** Whether the leadership of `term` began with a loss of history for which no wait has begun. */
  #loss: { readonly term: Term; isPending: boolean } | undefined;
  #longestLockTtlMs = recoveryWaitMsMin;
  #nextCommandMs = 0;

  constructor(options: RevisionOptions | undefined, raft: Raft, clock: Pick<LessorClock, 'hostMs'>) {
    this.#options = options;
    this.#raft = raft;
    this.#clock = clock;
  }

  /**
   * Whether this leader knows of a loss of history, and its wait has yet to begin. Call it only once an entry of the
   * term is applied. The first result counts for the term, although a copy may turn out to be current later.
   */
  isPending({ scalars }: StateMachine): boolean {
    const { term } = this.#raft;
    if (this.#loss?.term !== term) {
      this.#loss = { term, isPending: scalars.get('recovery') > 0 || this.#options?.isCopy() === true };
    }
    return this.#loss.isPending;
  }

  /** Returns the wait with which the leader must begin its term, if any. `isNew` means that the store is empty. */
  planWait(machine: StateMachine, isNew: boolean): WaitPlan | undefined {
    const { recoveryWaitMs, predecessor, startsAtClock = false } = this.#options ?? {};
    const isLoss = this.isPending(machine);
    if (!isLoss && !(isNew && startsAtClock)) return undefined;
    if (recoveryWaitMs !== undefined) {
      const exact = { locksMs: recoveryWaitMs, leasedKeysMs: recoveryWaitMs, isExact: true };
      return isLoss || recoveryWaitMs > 0 ? exact : undefined;
    }
    const leasedKeysMs = isLoss || predecessor?.mayBeElsewhere === true ? recoveryWaitMsMin : 0;
    const locksMs = Math.max(leasedKeysMs, predecessor?.locksLeftMs() ?? 0, isLoss && isNew ? unknownLockTtlMs : 0);
    return locksMs > 0 ? { locksMs, leasedKeysMs, isExact: false } : undefined;
  }

  /** Call on every member, for each command that has succeeded. */
  onCommandApplied(command: Command, machine: StateMachine): void {
    if (this.#options === undefined) return;
    if (command.type === 'beginWait' && this.#loss !== undefined) this.#loss.isPending = false;
    if (command.type === 'beginWait' || command.type === 'shortenWait') this.waitLeft(machine);
    this.#longestLockTtlMs = longestLockTtlMs(command, machine.lessor, this.#longestLockTtlMs);
  }

  /** A time is 0 only once the state says so. */
  waitLeft(machine: StateMachine): WaitLeft {
    const { scalars } = machine;
    const [storedMs, freeAtMs] = [scalars.get('waitLeftMs'), scalars.get('leasedKeysFreeAtMs')];
    const leftMs = this.#countDown(machine);
    return {
      locksMs: storedMs > 0 ? Math.max(1, leftMs) : 0,
      leasedKeysMs: storedMs > freeAtMs ? Math.max(1, leftMs - freeAtMs) : 0,
    };
  }

  #countDown({ scalars }: StateMachine): number {
    const { hostMs } = this.#clock;
    const [leftMs, revision] = [scalars.get('waitLeftMs'), scalars.get('recoveryRevision')];
    if (leftMs !== this.#seen.leftMs || revision !== this.#seen.revision) {
      this.#seen = { leftMs, revision, atMs: hostMs };
    }
    return Math.max(0, Math.ceil(leftMs - (hostMs - this.#seen.atMs) / clockRateMax));
  }

  /** Returns the command that the leader must propose now, if any. */
  decide(machine: StateMachine): ShortenWait | RecordLockTtl | undefined {
    const { hostMs } = this.#clock;
    if (hostMs < this.#nextCommandMs) return undefined;
    const command = this.#shortenWait(machine) ?? this.#recordLockTtl(machine);
    if (command !== undefined) this.#nextCommandMs = hostMs + retryMs;
    return command;
  }

  #shortenWait(machine: StateMachine): ShortenWait | undefined {
    const storedMs = machine.scalars.get('waitLeftMs');
    if (storedMs === 0) return undefined;
    const leftMs = this.#countDown(machine);
    return leftMs === 0 || storedMs - leftMs >= recordIntervalMs ? { type: 'shortenWait', leftMs } : undefined;
  }

  #recordLockTtl({ scalars }: StateMachine): RecordLockTtl | undefined {
    const ttlMs = this.#longestLockTtlMs;
    if (ttlMs <= recoveryWaitMsMin || ttlMs <= scalars.get('lockTtlMs')) return undefined;
    return { type: 'recordLockTtl', ttlMs };
  }
}
