/**
 * Runs real `Peers` on loopback with short timeouts, and records their events. Tests wait for conditions, never for a
 * fixed time.
 */

import { onTestFinished } from 'vitest';
import { until as poll } from '../../../cluster/launcher/poll.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import type { BackendRecord, RecordOrPack } from '../../../src/core/store/backend.ts';
import { unpackRecords } from '../../../src/core/store/records/version-pack.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import type { PeerAddress } from '../../../src/transport/peer/address.ts';
import type { KnownBoots } from '../../../src/transport/peer/dial.ts';
import type { RejectionEvent } from '../../../src/transport/peer/handshake/rejection.ts';
import type { PeerSecrets, SecretMap } from '../../../src/transport/peer/handshake/secrets.ts';
import type { BootVerdict } from '../../../src/transport/peer/handshake/validate.ts';
import { Peers, type PeersOptions } from '../../../src/transport/peer/peers.ts';
import type { SnapshotReceiver } from '../../../src/transport/peer/snapshot-stream.ts';
import { defaultTimings, type PeerTimings } from '../../../src/transport/peer/timings.ts';

export const testCluster = 0xc1057e4n;

export const fastTimings: PeerTimings = {
  ...defaultTimings,
  handshakeMs: 2_000,
  pingMs: 50,
  idleTimeoutMs: 400,
  backoffMsMin: 5,
  backoffMsMax: 40,
};

/**
 * An in-memory `KnownBoots`. As in production, a boot is visible at once and durable later. `recorded` lists the
 * durable ones in order.
 */
export class MemoryBoots implements KnownBoots {
  readonly boots = new Map<MemberId, number>();
  readonly tokens = new Map<MemberId, bigint>();
  readonly recorded: [MemberId, number][] = [];
  /** Simulated disk writes wait for this. */
  gate: Promise<void> = Promise.resolve();
  #writing: Promise<void> = Promise.resolve();

  highestBoot(member: MemberId): number {
    return this.boots.get(member) ?? 0;
  }

  check(member: MemberId, boot: number, token: bigint): BootVerdict {
    const seen = this.highestBoot(member);
    if (boot !== seen) return boot > seen ? 'new' : 'older';
    const known = this.tokens.get(member) ?? 0n;
    return known === 0n || token === 0n || known === token ? 'same' : 'older';
  }

  record(member: MemberId, boot: number, token: bigint): Promise<void> {
    if (this.check(member, boot, token) === 'new') {
      this.boots.set(member, boot);
      this.tokens.set(member, token);
      const gate = this.gate;
      this.#writing = this.#writing.then(() => gate).then(() => void this.recorded.push([member, boot]));
    }
    return this.#writing;
  }
}

/** An in-memory `PeerSecrets`. */
export class MemorySecrets implements PeerSecrets {
  known: SecretMap;

  constructor(self: MemberId, others: SecretMap = new Map()) {
    this.known = new Map([[self, testSecret(self)], ...others]);
  }

  learn(secrets: SecretMap): Promise<void> {
    this.known = new Map([...this.known, ...[...secrets].filter(([member]) => !this.known.has(member))]);
    return Promise.resolve();
  }
}

/** The correct secret of a member. */
export function testSecret(member: MemberId): string {
  return member.toString(16).padStart(32, 'a');
}

/** Records the contents of a snapshot stream. */
export class MemoryReceiver implements SnapshotReceiver {
  readonly log: string[] = [];
  header: SnapshotHeader | undefined;
  records: BackendRecord[] = [];
  /** Awaited for each chunk. */
  gate: () => Promise<void> = () => Promise.resolve();
  endError: string | undefined;
  /** Returned by `settled`. */
  installed: Promise<void> = Promise.resolve();
  beginError: string | undefined;

  begin(header: SnapshotHeader): void {
    if (this.beginError !== undefined) throw new Error(this.beginError);
    this.log.push('begin');
    this.header = header;
    this.records = [];
  }
  async chunk(pieces: readonly RecordOrPack[]): Promise<void> {
    await this.gate();
    this.records.push(...unpackRecords(pieces));
  }
  async end(): Promise<void> {
    if (this.endError !== undefined) throw new Error(this.endError);
    this.log.push('end');
  }
  settled(): Promise<void> {
    return this.installed;
  }
  abort(): void {
    this.log.push('abort');
    this.records = [];
  }
}

