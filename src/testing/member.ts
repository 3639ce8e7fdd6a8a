/**
 * One member of a test cluster: node, services and disks, assembled as in `server/running-member.ts`, in a process on virtual time. Can be
 * killed and started again.
 */
import { Prng } from '../base/prng.ts';
import type { Input } from '../node/input.ts';
import type { Node } from '../node/node.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import { Metrics } from '../ops/metrics.ts';
import { initialMembership, memberIdOf } from '../raft/membership.ts';
import { ServedMember } from '../server/served-member.ts';
import { services } from '../services/services.ts';
import type { MemberId } from '../store/entry.ts';
import { rpcError } from '../wire/errors.ts';
import type { Callable } from './channel.ts';
import type { OpenCall } from './client-call.ts';
import type { ConnectionEnd, ConnectionUser } from './connection.ts';
import { type DirectoryOwner, Disks } from './disks.ts';
import { HeardNode } from './heard-node.ts';
import type { Host } from './host.ts';
import { memberPorts } from './ports.ts';
import { type Served, ServerCall } from './server-call.ts';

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

/** Plans for a cluster of `count` members. */
export function plansOf(count: number): readonly MemberPlan[] {
  const entries = Array.from({ length: count }, (_, index) => {
    const name = `member${index}`;
    const peerUrls = [`http://${name}:2380`];
    return { id: memberIdOf(clusterToken, name, peerUrls), name, peerUrls };
  });
  const { clusterId, payload: membership } = initialMembership(clusterToken, entries);
  return entries.map(({ id, name }) => ({ clusterId, memberId: id, membership, name, endpoint: `${name}:2379` }));
}

/** The parts of the cluster that a member needs. */
export interface MemberWorld {
  readonly seed: bigint;
  readonly peers: {
    send(from: TestMember, to: MemberId, message: PeerMessage): void;
    sendSnapshot(from: TestMember, to: MemberId, term: number): void;
  };
  /** Reports a bug in the member. */
  bug(error: unknown): void;
}

const clusterToken = 'test-cluster';
/** The defaults of real members. */
const heartbeatMs = 100;
const electionMs = 1_000;
const ticksPerRaftTick = 5;
const tickMs = heartbeatMs / ticksPerRaftTick;
/** Small, so that a member that was away for a while needs a snapshot. */
const logTrailingEntriesMax = 500;
const quotaBytes = 512 * 1024 * 1024;
const requestTimeoutMs = 5_000 + 2 * electionMs;
const publishAgainMs = 100;

export class TestMember implements Callable {
  readonly plan: MemberPlan;
  readonly host: Host;
  readonly disks: Disks;
  readonly prng: Prng;
  readonly #world: MemberWorld;
  node: Node | undefined;
  #served: Served | undefined;
  /** True if the current turn applied or answered something, so that promises may settle. */
  #heard = false;
  readonly #connections = new Map<ConnectionEnd, Set<ServerCall>>();

  constructor(plan: MemberPlan, host: Host, world: MemberWorld) {
    this.plan = plan;
    this.host = host;
    this.#world = world;
    this.prng = new Prng(world.seed, `member ${plan.name}`);
    this.disks = new Disks(plan, world.seed, plan.name);
    host.end();
  }

  get id(): MemberId {
    return this.plan.memberId;
  }

  get up(): boolean {
    return this.node !== undefined;
  }

  /** Number of starts; work begun under an earlier one is void. */
  get boot(): number {
    return this.disks.boot;
  }

