/**
 * `leasehold/client/testing`: tests without a server. A whole cluster runs in the test's own process. Its members are
 * the real ones, with disks and network in memory. Time passes only when the test advances it, so a lease of an hour
 * expires at once, and always at the same moment. The same seed and test give the same run on every machine.
 *
 * ```ts
 * import { TestCluster } from 'leasehold/client/testing';
 *
 * await using cluster = await TestCluster.start({ members: 3 });
 * const client = cluster.client();
 * await cluster.until(async () => {
 *   const { id } = await client.grant('10s');
 *   await cluster.killLeader();
 *   await cluster.advance('15s');
 *   (await client.timeToLive(id)).ttl; // -1n: it is gone
 * });
 * ```
 *
 * @module leasehold/client/testing
 */

import { Prng } from '../base/prng.ts';
import { checkMethods } from '../client/arguments/check.ts';
import type { Client } from '../client/client.ts';
import type { Clock } from '../client/clock.ts';
import { invalidArgument, LeaseError } from '../client/errors.ts';
import { clientOptions } from '../client/options.ts';
import { type Duration, durationMs } from '../client/values.ts';
import { ClientProcess, type ProcessOptions, type TestClientOptions } from './client-process.ts';
import { Driver } from './driver.ts';
import { Host } from './host.ts';
import { planMembers, TestMember, type TestMemberStatus } from './member.ts';
import { Network } from './network.ts';
import { Peers } from './peers.ts';
import { Timeline } from './timeline.ts';

export type { Clock, Timer } from '../client/clock.ts';
export { CallFailure } from '../client/errors.ts';
export type { Channel, Connect, Metadata, StreamCall, StreamSink, UnaryOptions } from '../client/transport/channel.ts';
export type { ClientProcess, ProcessOptions, TestClientOptions, Way } from './client-process.ts';
export type { ResumeOrder } from './host.ts';
export type { TestMemberStatus } from './member.ts';

/** Options of a test cluster. */
export interface TestClusterOptions {
  /** The number of members, from 1 to 9; 3 by default. */
  readonly members?: number;
  /** Seed of all random choices; 1 by default. */
  readonly seed?: number | bigint;
  /** The clock drift of each member, in order: 0.001 runs 0.1% fast. 0 by default. */
  readonly drifts?: readonly number[];
  /**
   * @internal Called with all members after each step, before promises settle. An exception rejects every wait for time
   * to pass.
   */
  readonly look?: (members: readonly TestMember[]) => void;
}

const membersMax = 9;
/** How much virtual time `until` waits by default. */
const withinMsDefault = 300_000;
/** How much virtual time `start` and `stop` may take. */
const startOrStopMsMax = 60_000;
/** Time between two checks of a condition. */
const pollIntervalMs = 10;

/** An in-process cluster, created by `start`. Stop it after use, or create it with `await using`. */
export class TestCluster implements AsyncDisposable {
  readonly #timeline = new Timeline();
  readonly #driver: Driver;
  readonly #seed: bigint;
  readonly #network: Network;
  readonly #peers: Peers;
  readonly #members: readonly TestMember[];
  readonly #processes: ClientProcess[] = [];
  readonly #defaultProcess: ClientProcess;
  #stopped = false;

