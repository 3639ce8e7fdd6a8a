/**
 * Makes a leader give up leadership when it stays much slower than a majority of the members. A member's latency is that of its disk plus
 * its round trip to a majority, which together bound how fast it could commit as the leader.
 * Invariants (docs/internals/invariants.md): V13 (leases survive one faulty member).
 */
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import { type MemberId, NO_MEMBER } from '../../storage/format/entry.ts';
import type { Ports } from '../ports.ts';
import { type PeerHealth, reportsPerTimeout, slownessRatio } from './peer-health.ts';
import { SlownessDetector, slowThresholdMs } from './slowness.ts';

/**
 * Client load follows the leader, so it can slow down the successor too. For 600 election timeouts after a transfer, the whole cluster
 * therefore uses a higher threshold, which only a latency that endangers leases exceeds.
 */
const cooldownIntervals = 600 * reportsPerTimeout;
const cooldownThresholdFactor = 2.5;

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
  check(own: Latency, isDiskIdle: boolean, peers: ReadonlyMap<MemberId, PeerHealth>): void {
    const raft = this.#raft;
    if (this.#cooldown > 0) this.#cooldown--;
    if (raft.role !== 'leader') {
      this.#slowness.reset();
      return;
    }
    const latencyMs = own.diskMs + own.linkMs;
    const acceptableMs = Math.max(latencyMs / slownessRatio, slowThresholdMs(this.#timeoutMs));
    for (const [member, peer] of peers) raft.markSlow(member, peer.peakLatencyMs > acceptableMs);
    const isOutperformed = hasQuorum(raft.configuration, (voter) => {
      const peer = peers.get(voter);
      return peer?.report !== undefined && peer.isSending && peer.peakLatencyMs * slownessRatio < latencyMs;
    });
    const thresholdMs = this.#thresholdMs(peers);
    // A disk that was slow and is now idle may have recovered, so wait for its next write.
    if (isDiskIdle && own.diskMs > thresholdMs && own.linkMs <= thresholdMs) return;
    this.#slowness.add(isOutperformed ? latencyMs : 0, thresholdMs);
    if (this.#slowness.isSlow && raft.leadTransferee === NO_MEMBER) this.#transferLeadership(own);
  }

  #thresholdMs(peers: ReadonlyMap<MemberId, PeerHealth>): number {
    const isCoolingDown = this.isCoolingDown || [...peers.values()].some(({ report }) => report?.isCoolingDown);
    return slowThresholdMs(this.#timeoutMs) * (isCoolingDown ? cooldownThresholdFactor : 1);
  }

  #transferLeadership(own: Latency): void {
    if (!this.#raft.transferLeader(NO_MEMBER)) return;
    this.#slowness.reset();
    this.#cooldown = cooldownIntervals;
    this.transfers++;
    this.#ports.report({ type: 'slowLeader', ...own });
  }
}
