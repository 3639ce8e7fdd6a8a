/** Observes a cluster during faults, reconnecting as needed. It records the leader, the time without one, and when keys were deleted. */
import { setTimeout as pause } from 'node:timers/promises';
import { type CallResult, callUnary, StreamCall } from '../load/calls.ts';
import { Connection } from '../load/connection.ts';
import { forEachDeletedKey, paths, readStatus, requests } from '../load/messages.ts';

const pollIntervalMs = 10;
const redialIntervalMs = 50;
/** Shorter gaps may come from the polling itself. */
const leaderlessMsMin = 100;
const leaderTimeoutMs = 60_000;

interface MemberState {
  readonly endpoint: string;
  connection: Connection;
  dialledMs: number;
  isPolling: boolean;
  /** The member's id, once known. */
  member: Buffer | undefined;
}

export class ClusterObserver {
  /** When the first member reported a key as deleted, on `performance`'s clock. */
  readonly deletedMs = new Map<string, number>();
  readonly #prefix: string;
  readonly #members: readonly MemberState[];
  readonly #timer: NodeJS.Timeout;
  #term = 0;
  #leader = 0;
  #leaderSeenMs = 0;
  #leaderlessMs = 0;

  /** `prefix` of the watched keys; ends with a slash. */
  constructor(endpoints: readonly string[], prefix: string) {
    this.#prefix = prefix;
    this.#members = endpoints.map((endpoint) => ({
      endpoint,
      connection: this.#dial(endpoint),
      dialledMs: performance.now(),
      isPolling: false,
      member: undefined,
    }));
    this.#timer = setInterval(() => this.#poll(), pollIntervalMs);
  }

  /** Index of the last known leader. */
  get leader(): number {
    return this.#leader;
  }

  /** Total time so far in which no member reported itself as leader, including a present gap. */
  get leaderlessMs(): number {
    return this.#leaderlessMs + this.#gapMs(performance.now());
  }

  /** Index of the next member that reports itself as leader after this call. */
  async nextLeader(): Promise<number> {
    const fromMs = performance.now();
    while (this.#leaderSeenMs <= fromMs) {
      if (performance.now() - fromMs > leaderTimeoutMs) throw new Error(`no leader after ${leaderTimeoutMs} ms`);
      await pause(pollIntervalMs / 2);
    }
    return this.#leader;
  }

  /** One call to a member. */
  call(index: number, path: string, framed: Buffer): Promise<CallResult> {
    return callUnary((this.#members[index] as MemberState).connection, path, framed);
  }

  /** Id of the member after the leader. */
  get successor(): Buffer {
    const { endpoint, member } = this.#members[(this.#leader + 1) % this.#members.length] as MemberState;
    if (member === undefined) throw new Error(`${endpoint} has not reported its member id`);
    return member;
  }

  close(): void {
    clearInterval(this.#timer);
    for (const { connection } of this.#members) connection.close();
  }

  #poll(): void {
    for (const [index, state] of this.#members.entries()) {
      const nowMs = performance.now();
      if (state.connection.closed && nowMs - state.dialledMs >= redialIntervalMs) {
        state.connection = this.#dial(state.endpoint);
        state.dialledMs = nowMs;
        // A request on the old connection may never be answered.
        state.isPolling = false;
      }
      if (!state.isPolling && !state.connection.closed) void this.#pollStatus(index, state);
    }
  }

  async #pollStatus(index: number, state: MemberState): Promise<void> {
    state.isPolling = true;
    const { code, message, nowMs } = await callUnary(state.connection, paths.status, requests.status());
    state.isPolling = false;
    if (code !== 0) return;
    const { member, term, isLeader } = readStatus(message);
    state.member = member;
    // A member that was paused briefly believes that it still leads.
    if (!isLeader || term < this.#term) return;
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
  #dial(endpoint: string): Connection {
    const connection = new Connection(endpoint);
    const onDelete = (key: string, nowMs: number): void => {
      if (!this.deletedMs.has(key)) this.deletedMs.set(key, nowMs);
    };
    const onMessage = (bytes: Buffer, from: number, to: number, nowMs: number): void => {
      forEachDeletedKey(bytes, from, to, (key) => onDelete(key, nowMs));
    };
    const stream = new StreamCall(connection, onMessage, () => connection.close());
    connection.open(paths.watch, stream);
    connection.send(
      stream,
      requests.watch(Buffer.from(this.#prefix), Buffer.from(this.#prefix.replace(/\/$/, '0')), 1),
    );
    connection.flush();
    return connection;
  }
}