  private constructor(count: number, seed: bigint, { drifts = [], look }: TestClusterOptions) {
    this.#seed = seed;
    this.#driver = new Driver(this.#timeline, () => look?.(this.#members));
    this.#network = new Network(this.#timeline, seed);
    this.#peers = new Peers(this.#timeline, this.#network, seed);
    const peers = this.#peers;
    this.#members = planMembers(count).map((plan, index) => {
      const random = new Prng(seed, `host ${plan.name}`);
      const host = new Host(plan.name, this.#timeline, random, 1 + (drifts[index] ?? 0), random.between(0, 1_000_000));
      const onBug = (error: unknown): void => this.#driver.fail(error);
      const member = new TestMember(plan, host, { seed, peers, onBug });
      peers.add(member);
      return member;
    });
    this.#defaultProcess = this.#createProcess('test', 1, 0);
  }

  /** Starts the members. Resolves when they have a leader and know each other's addresses. */
  static async start(options: TestClusterOptions = {}): Promise<TestCluster> {
    const { members = 3, seed = 1 } = options;
    if (!Number.isInteger(members) || members < 1 || members > membersMax) {
      throw invalidArgument(`members is ${members}; a test cluster has 1 to ${membersMax}`);
    }
    const cluster = new TestCluster(members, BigInt(seed), options);
    for (const index of cluster.#members.keys()) cluster.restart(index);
    await cluster.#advanceUntil(startOrStopMsMax, () => cluster.#isReady());
    return cluster;
  }

  // ── clients ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The members' addresses for clients. */
  get endpoints(): readonly string[] {
    return this.#members.map(({ plan }) => plan.endpoint);
  }

  /** Creates a client in the default process. To inject faults into a client, use `process`. */
  client(options?: TestClientOptions): Client {
    return this.#defaultProcess.client(options);
  }

  /** Creates a separate client process for fault injection. With a `drift` of 0.001, its clocks run 0.1% fast. */
  process({ drift = 0 }: ProcessOptions = {}): ClientProcess {
    const name = `client${this.#processes.length}`;
    // Monotonic clocks of different machines are unrelated.
    return this.#createProcess(name, 1 + drift, new Prng(this.#seed, `start ${name}`).between(0, 1_000_000_000));
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The virtual clock, for application code that accepts a clock. */
  get clock(): Clock {
    return this.#defaultProcess.clock;
  }

  /** Advances virtual time. Resolves when all events in that interval have been processed. */
  async advance(duration: Duration): Promise<void> {
    this.#assertRunning();
    await this.#driver.advance(durationMs(duration, 'duration'));
  }

  /**
   * Sets the wall clocks of all members and clients forward, without simulating the time in between. They start at
   * 2026-01-01 in UTC. Schedules notice within a minute of `advance`. Clients give up their leases, as after a
   * suspension.
   */
  setTime(time: string | Date): void {
    const byMs = new Date(time).getTime() - this.clock.wallMs();
    if (!(byMs >= 0)) {
      const now = new Date(this.clock.wallMs()).toISOString();
      throw invalidArgument(`setTime needs a later time than ${now}, as in cluster.setTime('2030-03-31T00:59:00Z')`);
    }
    this.#timeline.wallOffsetMs += byMs;
  }

  /**
   * Advances time until `work` settles, and returns its result. Rejects with a `LeaseError` (`timeout`) after `within`
   * of virtual time, five minutes by default. It does not wait for real I/O, so virtual time may run out before a file
   * or socket responds.
   */
  async until<T>(work: Promise<T> | (() => Promise<T>), { within }: { readonly within?: Duration } = {}): Promise<T> {
    this.#assertRunning();
    const withinMs = within === undefined ? withinMsDefault : durationMs(within, 'within');
    return await this.#driver.until(typeof work === 'function' ? work() : work, withinMs);
  }

  /** 16 hexadecimal digits, equal for two runs with the same steps at the same times in the same order. */
  get fingerprint(): string {
    return this.#timeline.fingerprint;
  }

  // ── members ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Index of the leader; undefined if there is none. */
  get leader(): number | undefined {
    // A deposed leader that is cut off or paused may still believe that it leads, so the highest term decides.
    let leader: number | undefined;
    let leaderTerm = -1;
    for (const [index, { node }] of this.#members.entries()) {
      if (node?.raft.role !== 'leader' || node.raft.term <= leaderTerm) continue;
      leader = index;
      leaderTerm = node.raft.term;
    }
    return leader;
  }

  /** Advances time until a leader can reach a majority, and returns its index. */
  async untilLeader({ within = '60s' }: { readonly within?: Duration } = {}): Promise<number> {
    await this.#advanceUntil(durationMs(within, 'within'), () => this.#activeLeader() !== undefined);
    return this.#activeLeader() as number;
  }

  /** Returns the current state of a member. */
  status(index: number): TestMemberStatus {
    return this.#member(index).status();
  }

  /** Kills a member's process, as `kill -9` does: its connections break, its disks stay. Does nothing if it is down. */
  kill(index: number): void {
    const member = this.#member(index);
    if (!member.up) return;
    member.kill();
    this.#peers.onKilled(member);
  }

  /** Kills the leader, after waiting for one if necessary, and returns its index. */
  async killLeader(): Promise<number> {
    const leader = this.leader ?? (await this.untilLeader());
    this.kill(leader);
    return leader;
  }

  /** Starts a member from its disks; kills it first if it is running. */
  restart(index: number): void {
    const member = this.#member(index);
    this.kill(index);
    member.start();
    this.#peers.onStarted(member);
  }

  /** Pauses a member's process until `resume`; its clock continues. */
  pause(index: number): void {
    this.#member(index).host.pause();
    this.#peers.onFault();
  }

  /** Resumes a paused member. */
  resume(index: number): void {
    this.#member(index).host.resume('timers');
    this.#peers.onRecovery();
  }

  // ── network between members ────────────────────────────────────────────────────────────────────────────────────────

  /** Cuts the link between two members; clients still reach both. */
  cut(one: number, other: number): void {
    const { host: a } = this.#member(one);
    const { host: b } = this.#member(other);
    this.#network.link(a, b).cut();
    this.#network.link(b, a).cut();
    this.#peers.onFault();
  }

  /** Cuts a member off from all others; clients still reach it. */
  isolate(index: number): void {
    for (const other of this.#members.keys()) if (other !== index) this.cut(index, other);
  }

  /** Heals all links, also those of clients. */
  heal(): void {
    this.#network.heal();
    this.#peers.onRecovery();
  }

  /** Closes all clients and stops all members. Time cannot be advanced afterwards. */
  async stop(): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    const closed = Promise.all(this.#processes.map((process) => process.close()));
    await this.#driver.until(closed, startOrStopMsMax).catch(() => undefined);
    for (const index of this.#members.keys()) this.kill(index);
    this.#timeline.clear();
    this.#driver.stop();
  }

  /** The same as `stop`. */
  close(): Promise<void> {
    return this.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #createProcess(name: string, rate: number, startMs: number): ClientProcess {
    const host = new Host(name, this.#timeline, new Prng(this.#seed, `host ${name}`), rate, startMs);
    host.advanceUntil = (work, withinMs) => this.#driver.until(work, withinMs).catch(() => {});
    const process = new ClientProcess(host, {
      network: this.#network,
      members: this.#members,
      onRequest: () => this.#driver.onRequest(),
    });
    this.#processes.push(process);
    return process;
  }

  #member(index: number): TestMember {
    const member = this.#members[index];
    if (member !== undefined) return member;
    throw invalidArgument(`no member ${index} among ${this.#members.length}; indexes start at 0`);
  }

  /** True if every member knows a leader and the addresses of all. */
  #isReady(): boolean {
    return this.#members.every(({ node }) => {
      if (node === undefined || node.raft.leader === 0n) return false;
      return node.machine.memberAttributes.list().filter(({ name }) => name !== '').length === this.#members.length;
    });
  }

  /** The leader, once it also serves leases: `primaryTerm` is set only while a member is the primary lessor. */
  #activeLeader(): number | undefined {
    const { leader } = this;
    if (leader === undefined || this.#member(leader).node?.primaryTerm === undefined) return undefined;
    return this.#reachesMajority(this.#member(leader)) ? leader : undefined;
  }

  #reachesMajority({ host: from }: TestMember): boolean {
    const reached = this.#members.filter(
      ({ up, host }) => up && !host.paused && (host === from || !this.#network.link(from, host).isCut),
    );
    return !from.paused && reached.length > this.#members.length / 2;
  }

  async #advanceUntil(withinMs: number, condition: () => boolean): Promise<void> {
    this.#assertRunning();
    const endMs = this.#timeline.nowMs + withinMs;
    while (!condition()) {
      if (this.#timeline.nowMs >= endMs) {
        throw new LeaseError('timeout', `timed out after ${withinMs} ms of virtual time`);
      }
      await this.#driver.advance(pollIntervalMs);
    }
  }

  #assertRunning(): void {
    if (this.#stopped) throw new LeaseError('closed', 'the test cluster is stopped');
  }
}

// These methods check their arguments against the usages at run time, so a new option must be added here too.
checkMethods(TestCluster, ['await TestCluster.start({ members, seed, drifts, look }?)']);
checkMethods(TestCluster.prototype, [
  `cluster.client({ ${clientOptions} }?)`,
  'cluster.process({ drift }?)',
  'await cluster.advance(duration)',
  'await cluster.until(work, { within }?)',
  'await cluster.untilLeader({ within }?)',
]);
