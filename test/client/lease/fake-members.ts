/** Fake members that track leases, record renewals, and respond as the test configures them. */
import type { Timer } from '../../../src/client/clock.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Channel, Connect, StreamCall, StreamSink } from '../../../src/client/transport/channel.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import type { FakeTime } from './fake-time.ts';

/** Renewals that came in one message. */
export interface RenewalRequest {
  readonly atMs: number;
  readonly member: string;
  readonly protocol: 'batch' | 'etcd';
  readonly ids: readonly bigint[];
}

interface FakeStream {
  readonly member: FakeMember;
  readonly sink: StreamSink;
  closed: boolean;
  full: boolean;
  readonly waiting: (() => void)[];
  /** The timers of pending responses. */
  readonly responses: Set<Timer>;
}

export interface FakeMember {
  readonly endpoint: string;
  batch: boolean;
  /** No connection can be made. */
  down: boolean;
  /** Accepts renewals but never responds. */
  silent: boolean;
  /** If set, new streams fail with this. */
  rejection: CallFailure | undefined;
  /** The response latency. */
  delayMs: number;
  /** Ids whose renewals get no response. */
  readonly ignoredIds: Set<bigint>;
  readonly streams: Set<FakeStream>;
  opened: number;
}

export class FakeMembers {
  readonly members: readonly FakeMember[];
  /** Id → TTL in ms. */
  readonly leases = new Map<bigint, number>();
  /** Id → expiry time, measured from the last renewal received. Enforced only if `expiring` is set. */
  readonly deadlines = new Map<bigint, number>();
  expiring = false;
  readonly requests: RenewalRequest[] = [];
  /** The leader that all members report. */
  leader: FakeMember | undefined;
  /** Full method names of unary calls. */
  readonly calls: string[] = [];
  /** If set, every write fills the buffer until `drain`. */
  backpressure = false;
  readonly #time: FakeTime;

  constructor(time: FakeTime, count = 1) {
    this.#time = time;
    this.members = Array.from({ length: count }, (_, i) => ({
      endpoint: `member-${i}:1`,
      batch: true,
      down: false,
      silent: false,
      rejection: undefined,
      delayMs: 0,
      ignoredIds: new Set(),
      streams: new Set(),
      opened: 0,
    }));
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  readonly connect: Connect = (endpoint) =>
    this.#channel(this.members.find((each) => each.endpoint === endpoint) as FakeMember);

  /** Open streams, on all members. */
  get streams(): number {
    return this.members.reduce((sum, { streams }) => sum + streams.size, 0);
  }

  /** Returns the ids renewed since `ms`, in order. */
  idsSince(ms: number): bigint[] {
    return this.requests.flatMap(({ atMs, ids }) => (atMs >= ms ? ids : []));
  }

  /** Breaks all streams of a member. */
  break(member: FakeMember, failure = new CallFailure(grpcCodes.unavailable, 'connection lost', true)): void {
    for (const stream of [...member.streams]) this.#end(stream, failure);
  }

  /** Sends a late response on every open stream. */
  respond(id: bigint, ttlMs: number): void {
    for (const { streams } of this.members) {
      for (const { sink } of streams) sink.message(encode('KeepAliveResponse', { ids: [id], ttlMs: [BigInt(ttlMs)] }));
    }
  }

  /** Empties the write buffers. */
  drain(): void {
    for (const { streams } of this.members) {
      for (const stream of streams) {
        stream.full = false;
        for (const resolve of stream.waiting.splice(0)) resolve();
      }
    }
  }

  #channel(member: FakeMember): Channel {
    return {
      endpoint: member.endpoint,
      ready: async () => {
        if (member.down) throw new CallFailure(grpcCodes.unavailable, 'no connection', false);
      },
      unary: async (path, bytes) => this.#unary(member, path, bytes),
      stream: (path, _metadata, sink) => this.#stream(member, path, sink),
      close: () => this.break(member),
    };
  }