export interface MemberOptions {
  readonly clusterId?: bigint;
  readonly timings?: Partial<PeerTimings>;
  readonly boots?: MemoryBoots;
  readonly fresh?: boolean;
  readonly overrides?: Partial<PeersOptions>;
}

/** One member, listening. Closed when the test ends. */
export class TestMember {
  readonly id: MemberId;
  readonly peers: Peers;
  readonly boots: MemoryBoots;
  readonly secrets: MemorySecrets;
  readonly receiver = new MemoryReceiver();
  readonly messages: PeerMessage[] = [];
  readonly lost: MemberId[] = [];
  readonly rejections: RejectionEvent[] = [];
  readonly dnsWarnings: string[] = [];
  readonly unconfirmedWarnings: string[] = [];
  port = 0;
  /** Called synchronously with each message. */
  onMessage: (message: PeerMessage) => void = () => {};

  constructor(id: MemberId, peers: readonly PeerAddress[], options: MemberOptions = {}) {
    this.id = id;
    this.boots = options.boots ?? new MemoryBoots();
    this.secrets = new MemorySecrets(id);
    this.peers = new Peers({
      getAddresses: () => [],
      clusterId: options.clusterId ?? testCluster,
      member: id,
      peers,
      knownBoots: this.boots,
      secrets: () => this.secrets,
      isNew: options.fresh ?? false,
      snapshots: this.receiver,
      events: {
        onMessage: (message) => {
          this.messages.push(message);
          this.onMessage(message);
        },
        onLinkLost: (member) => void this.lost.push(member),
        onRejected: (rejections) => void this.rejections.push(rejections),
        onDnsWarning: (_, text) => void this.dnsWarnings.push(text),
        onUnconfirmedBoot: (_address, _member, text) => void this.unconfirmedWarnings.push(text),
      },
      timings: { ...fastTimings, ...options.timings },
      ...options.overrides,
    });
  }

  static async listening(id: MemberId, peers: readonly PeerAddress[], options?: MemberOptions): Promise<TestMember> {
    const member = new TestMember(id, peers, options);
    await member.listen();
    return member;
  }

  async listen(port = 0): Promise<void> {
    this.port = await this.peers.listen('127.0.0.1', port);
    onTestFinished(() => this.peers.close());
  }

  get address(): PeerAddress {
    return { member: this.id, url: `http://127.0.0.1:${this.port}` };
  }

  outgoing(to: MemberId) {
    const counters = this.peers.counters().find((counter) => counter.member === to);
    if (counters === undefined) throw new Error(`no link to ${to}`);
    return counters.outgoing;
  }

  /** Sends one easily recognised message. */
  sendNumber(to: MemberId, context: number): void {
    this.peers.send(to, { type: 'roundRequest', from: this.id, to, term: 1, boot: 1, context });
  }

  /** The contexts that arrived, in order. */
  receivedNumbers(): number[] {
    return this.messages.flatMap((message) => (message.type === 'roundRequest' ? [message.context] : []));
  }
}

export const unreachableUrl = 'http://127.0.0.1:1';

/** Polls `condition`, and rejects with `description` after ten seconds. */
export async function until(description: string, condition: () => boolean): Promise<void> {
  await poll(condition, description, 10_000);
}

/**
 * Starts two members, connected through proxies. `ab` carries the connections that member 1 dials, and `ba` those of
 * member 2.
 */
export async function startPair(options: { readonly a?: MemberOptions; readonly b?: MemberOptions } = {}) {
  const a = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }], options.a);
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], options.b);
  const ab = await proxyTo(b);
  const ba = await proxyTo(a);
  a.peers.setPeers([{ member: 2n, url: `http://127.0.0.1:${ab.port}` }]);
  b.peers.setPeers([{ member: 1n, url: `http://127.0.0.1:${ba.port}` }]);
  a.peers.start(1);
  b.peers.start(1);
  const isUp = ({ peers }: TestMember) =>
    peers.counters().every(({ incoming, outgoing }) => incoming.up && outgoing.up);
  await until('both links up', () => isUp(a) && isUp(b));
  return { a, b, ab, ba };
}

/** A proxy in front of a member's port, closed when the test ends. */
export async function proxyTo(member: { readonly port: number }): Promise<TcpProxy> {
  const proxy = new TcpProxy({ host: '127.0.0.1', port: member.port });
  await proxy.listen();
  onTestFinished(() => proxy.close());
  return proxy;
}
