/**
 * Replaces a leader that a majority cannot use. Raft waits for heartbeats to stop, but they keep arriving from a leader
 * that receives nothing, or whose links delay every message. Such a leader cannot announce a transfer in time either,
 * so its followers decide: they ignore it and start a pre-vote, which still needs a majority.
 * Invariants: V13 (leases survive one faulty member).
 */

import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { HealthReport, PeerMessage } from '../peer-message.ts';
import { type PeerHealth, reportsPerTimeout } from './peer-health.ts';

/**
 * Without a new leader after this many calls of `check`, a follower accepts the old one again, before its clients'
 * requests fail.
 */
const ignoreIntervals = 3;
/** The further calls of `check` before the follower tries again to replace the leader. */
const retryIntervals = reportsPerTimeout;

export class LeaderMonitor {
  readonly #raft: Raft;
  /** The last attempt to replace a leader. `intervals` counts the calls of `check` since. */
  #attempt = { leader: NO_MEMBER, term: 0, intervals: 0 };

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** Whether a message must be dropped, because it would make this member follow the leader that it is replacing. */
  ignores({ type, from, term }: PeerMessage): boolean {
    const attempt = this.#attempt;
    if (term !== attempt.term || attempt.intervals >= ignoreIntervals) return false;
    return from === attempt.leader && (type === 'append' || type === 'heartbeat');
  }

  /** Starts a pre-vote if the leader's report shows that it has stepped down. */
  receive({ from, term, leader }: HealthReport): void {
    if (from === this.#raft.leader && term === this.#raft.term && leader !== from) this.#raft.reportUnreachable(from);
  }

  /** Joins another follower's attempt if our own timeout is near. Timeouts differ, but followers must act together. */
  onPreVote(peers: ReadonlyMap<MemberId, PeerHealth>): void {
    if (peers.get(this.#raft.leader)?.wasTimelyLately === false) this.#attemptIfAgreed(peers);
  }

  /** Call whenever this member sends its periodic health reports. */
  check(peers: ReadonlyMap<MemberId, PeerHealth>): void {
    const mayRetry =
      ++this.#attempt.intervals >= ignoreIntervals + retryIntervals || this.#raft.term !== this.#attempt.term;
    if (mayRetry && peers.get(this.#raft.leader)?.hasTimedOut === true) this.#attemptIfAgreed(peers);
  }

  #attemptIfAgreed(peers: ReadonlyMap<MemberId, PeerHealth>): void {
    const { id, leader, term, configuration } = this.#raft;
    const agrees = (peer: PeerHealth | undefined): boolean =>
      peer?.isTimelyNow === true && peer.report?.leader !== leader;
    if (!hasQuorum(configuration, (voter) => voter === id || agrees(peers.get(voter)))) return;
    this.#attempt = { leader, term, intervals: 0 };
    this.#raft.reportUnreachable(leader);
  }
}