  start(): void {
    if (this.up) return;
    const restored = this.disks.open();
    this.host.begin();
    const { boot, host } = this;
    const seed = new Prng(this.#world.seed, `node ${this.plan.name} ${boot}`);
    const world = this.#world;
    const node = new HeardNode(
      () => {
        this.#heard = true;
      },
      {
        member: this.id,
        boot,
        tickMs,
        ticksPerRaftTick,
        electionTicks: electionMs / heartbeatMs,
        isNew: boot === 1,
        seed: seed.uint64(),
        quotaBytes,
        logTrailingEntriesMax,
        observe: () => {
          this.#heard = true;
        },
      },
      restored,
      memberPorts(this, {
        send: (to, message) => world.peers.send(this, to, message),
        sendSnapshot: (to, term) => world.peers.sendSnapshot(this, to, term),
      }),
    );
    this.node = node;
    const member = new ServedMember(node, {
      name: this.plan.name,
      clusterId: this.plan.clusterId,
      maxTxnOps: 128,
      maxRequestBytes: 1_572_864,
      electionTimeoutMs: electionMs,
      requestTimeoutMs,
      // There are no files to defragment or send.
      upkeep: {
        defragment: () => Promise.resolve(),
        snapshot: () => Promise.reject(rpcError('imageUnreadable')),
      },
      clock: {
        nowMs: () => host.monotonicMs(),
        after: (ms, step) => host.after(ms, step),
        every: (ms, step) => host.every(ms, step),
        random: () => host.random(),
      },
      firstLeaseNumber: seed.uint64() & 0xffff_ffff_ffffn,
      onUnavailable: () => {},
    });
    const onBug = (error: unknown): void => world.bug(error);
    this.#served = { member, table: services(member, { metrics: new Metrics(), onBug }), onBug };
    host.every(tickMs, () => {
      node.enqueue({ type: 'tick' });
      host.timeline.quiet();
    });
    void this.#publish(member, boot);
  }

  /** Kills the process: connections break, and any part of unfinished disk writes may be lost. */
  kill(): void {
    if (!this.up) return;
    this.node = undefined;
    this.#served = undefined;
    for (const [end, calls] of this.#connections) {
      end.close();
      for (const call of calls) call.cancelled();
    }
    this.#connections.clear();
    this.disks.crash();
    this.host.end();
  }

  /** Passes an input to the node, if it is still in the start that caused it. */
  enqueue(boot: number, input: Input): void {
    this.host.receive(() => {
      if (this.boot === boot) this.node?.enqueue(input);
      this.host.timeline.quiet();
    });
  }

  turn(boot: number): void {
    this.host.receive(() => {
      this.#heard = false;
      if (this.boot === boot) this.node?.turn(this.host.monotonicMs());
      if (!this.#heard) this.host.timeline.quiet();
    });
  }

  status(): TestMemberStatus {
    const { node } = this;
    const { name, endpoint } = this.plan;
    if (node === undefined)
      return { name, endpoint, up: false, leads: false, term: 0, revision: 0, appliedIndex: 0, digest: '' };
    const { raft, machine } = node;
    const { revision, appliedIndex } = machine;
    const { digest } = machine.digestAtIndex();
    return { name, endpoint, up: true, leads: raft.role === 'leader', term: raft.term, revision, appliedIndex, digest };
  }

  // ── clients ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  accept(end: ConnectionEnd): ConnectionUser | undefined {
    if (!this.up) return undefined;
    const calls = new Set<ServerCall>();
    this.#connections.set(end, calls);
    return {
      dropped: () => {
        this.#connections.delete(end);
        for (const call of [...calls]) call.cancelled();
      },
    };
  }

  opened(near: ConnectionEnd): OpenCall {
    return (head, caller) => {
      const end = near.other as ConnectionEnd;
      const calls = this.#connections.get(end) ?? new Set();
      const served = this.#served as Served;
      const call: ServerCall = new ServerCall(end, near.host.name, served, head, caller, () => calls.delete(call));
      calls.add(call);
      return call;
    };
  }

  /** Publishes its name and address, and retries until that succeeds. */
  async #publish(member: ServedMember, boot: number): Promise<void> {
    const { name, endpoint, memberId } = this.plan;
    const clientUrls = [`http://${endpoint}`];
    while (this.boot === boot && this.node !== undefined) {
      const known = this.node.machine.published.list().find(({ id }) => id === memberId);
      member.isPublished = known?.name === name && known.clientUrls.join() === clientUrls.join();
      if (member.isPublished) return;
      try {
        const patience = { timeoutMs: requestTimeoutMs, signal: new AbortController().signal };
        await member.propose({ type: 'publish', member: memberId, name, clientUrls }, patience);
      } catch {
        await new Promise<void>((resolve) => this.host.after(publishAgainMs, resolve));
      }
    }
  }
}
