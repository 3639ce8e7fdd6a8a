/** Logs leader changes with their cause, and long waits for a leader or a snapshot. */
import type { Logger } from '../../ops/log/logger.ts';
import type { Raft } from '../../raft/raft.ts';
import { type MemberId, NO_MEMBER } from '../../storage/format/entry.ts';
import type { Peers } from '../../transport/peer/peers.ts';
import type { MembershipTracker } from '../membership-tracker.ts';
import { NoLeaderWarning, type UnreachableMember } from './no-leader-warning.ts';
import { SnapshotWaitWarning } from './snapshot-wait-warning.ts';

export interface LeaderLogDeps {
  readonly raft: Raft;
  readonly log: Logger;
  readonly membership: Pick<MembershipTracker, 'members'>;
  readonly peers: Pick<Peers, 'counters'>;
}

export class LeaderLog {
  readonly #deps: LeaderLogDeps;
  readonly #snapshotWait = new SnapshotWaitWarning();
  readonly #noLeader = new NoLeaderWarning();
  #leader: MemberId = NO_MEMBER;

  constructor(deps: LeaderLogDeps) {
    this.#deps = deps;
  }

  /** Call periodically. An election may begin and end between two calls. */
  poll(): void {
    const { raft, log } = this.#deps;
    const hasLeader = raft.leader !== NO_MEMBER;
    const snapshotWarning = this.#snapshotWait.check(performance.now(), raft.status().needsSnapshot, hasLeader);
    if (snapshotWarning !== undefined) log.error(snapshotWarning);
    const leaderWarning = this.#noLeader.check(performance.now(), hasLeader, () => this.#unreachableMembers());
    if (leaderWarning !== undefined) log.warn(leaderWarning);
    const { leader, term } = raft;
    if (leader === this.#leader) return;
    const previous = this.#leader;
    this.#leader = leader;
    if (leader === NO_MEMBER) log.warn('lost leader', { leader: previous, term, why: this.#lossReason(previous) });
    else if (previous === NO_MEMBER) log.info('elected leader', { leader, term });
    else log.info('elected leader', { leader, term, after: previous, why: this.#lossReason(previous) });
  }

  #lossReason(leader: MemberId): string {
    if (leader === this.#deps.raft.id) return 'it lost its quorum or transferred leadership';
    const peer = this.#deps.peers.counters().find(({ member }) => member === leader);
    const isConnected = peer?.outgoing.up === true && peer.incoming.up;
    return isConnected ? 'it missed heartbeats or transferred leadership' : 'the connection to it was lost';
  }

  /** Returns the peers without an open connection. A member added after bootstrap has no name in the list, so its ID is shown. */
  #unreachableMembers(): readonly UnreachableMember[] {
    const { peers, membership } = this.#deps;
    const down = new Set(peers.counters().flatMap(({ member, outgoing }) => (outgoing.up ? [] : [member])));
    return membership.members
      .filter(({ id }) => down.has(id))
      .map(({ id, name, peerUrls }) => ({ name: name || id.toString(16), url: peerUrls[0] ?? '' }));
  }
}
