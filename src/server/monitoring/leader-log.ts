/** Logs leader changes with their cause, and long waits for a leader or a snapshot. */
import type { Logger } from '../../ops/log/logger.ts';
import type { Raft } from '../../raft/raft.ts';
import { type MemberId, NO_MEMBER } from '../../storage/format/entry.ts';
import type { Peers } from '../../transport/peer/peers.ts';
import type { MembershipTracker } from '../membership-tracker.ts';
import { NoLeaderWarning, type UnreachableMember } from './no-leader-warning.ts';
import type { NodeMetrics } from './node-metrics.ts';
import { SnapshotWaitWarning } from './snapshot-wait-warning.ts';

export class LeaderLog {
  readonly #raft: Raft;
  readonly #nodeMetrics: NodeMetrics;
  readonly #log: Logger;
  readonly #membershipTracker: Pick<MembershipTracker, 'members'>;
  readonly #peers: Pick<Peers, 'counters'>;
  readonly #snapshotWait = new SnapshotWaitWarning();
  readonly #noLeader = new NoLeaderWarning();
  #leader: MemberId = NO_MEMBER;

  constructor(
    raft: Raft,
    nodeMetrics: NodeMetrics,
    log: Logger,
    membershipTracker: Pick<MembershipTracker, 'members'>,
    peers: Pick<Peers, 'counters'>,
  ) {
    this.#raft = raft;
    this.#nodeMetrics = nodeMetrics;
    this.#log = log;
    this.#membershipTracker = membershipTracker;
    this.#peers = peers;
  }

  /** Call periodically. An election may begin and end between two calls. */
  poll(): void {
    const raft = this.#raft;
    const hasLeader = raft.leader !== NO_MEMBER;
    const snapshotWarning = this.#snapshotWait.check(performance.now(), raft.status().needsSnapshot, hasLeader);
    if (snapshotWarning !== undefined) this.#log.error(snapshotWarning);
    const leaderWarning = this.#noLeader.check(performance.now(), hasLeader, () => this.#unreachableMembers());
    if (leaderWarning !== undefined) this.#log.warn(leaderWarning);
    const leader = this.#nodeMetrics.takeLeaderChange();
    if (leader === undefined) return;
    const { term } = raft;
    const previous = this.#leader;
    this.#leader = leader;
    if (leader === NO_MEMBER)
      this.#log.warn('lost leader', { leader: previous, term, why: this.#lossReason(previous) });
    else if (previous === NO_MEMBER) this.#log.info('elected leader', { leader, term });
    else this.#log.info('elected leader', { leader, term, after: previous, why: this.#lossReason(previous) });
  }

  #lossReason(leader: MemberId): string {
    if (leader === this.#raft.id) return 'it lost its quorum or transferred leadership';
    const peer = this.#peers.counters().find(({ member }) => member === leader);
    const isConnected = peer?.outgoing.up === true && peer.incoming.up;
    return isConnected ? 'it missed heartbeats or transferred leadership' : 'the connection to it was lost';
  }

  /** Returns the peers without an open connection. Members added later have no name in the list. */
  #unreachableMembers(): readonly UnreachableMember[] {
    const down = new Set(this.#peers.counters().flatMap(({ member, outgoing }) => (outgoing.up ? [] : [member])));
    return this.#membershipTracker.members
      .filter(({ id }) => down.has(id))
      .map(({ id, name, peerUrls }) => ({ name: name || id.toString(16), url: peerUrls[0] ?? '' }));
  }
}
