/**
 * Simulated connections between the members of a test cluster, one per pair. A pair is *silent* while its link is cut
 * or one of its members is paused. Its connection breaks when a member is killed or the pair stays silent for too long,
 * and is restored when both are reachable. Timeouts are those of the real peer transport.
 *
 * Whatever is sent to a member carries the member's boot number at that moment, and is dropped if it has restarted.
 */
import { Prng } from '../base/prng.ts';
import type { PeerMessage } from '../core/node/peer-message.ts';
import type { MemberId } from '../core/raft/entry.ts';
import type { SnapshotHeader } from '../core/raft/message.ts';
import { defaultTimings } from '../transport/peer/timings.ts';
import type { TestMember } from './member.ts';
import type { Network } from './network.ts';
import type { Timeline } from './timeline.ts';

/** Bounds of the random duration of a snapshot transfer. */
const snapshotMsMin = 5;
const snapshotMsMax = 30;
/** The delay until a member learns of a lost connection, if it need not wait for a timeout. */
const immediateMs = 1;

/** Two members, in either order. */
interface Pair {
  readonly a: TestMember;
  readonly b: TestMember;
  isConnected: boolean;
  /** Number of the connection; messages of older ones are dropped. */
  connectionNumber: number;
  /** When messages stopped getting through; undefined while they do. */
  silentSinceMs?: number | undefined;
}

export class Peers {
  readonly #timeline: Timeline;
  readonly #network: Network;
  readonly #prng: Prng;
  readonly #members = new Map<MemberId, TestMember>();
  readonly #pairs: Pair[] = [];

  constructor(timeline: Timeline, network: Network, seed: bigint) {
    this.#timeline = timeline;
    this.#network = network;
    this.#prng = new Prng(seed, 'peers');
  }

  add(member: TestMember): void {
    for (const other of this.#members.values()) {
      this.#pairs.push({ a: other, b: member, isConnected: false, connectionNumber: 0 });
    }
    this.#members.set(member.id, member);
  }

  send(from: TestMember, to: MemberId, message: PeerMessage): void {
    const target = this.#members.get(to);
    const pair = this.#pairs.find(({ a, b }) => (a === from && b === target) || (b === from && a === target));
    if (pair === undefined || target === undefined || !pair.isConnected) return;
    const { connectionNumber } = pair;
    const { boot } = target;
    this.#network.link(from.host, target.host).transmit(() => {
      if (pair.isConnected && pair.connectionNumber === connectionNumber) {
        target.enqueue(boot, { type: 'message', message });
      }
    });
  }

  /** Connects a member that has started to the others. */
  onStarted(member: TestMember): void {
    for (const pair of this.#pairsWith(member)) this.#connect(pair);
  }

  /** Breaks the connections of a killed member. Reachable peers detect that immediately. */
  onKilled(member: TestMember): void {
    for (const pair of this.#pairsWith(member)) {
      this.#disconnect(pair, this.#isPairCut(pair) ? defaultTimings.idleTimeoutMs : immediateMs);
    }
  }

  /** Called after a link is cut or a member is paused. Pairs that stay silent for too long lose their connection. */
  onFault(): void {
    for (const pair of this.#pairs) {
      if (!this.#isSilent(pair) || pair.silentSinceMs !== undefined) continue;
      const sinceMs = this.#timeline.nowMs;
      pair.silentSinceMs = sinceMs;
      this.#timeline.after(defaultTimings.idleTimeoutMs, () => {
        // If the time differs, this silence has ended, even if another has begun since.
        if (pair.silentSinceMs === sinceMs) this.#disconnect(pair, immediateMs);
      });
    }
  }

  /** Reconnects pairs after a link is healed or a member resumes. */
  onRecovery(): void {
    for (const pair of this.#pairs) {
      if (this.#isSilent(pair)) continue;
      pair.silentSinceMs = undefined;
      this.#connect(pair);
    }
  }

  /** Sends a snapshot of the backend on a separate connection. */
  sendSnapshot(from: TestMember, to: MemberId, term: number): void {
    const target = this.#members.get(to);
    const { boot } = from;
    if (target === undefined) return;
    const targetBoot = target.boot;
    const isReachable = (): boolean =>
      target.up && target.boot === targetBoot && !target.host.paused && !this.#isCut(from, target);
    // Taking a snapshot scans the whole backend, so skip it if the transfer cannot succeed.
    const snapshot = isReachable() ? from.disks.snapshot() : undefined;
    this.#timeline.after(this.#prng.between(snapshotMsMin, snapshotMsMax), () => {
      // A member cannot stage a snapshot while an earlier one is still staged.
      const ok = snapshot !== undefined && isReachable() && target.disks.canStage;
      if (ok) {
        target.disks.stage(snapshot);
        const header: SnapshotHeader = { from: from.id, to, term, meta: snapshot.meta };
        target.enqueue(targetBoot, { type: 'snapshotStaged', header, records: snapshot.records });
      }
      from.enqueue(boot, { type: 'snapshotSent', to, index: snapshot?.meta.index ?? 0, ok });
    });
  }

  #pairsWith(member: TestMember): readonly Pair[] {
    return this.#pairs.filter(({ a, b }) => a === member || b === member);
  }

  #connect(pair: Pair): void {
    if (pair.isConnected) return;
    const delayMs = defaultTimings.backoffMsMin + this.#prng.unit() * defaultTimings.backoffMsMin;
    this.#timeline.after(delayMs, () => {
      if (!pair.isConnected && pair.a.up && pair.b.up && !this.#isSilent(pair)) {
        pair.isConnected = true;
        pair.connectionNumber++;
        pair.silentSinceMs = undefined;
      }
    });
  }

  /** Breaks the connection now. The members notice after `detectionMs`. */
  #disconnect(pair: Pair, detectionMs: number): void {
    if (!pair.isConnected) return;
    pair.isConnected = false;
    const { a, b, connectionNumber } = pair;
    const boots = [a.boot, b.boot] as const;
    this.#timeline.after(detectionMs, () => {
      // If the pair has reconnected meanwhile, its members are not told of the loss.
      if (pair.connectionNumber !== connectionNumber) return;
      a.enqueue(boots[0], { type: 'linkLost', member: b.id });
      b.enqueue(boots[1], { type: 'linkLost', member: a.id });
    });
  }

  #isSilent(pair: Pair): boolean {
    return this.#isPairCut(pair) || pair.a.host.paused || pair.b.host.paused;
  }

  #isPairCut({ a, b }: Pair): boolean {
    return this.#isCut(a, b) || this.#isCut(b, a);
  }

  #isCut(from: TestMember, to: TestMember): boolean {
    return this.#network.link(from.host, to.host).isCut;
  }
}
