/**
 * Observes a cluster during faults, reconnecting as needed. It records the leader, the time without one, and when keys
 * were deleted.
 */
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { Connection } from '../connection.ts';

const pollIntervalMs = 10;
/** Shorter gaps may come from the polling itself. */
const leaderlessMsMin = 100;
const leaderTimeoutMs = 60_000;

export interface ObservedMember {
  readonly member: MemberProcess;
  readonly connection: Connection;
  isPolling?: boolean;
  isWatching?: boolean;
  id?: bigint | undefined;
}

export class ClusterObserver {
  /** When the first member reported a key as deleted, on `performance`'s clock. */
  readonly deletedMs = new Map<string, number>();
  readonly #prefix: string;
  readonly #members: readonly ObservedMember[];
  readonly #timer: NodeJS.Timeout;
  #isClosed = false;
  #term = 0;
  #leader = 0;
  #leaderSeenMs = 0;
  #leaderlessMs = 0;

  /** `prefix` of the watched keys; ends with a slash. */
  constructor(members: readonly MemberProcess[], prefix: string) {
    this.#prefix = prefix;
    this.#members = members.map((member) => ({ member, connection: new Connection(member.endpoint) }));
    this.#timer = setInterval(() => this.#poll(), pollIntervalMs);
  }

  /** The last known leader. */
  get leader(): ObservedMember {
    return this.#members[this.#leader] as ObservedMember;
  }

  /** Total time so far in which no member reported itself as leader, including a present gap. */
  get leaderlessMs(): number {
    return this.#leaderlessMs + this.#gapMs(performance.now());
  }

  /** The next member that reports itself as leader after this call. */
  async nextLeader(): Promise<ObservedMember> {
    const fromMs = performance.now();
    await until(() => this.#leaderSeenMs > fromMs, 'a leader', leaderTimeoutMs, pollIntervalMs / 2);
    return this.leader;
  }

  /** The ID of the member after the leader. */
  get successor(): bigint {
    const { member, id } = this.#members[(this.#leader + 1) % this.#members.length] as ObservedMember;
    if (id === undefined) throw new Error(`${member.name} has not reported its member ID`);
    return id;
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
    for (const { connection } of this.#members) connection.close();
  }

  #poll(): void {
    for (const [index, state] of this.#members.entries()) {
      if (!state.isPolling) void this.#pollStatus(index, state);
    }
  }

  async #pollStatus(index: number, state: ObservedMember): Promise<void> {
    state.isPolling = true;
    const status = await state.connection.call('status', {}).catch(() => undefined);
    const nowMs = performance.now();
    state.isPolling = false;
    if (status === undefined || this.#isClosed) return;
    if (!state.isWatching) this.#watch(state);
    state.id = status.header?.memberId;
    const term = Number(status.header?.raftTerm);
    // A member that was paused briefly believes that it still leads.
    if (status.leader !== state.id || term < this.#term) return;
    this.#leaderlessMs += this.#gapMs(nowMs);
    this.#term = term;
    this.#leader = index;
    this.#leaderSeenMs = nowMs;
  }

  #gapMs(nowMs: number): number {
    const gapMs = this.#leaderSeenMs === 0 ? 0 : nowMs - this.#leaderSeenMs;
    return gapMs < leaderlessMsMin ? 0 : gapMs;
  }

  /** Watches from the first revision, so that no event between two connections is lost. */
  #watch(state: ObservedMember): void {
    const rangeEnd = Buffer.from(this.#prefix.replace(/\/$/, '0'));
    state.isWatching = true;
    state.connection.watch(
      [{ createRequest: { key: Buffer.from(this.#prefix), rangeEnd, startRevision: 1n } }],
      ({ events }) => {
        for (const { kv } of events) {
          // Only a deleted key has version 0.
          if (kv?.version !== 0n) continue;
          const key = Buffer.from(kv.key).toString();
          if (!this.deletedMs.has(key)) this.deletedMs.set(key, performance.now());
        }
      },
      () => {
        state.isWatching = false;
      },
    );
  }
}
