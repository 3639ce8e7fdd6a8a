/**
 * Makes a new leader hand over to a follower that is ahead of it in applying. A new leader serves nothing until it has
 * applied the entries of earlier terms. Elections compare only logs, so a member that has returned under load can win
 * with seconds of entries still to apply. A follower that has applied an entry of the new term could serve at once.
 * Invariants: V13 (leases survive one faulty member).
 */
import { type ActiveTime, TIME_ZERO } from '../../lessor/primary/time.ts';
import { NO_MEMBER, type Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { HealthReport } from '../peer-message.ts';
import type { Ports } from '../ports.ts';

/**
 * How long a new leader may lag in applying before it hands over, in election timeouts. A successor must first apply
 * the writes in flight too, so a shorter lag is not worth a transfer.
 */
const behindTimeouts = 1 / 3;

export class LaggingLeaderDetector {
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'report'>;
  readonly #timeoutMs: number;
  /** Since when this member has known, as the leader of `term`, that a follower is ahead of it. */
  #behind: { term: Term; sinceMs: ActiveTime } = { term: 0, sinceMs: TIME_ZERO };

  constructor(raft: Raft, ports: Pick<Ports, 'report'>, electionTimeoutMs: number) {
    this.#raft = raft;
    this.#ports = ports;
    this.#timeoutMs = electionTimeoutMs;
  }

  /** Call on a leader that has entries left to apply, with each follower's report. */
  check({ from, appliedTerm, space }: HealthReport, ownAppliedTerm: Term, nowMs: ActiveTime): void {
    const raft = this.#raft;
    const isFollowerAhead = appliedTerm === raft.term && ownAppliedTerm !== raft.term;
    if (!isFollowerAhead || raft.leadTransferee !== NO_MEMBER) return;
    // A follower that is short of space would give up leadership again.
    if (space?.shortage !== undefined) return;
    if (this.#behind.term !== raft.term) this.#behind = { term: raft.term, sinceMs: nowMs };
    if (nowMs - this.#behind.sinceMs < behindTimeouts * this.#timeoutMs) return;
    if (raft.transferLeader(from)) this.#ports.report({ type: 'laggingLeader' });
  }
}
