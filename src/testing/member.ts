/**
 * One member of a test cluster. It runs a real member's `Node` and API services, in a simulated process (`Host`) with
 * disks in memory. `start` builds the node and the services from the disks, and `kill` discards all but the disks.
 *
 * The timeline is the queue of callbacks in virtual time. Each is a step of the `Driver` (driver.ts), which then lets
 * promises settle. A step that has settled none calls `markQuiet`, so that the driver can skip that slow part.
 */

import { Prng } from '../base/prng.ts';
import type { Input } from '../core/node/input.ts';
import type { Node } from '../core/node/node.ts';
import { type NodeOptions, tickOptions } from '../core/node/options.ts';
import type { PeerMessage } from '../core/node/peer-message.ts';
import type { Ports } from '../core/node/ports.ts';
import { computeMemberId, initialMembership } from '../core/raft/confchange/bootstrap.ts';
import type { MemberId } from '../core/raft/entry.ts';
import { createServices } from '../server/api/services.ts';
import { rpcError } from '../server/api/wire/errors.ts';
import { LocalMember } from '../server/local-member.ts';
import { Metrics } from '../server/metrics/metrics.ts';
import type { Acceptor, ConnectionEnd, DropListener } from './connection.ts';
import { type DirectoryOwner, Disks } from './disks.ts';
import type { Host } from './host.ts';
import { ObservedNode } from './observed-node.ts';
import { createCountingScheduler } from './scheduler.ts';
import { type Caller, type CallHeader, ServerCall, type ServerContext } from './server-call.ts';

/** The fixed properties of a member. */
export interface MemberPlan extends DirectoryOwner {
  readonly name: string;
  /** `host:port`. */
  readonly endpoint: string;
}

/** State of a member. */
export interface TestMemberStatus {
  readonly name: string;
  /** Its address for clients. */
  readonly endpoint: string;
  /** False if it was killed and not restarted; the fields below are then 0, false or empty. */
  readonly up: boolean;
  readonly leads: boolean;
  readonly term: number;
  readonly revision: number;
  readonly appliedIndex: number;
  /** Digest of the whole state; equal on members with the same applied index. */
  readonly digest: string;
}

/** Returns the ids, names and endpoints for a cluster of `count` members. */
export function planMembers(count: number): readonly MemberPlan[] {
  const entries = Array.from({ length: count }, (_, index) => {
    const name = `member${index}`;
    const peerUrls = [`http://${name}:2380`];
    return { id: computeMemberId(clusterToken, name, peerUrls), name, peerUrls };
  });
  const { clusterId, payload: membership } = initialMembership(clusterToken, entries);
  return entries.map(({ id, name }) => ({ clusterId, memberId: id, membership, name, endpoint: `${name}:2379` }));
}

export interface MemberEnvironment {
  readonly seed: bigint;
  readonly nodeOptions?: Pick<NodeOptions, 'hasClusterFile' | 'logTrailingEntriesMax' | 'revisions'>;
  /**
   * How many tasks the member's scheduler runs per iteration, and how long an iteration takes. A simulation sets few
   * and slow ones, so that requests have to wait even under a light load.
   */
  readonly iteration?: { readonly tasks: number; readonly ms: number };
  readonly peers: {
    send(from: TestMember, to: MemberId, message: PeerMessage): void;
    sendSnapshot(from: TestMember, to: MemberId, term: number): void;
  };
  readonly onBug: (error: unknown) => void;
}

const clusterToken = 'test-cluster';
/** The defaults of real members. */
const heartbeatMs = 100;
const electionMs = 1_000;
const { tickMs, ticksPerRaftTick } = tickOptions(heartbeatMs);
/** Kept small, so that a member that was down for a while needs a snapshot. */
const logTrailingEntriesMax = 500;
const quotaBytes = 512 * 1024 * 1024;
const requestTimeoutMs = 5_000 + 2 * electionMs;
const publishRetryMs = 100;

export class TestMember implements Acceptor {
  readonly plan: MemberPlan;
  readonly host: Host;
  readonly disks: Disks;
  readonly prng: Prng;
  readonly #environment: MemberEnvironment;
  node: Node | undefined;
  /** No WAL write completes before this virtual time. */
  diskHangsUntilMs = 0;
  /** @internal The interface through which the services reach the node. Undefined while the member is down. */
  local: LocalMember | undefined;
  #server: ServerContext | undefined;
  /** Whether the current turn has applied an entry or sent a response. Either may settle promises. */
  #hadEffects = false;
  readonly #connections = new Map<ConnectionEnd, Set<ServerCall>>();