  #unary(member: FakeMember, path: string, bytes: Uint8Array): Uint8Array {
    this.calls.push(path);
    if (member.down) throw new CallFailure(grpcCodes.unavailable, 'no connection', false);
    if (path === calls.leaseGrant) {
      const { TTL, ID } = decode('LeaseGrantRequest', bytes);
      this.leases.set(ID, Number(TTL) * 1_000);
      this.deadlines.set(ID, this.#time.monotonicMs() + Number(TTL) * 1_000);
      return encode('LeaseGrantResponse', { ID, TTL });
    }
    if (path === calls.leaseRevoke) {
      const { ID } = decode('LeaseRevokeRequest', bytes);
      if (!this.leases.delete(ID)) throw leaseNotFound();
      return encode('LeaseRevokeResponse', {});
    }
    if (path === calls.status) {
      const memberId = (which: FakeMember | undefined): bigint =>
        BigInt(which === undefined ? 0 : this.members.indexOf(which) + 1);
      return encode('StatusResponse', {
        header: { memberId: memberId(member) },
        leader: memberId(this.leader),
        raftTerm: 1n,
      });
    }
    if (path === calls.put) {
      if (!this.leases.has(decode('PutRequest', bytes).lease)) throw leaseNotFound();
      return encode('PutResponse', { header: { revision: 7n } });
    }
    return encode('TxnResponse', { succeeded: true, header: { revision: 8n } });
  }

  #stream(member: FakeMember, path: string, sink: StreamSink): StreamCall {
    member.opened++;
    const stream: FakeStream = { member, sink, closed: false, full: false, waiting: [], responses: new Set() };
    member.streams.add(stream);
    const batch = path === calls.keepAlive;
    const rejection =
      batch && !member.batch ? new CallFailure(grpcCodes.unimplemented, 'unknown service', true) : member.rejection;
    if (rejection !== undefined) queueMicrotask(() => this.#end(stream, rejection));
    return {
      write: (bytes) => {
        if (!stream.closed && rejection === undefined) this.#handleRenewal(stream, batch, bytes);
        stream.full ||= this.backpressure;
        return !stream.full;
      },
      whenWritable: () => new Promise((resolve) => (stream.full ? stream.waiting.push(resolve) : resolve())),
      end: () => undefined,
      cancel: () => this.#end(stream, new CallFailure(grpcCodes.cancelled, 'cancelled', true)),
      pause: () => undefined,
      resume: () => undefined,
    };
  }

  #handleRenewal(stream: FakeStream, batch: boolean, bytes: Uint8Array): void {
    const ids = batch ? decode('KeepAliveRequest', bytes).ids : [decode('LeaseKeepAliveRequest', bytes).ID];
    const { member } = stream;
    this.requests.push({
      atMs: this.#time.monotonicMs(),
      member: member.endpoint,
      protocol: batch ? 'batch' : 'etcd',
      ids,
    });
    if (member.silent) return;
    const received = ids.filter((id) => !member.ignoredIds.has(id));
    const ttls = received.map((id) => this.#renew(id));
    const timer = this.#time.after(member.delayMs, () => {
      stream.responses.delete(timer);
      if (batch) stream.sink.message(encode('KeepAliveResponse', { ids: received, ttlMs: ttls.map(BigInt) }));
      else for (const [i, ID] of received.entries()) stream.sink.message(encodeEtcdResponse(ID, ttls[i] as number));
    });
    stream.responses.add(timer);
  }

  #renew(id: bigint): number {
    const nowMs = this.#time.monotonicMs();
    const ttlMs = this.leases.get(id) ?? 0;
    if (this.expiring && (this.deadlines.get(id) ?? 0) <= nowMs) return 0;
    this.deadlines.set(id, nowMs + ttlMs);
    return ttlMs;
  }

  #end(stream: FakeStream, failure: CallFailure): void {
    if (stream.closed) return;
    stream.closed = true;
    stream.member.streams.delete(stream);
    for (const timer of stream.responses) timer.cancel();
    for (const resolve of stream.waiting.splice(0)) resolve();
    stream.sink.end(failure);
  }
}

const encodeEtcdResponse = (ID: bigint, ttlMs: number): Uint8Array =>
  encode('LeaseKeepAliveResponse', { ID, TTL: BigInt(ttlMs / 1_000) });
const leaseNotFound = (): CallFailure =>
  new CallFailure(grpcCodes.notFound, 'etcdserver: requested lease not found', true);
