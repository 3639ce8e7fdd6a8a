/** Logs leader changes with their cause, and long waits for a leader or a snapshot. */

import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import type { Raft } from '../../core/raft/raft.ts';
import type { Peers } from '../../transport/peer/peers.ts';
import type { Logger } from '../log/logger.ts';
import type { MembershipTracker } from '../membership-tracker.ts';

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
    // A member whose history has diverged waits for neither a leader nor a snapshot.
    if (raft.isHalted) return;
    const hasLeader = raft.leader !== NO_MEMBER;
    const snapshotWarning = this.#snapshotWait.check(performance.now(), raft.status().needsSnapshot, hasLeader);
    if (snapshotWarning !== undefined) log.error(snapshotWarning);
    const leaderWarning = this.#noLeader.check(performance.now(), hasLeader, () => this.#unreachableMembers());
    if (leaderWarning !== undefined) log.warn(leaderWarning);
    const { leader, term } = raft;
    if (leader === this.#leader) return;
    const previous = this.#leader;
    this.#leader = leader;
    if (leader === NO_MEMBER) {
      log[raft.isTransferTerm ? 'info' : 'warn']('lost leader', {
        leader: previous,
        term,
        why: this.#lossReason(previous),
      });
    } else if (previous === NO_MEMBER) {
      log.info('elected leader', { leader, term });
    } else {
      log.info('elected leader', { leader, term, after: previous, why: this.#lossReason(previous) });
    }
  }

  #lossReason(leader: MemberId): string {
    if (this.#deps.raft.isTransferTerm) return 'it transferred leadership';
    if (leader === this.#deps.raft.id) return 'it lost its quorum or stepped down';
    const peer = this.#deps.peers.counters().find(({ member }) => member === leader);
    const isConnected = peer?.outgoing.up === true && peer.incoming.up;
    return isConnected ? 'it missed heartbeats or stepped down' : 'the connection to it was lost';
  }

  /** A member added after bootstrap has no name in the list, so its ID is shown. */
  #unreachableMembers(): readonly UnreachableMember[] {
    const { peers, membership } = this.#deps;
    const links = new Map(peers.counters().map(({ member, outgoing }) => [member, outgoing]));
    return membership.members.flatMap(({ id, name, peerUrls }) => {
      const link = links.get(id);
      const label = `${name || id.toString(16)} at ${peerUrls[0] ?? ''}`;
      return link === undefined || link.up ? [] : [{ label, rejection: link.rejection }];
    });
  }
}

interface UnreachableMember {
  readonly label: string;
  /** Set if a process responds at its address, but the handshake fails. */
  readonly rejection?: string | undefined;
}

/** The time without a leader before the first warning. It is longer than elections and restarts take. */
const noLeaderWarnAfterMs = 20_000;
const noLeaderRepeatMs = 600_000;

/** Warns periodically while there is no leader, and names the unreachable members. */
export class NoLeaderWarning {
  #sinceMs: number | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  /** Call periodically. Returns a log message if one is due. */
  check(nowMs: number, hasLeader: boolean, unreachableMembers: () => readonly UnreachableMember[]): string | undefined {
    if (hasLeader) {
      this.#sinceMs = undefined;
      this.#warnedAtMs = Number.NEGATIVE_INFINITY;
      return undefined;
    }
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs < noLeaderWarnAfterMs || nowMs - this.#warnedAtMs < noLeaderRepeatMs) return undefined;
    this.#warnedAtMs = nowMs;
    const problem = `no leader for ${Math.round((nowMs - this.#sinceMs) / 1_000)} s`;
    const absent = unreachableMembers();
    if (absent.length === 0) return `${problem}, though all members are reachable; check their logs`;
    const rejected = absent.find(({ rejection }) => rejection !== undefined);
    if (rejected !== undefined) {
      return `${problem}, and the handshake with ${rejected.label} fails: ${rejected.rejection}`;
    }
    const ifLost = 'if they are permanently lost, see docs/BACKUPS.md#when-a-majority-is-lost';
    const remedy = `start them; if they have moved, set --peer-dial; ${ifLost}`;
    return `${problem}, and these members are unreachable: ${absent.map(({ label }) => label).join(', ')}; ${remedy}`;
  }
}

/** The wait for a snapshot before the warning. A snapshot of a million leases takes only seconds to send. */
const snapshotWarnAfterMs = 60_000;

/**
 * Warns once when this member has waited long for a snapshot to replace its lost backend. If no member has a backend,
 * none can lead, and the missing leader is the only symptom. Invariants: V4 (lagging members catch up from snapshots).
 */
export class SnapshotWaitWarning {
  #sinceMs: number | undefined;
  #hasWarned = false;

  /** Call periodically. Returns a log message if one is due. */
  check(nowMs: number, needsSnapshot: boolean, hasLeader: boolean): string | undefined {
    if (!needsSnapshot) {
      this.#sinceMs = undefined;
      this.#hasWarned = false;
      return undefined;
    }
    this.#sinceMs ??= nowMs;
    if (this.#hasWarned || nowMs - this.#sinceMs < snapshotWarnAfterMs) return undefined;
    this.#hasWarned = true;
    if (hasLeader) return 'this member has lost its backend, and the leader has not sent a snapshot yet: see its log';
    const remedy = 'start the members that are down; if all members log this, no intact backend is left in the cluster';
    return `this member has lost its backend, and there is no leader to send a snapshot: ${remedy} (docs/OPERATING.md#no-image-left)`;
  }
}