  constructor(plan: MemberPlan, host: Host, environment: MemberEnvironment) {
    this.plan = plan;
    this.host = host;
    this.#environment = environment;
    this.prng = new Prng(environment.seed, `member ${plan.name}`);
    this.disks = new Disks(plan, environment.seed, plan.name);
    // A new host is running, but a member is down until `start`.
    host.stop();
  }

  get id(): MemberId {
    return this.plan.memberId;
  }

  get up(): boolean {
    return this.node !== undefined;
  }

  /** The number of starts. Scheduled work carries this number, so that work from before a restart is discarded. */
  get boot(): number {
    return this.disks.boot;
  }

  start(): void {
    if (this.up) return;
    const restored = this.disks.open();
    this.host.start();
    const { boot, host } = this;
    const nodePrng = new Prng(this.#environment.seed, `node ${this.plan.name} ${boot}`);
    const onEffect = (): void => {
      this.#hadEffects = true;
    };
    const options = {
      member: this.id,
      boot,
      tickMs,
      ticksPerRaftTick,
      electionTicks: electionMs / heartbeatMs,
      seed: nodePrng.uint64(),
      quotaBytes,
      logTrailingEntriesMax,
      wallMs: () => host.wallMs(),
      observe: onEffect,
      ...this.#environment.nodeOptions,
    };
    const node = new ObservedNode(onEffect, options, restored, createMemberPorts(this, this.#environment));
    this.node = node;
    const { iteration, onBug } = this.#environment;
    const member = new LocalMember(node, {
      name: this.plan.name,
      clusterId: this.plan.clusterId,
      maxTxnOps: 128,
      maxRequestBytes: 1_572_864,
      electionTimeoutMs: electionMs,
      requestTimeoutMs,
      // There are no files to defragment or send.
      maintenance: {
        defragment: () => Promise.resolve(),
        snapshot: () => Promise.reject(rpcError('backendUnreadable')),
      },
      clock: {
        nowMs: () => host.monotonicMs(),
        after: (ms, callback) => host.after(ms, callback),
        every: (ms, callback) => host.every(ms, callback),
        random: () => host.random(),
      },
      scheduler: createCountingScheduler(iteration?.tasks, (callback) => host.after(iteration?.ms ?? 1, callback)),
      // The 48-bit counter for generated lease IDs. Its default is random, so here it comes from the seed.
      firstLeaseNumber: nodePrng.uint64() & 0xffff_ffff_ffffn,
      onUnavailable: () => {},
    });
    this.local = member;
    this.#server = { member, table: createServices(member, { metrics: new Metrics(), onBug }), onBug };
    host.every(tickMs, () => {
      node.enqueue({ type: 'tick' });
      const { phase } = member.catchUp;
      member.catchUp.update();
      // A member holds requests back while it catches up after a start. A new phase may release them.
      if (member.catchUp.phase === phase) host.timeline.markQuiet();
    });
    member.catchUp.begin();
    void this.#publish(member, boot);
  }

  /** Kills the process: connections break, and any part of unfinished disk writes may be lost. */
  kill(): void {
    if (!this.up) return;
    this.node = undefined;
    this.local = undefined;
    this.#server = undefined;
    for (const [end, calls] of this.#connections) {
      end.close();
      for (const call of calls) call.onCancel();
    }
    this.#connections.clear();
    this.disks.crash();
    this.host.stop();
  }

  /** Passes an input to the node, unless the member has restarted since `boot`. A paused host holds it back. */
  enqueue(boot: number, input: Input): void {
    this.host.receive(() => {
      if (this.boot === boot) this.node?.enqueue(input);
      this.host.timeline.markQuiet();
    });
  }

  /** Runs one turn, unless the member has restarted since `boot`. */
  turn(boot: number): void {
    this.host.receive(() => {
      this.#hadEffects = false;
      if (this.boot === boot) this.node?.turn(this.host.monotonicMs());
      if (!this.#hadEffects) this.host.timeline.markQuiet();
    });
  }

  status(): TestMemberStatus {
    const { node } = this;
    const { name, endpoint } = this.plan;
    if (node === undefined) {
      return { name, endpoint, up: false, leads: false, term: 0, revision: 0, appliedIndex: 0, digest: '' };
    }
    const { raft, machine } = node;
    const { revision, appliedIndex } = machine;
    const { digest } = machine.digestAtIndex();
    return { name, endpoint, up: true, leads: raft.role === 'leader', term: raft.term, revision, appliedIndex, digest };
  }

  // ── clients ────────────────────────────────────────────────────────────────────────────────────────────────────────

  accept(end: ConnectionEnd): DropListener | undefined {
    if (!this.up) return undefined;
    const calls = new Set<ServerCall>();
    this.#connections.set(end, calls);
    return () => {
      this.#connections.delete(end);
      for (const call of [...calls]) call.onCancel();
    };
  }

  /** Creates the server side of a call that has arrived from `clientEnd`. */
  openCall(clientEnd: ConnectionEnd, header: CallHeader, caller: Caller): ServerCall {
    const end = clientEnd.other as ConnectionEnd;
    const calls = this.#connections.get(end) ?? new Set();
    const server = this.#server as ServerContext;
    const call: ServerCall = new ServerCall(end, clientEnd.host.name, server, header, caller, () => calls.delete(call));
    calls.add(call);
    return call;
  }

  /** Writes the member's name and address to the cluster's list of members, and retries until that succeeds. */
  async #publish(member: LocalMember, boot: number): Promise<void> {
    const { name, endpoint, memberId } = this.plan;
    const clientUrls = [`http://${endpoint}`];
    while (this.boot === boot && this.node !== undefined) {
      const known = this.node.machine.memberAttributes.list().find(({ id }) => id === memberId);
      member.isReady = known?.name === name && known.clientUrls.join() === clientUrls.join();
      if (member.isReady) return;
      try {
        const limit = { timeoutMs: requestTimeoutMs, signal: new AbortController().signal };
        await member.propose({ type: 'publish', member: memberId, name, clientUrls }, limit);
      } catch {
        await new Promise<void>((resolve) => this.host.after(publishRetryMs, resolve));
      }
    }
  }
}

/** Bounds of the random delays, in virtual time: before a turn, for a WAL fsync, and for a backend write. */
const turnMsMax = 0.05;
const syncMsMin = 0.2;
const syncMsMax = 0.8;
const backendWriteMsMax = 5;

/**
 * Creates the in-memory `Ports` through which the node does all its I/O. Disk writes complete even while the member is
 * paused, as a kernel completes the writes of a stopped process. Results are dropped if the member has been killed
 * since the request.
 */
function createMemberPorts(member: TestMember, { peers }: MemberEnvironment): Ports {
  const { boot, disks, prng } = member;
  const { timeline } = member.host;
  const later = (msMin: number, msMax: number, callback: () => void): void => {
    timeline.after(msMin + (msMax - msMin) * prng.unit(), () => {
      if (member.up && member.boot === boot) callback();
    });
  };
  // The node asks for its next turn with `wake`, or with `wakeIn` for a later one, of which one is pending at most.
  let timerSet = false;
  return {
    wake: () => later(0, turnMsMax, () => member.turn(boot)),
    wakeIn: (delayMs) => {
      if (timerSet) return;
      timerSet = true;
      later(delayMs, delayMs + turnMsMax, () => {
        timerSet = false;
        member.turn(boot);
      });
    },
    wal: {
      write: (group) => {
        disks.wal.write(group, () => member.enqueue(boot, { type: 'persisted' }));
        const hangMs = Math.max(0, member.diskHangsUntilMs - timeline.nowMs);
        later(hangMs + syncMsMin, hangMs + syncMsMax, () => disks.wal.completeSync());
      },
      dropUpTo: (index) => disks.dropLogUpTo(index),
    },
    backend: {
      write: (batch) => {
        const { appliedIndex } = batch;
        disks.backend.write(batch, () => member.enqueue(boot, { type: 'backendWritten', appliedIndex }));
        later(1, backendWriteMsMax, () => disks.backend.completeWrite());
      },
    },
    peers: {
      send: (to, message) => peers.send(member, to, message),
    },
    snapshots: {
      send: (to, term) => peers.sendSnapshot(member, to, term),
      install: (header, log) =>
        later(1, backendWriteMsMax, () => {
          disks.install(header, log);
          member.enqueue(boot, { type: 'snapshotInstalled' });
        }),
      discard: () => disks.discard(),
    },
    // Diagnostics, such as corruption or a slow leader, are meant for an operator. A test cluster drops them.
    report: () => {},
  };
}
