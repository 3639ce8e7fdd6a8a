/**
 * Makes a leader give up leadership when it stays much slower than a majority of the members. A member's latency is
 * that of its disk plus its round trip to a majority, which together bound how fast it could commit as the leader. A
 * long backlog on a full link counts too.
 * Invariants: V13 (leases survive one faulty member).
 */

import type { ActiveTime } from '../../lessor/primary/time.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import { CommitDelay } from '../leader/commit-delay.ts';
import type { Ports } from '../ports.ts';
import { type PeerHealth, reportsPerTimeout, slownessRatio } from './peer-health.ts';
import { SlownessDetector, slowThresholdMs } from './slowness.ts';

/**
 * Client load follows the leader, so it can slow down the successor too. For 600 election timeouts after a transfer,
 * the whole cluster therefore uses a higher threshold, which only a latency that endangers leases exceeds.
 */
const cooldownIntervals = 600 * reportsPerTimeout;
const cooldownThresholdFactor = 2.5;
/**
 * A transfer fails if the successor cannot catch up within an election timeout, as behind a congested link. A leader
 * that is still too slow within this many intervals of starting it steps down instead, and its followers elect one of
 * themselves.
 */
const stepDownIntervals = 3 * reportsPerTimeout;
/**
 * A bulk import saturates any link, so a backlog counts only if it delays commits by more than this many election
 * timeouts.
 */
const backlogTimeouts = 2;

export interface Latency {
  /** The duration of a WAL write, including its fsync. */
  readonly diskMs: number;
  /** The round-trip time to a majority of the voters. */
  readonly linkMs: number;
}

export class SlowLeaderDetector {
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'report'>;
  readonly #timeoutMs: number;
  readonly #slowness: SlownessDetector;
  readonly #commitDelay = new CommitDelay();
  /** The remaining calls of `check` for which the higher threshold applies. */
  #cooldown = 0;
  /** How often this member began to give up leadership because it was slow. */
  transfers = 0;

  constructor(raft: Raft, ports: Pick<Ports, 'report'>, electionTimeoutMs: number) {
    this.#raft = raft;
    this.#ports = ports;
    this.#timeoutMs = electionTimeoutMs;
    this.#slowness = new SlownessDetector(electionTimeoutMs);
  }

  get isCoolingDown(): boolean {
    return this.#cooldown > 0;
  }

  /** Call whenever this member sends its periodic health reports. */
  check(own: Latency, isDiskIdle: boolean, peers: ReadonlyMap<MemberId, PeerHealth>, nowMs: ActiveTime): void {
    const raft = this.#raft;
    const commitDelayMs = this.#commitDelay.measureMs(raft, nowMs);
    if (this.#cooldown > 0) this.#cooldown--;
    if (raft.role !== 'leader') {
      this.#slowness.reset();
      return;
    }
    const isCoolingDown = this.isCoolingDown || [...peers.values()].some(({ report }) => report?.isCoolingDown);
    const hasJustTransferred = cooldownIntervals - this.#cooldown <= stepDownIntervals;
    // If all links are equally slow, each successor gets the same backlog. It is therefore ignored during the cooldown.
    const backlogMs = isCoolingDown && !hasJustTransferred ? 0 : this.#linkBacklogMs(own, commitDelayMs);
    const latencyMs = own.diskMs + own.linkMs + backlogMs;
    const acceptableMs = Math.max(latencyMs / slownessRatio, slowThresholdMs(this.#timeoutMs));
    for (const [member, peer] of peers) {
      raft.markSlow(member, peer.peakLatencyMs > acceptableMs || peer.shortage !== undefined);
    }
    const isOutperformed = hasQuorum(raft.configuration, (voter) => {
      const peer = peers.get(voter);
      if (peer?.shortage !== undefined) return false;
      return peer?.report !== undefined && peer.reportsArrive && peer.peakLatencyMs * slownessRatio < latencyMs;
    });
    const thresholdMs = slowThresholdMs(this.#timeoutMs) * (isCoolingDown ? cooldownThresholdFactor : 1);
    // A disk that was slow and is now idle may have recovered, so wait for its next write.
    if (isDiskIdle && own.diskMs > thresholdMs && own.linkMs <= thresholdMs) return;
    this.#slowness.add(isOutperformed ? latencyMs : 0, thresholdMs);
    if (raft.leadTransferee !== NO_MEMBER) return;
    if (hasJustTransferred && isOutperformed && latencyMs > thresholdMs) raft.stepDown();
    else if (this.#slowness.isSlow) this.#transferLeadership(own);
  }

  /** Returns the commit delay if it is long and the links are its likely cause, and otherwise 0. */
  #linkBacklogMs({ linkMs }: Latency, commitDelayMs: number): number {
    const isSaturated = linkMs > slowThresholdMs(this.#timeoutMs);
    return isSaturated && commitDelayMs > backlogTimeouts * this.#timeoutMs ? commitDelayMs : 0;
  }

  #transferLeadership(own: Latency): void {
    if (!this.#raft.transferLeader(NO_MEMBER)) return;
    this.#slowness.reset();
    this.#cooldown = cooldownIntervals;
    this.transfers++;
    this.#ports.report({ type: 'slowLeader', ...own });
  }
}
