/**
 * Accepts connections on the peer port. It performs the accepting side of the handshake, limits unauthenticated
 * connections, and reads one message connection per member. A new connection replaces the old one, whose remaining
 * bytes are discarded. A message with the wrong sender or recipient closes its connection.
 * Invariants: S6 (wrong data directories are rejected), S9 (unauthenticated peers cause no damage).
 *
 * Each side first sends a `Hello`. On the wire, `ask` is a bootstrap probe, `look` a status request, `refusal` a
 * rejection, and `marks` the peer secrets.
 */

import { once } from 'node:events';
import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { peerConnectionsMax, unauthenticatedPeersPerAddressMax } from '../../base/limits.ts';
import type { PeerMessage } from '../../node/peer-message.ts';
import type { MemberId } from '../../raft/entry.ts';
import { isPeerUrl, peerUrlHost } from './address.ts';
import { writeProbeResponse } from './bootstrap-probe.ts';
import { Channel } from './channel.ts';
import { createHello, type PeerContext, recordBoot } from './dial.ts';
import { type Hello, readHello, writeHello } from './handshake/hello.ts';
import {
  forRelease01,
  newRejection,
  type Rejection,
  type RejectionReason,
  writeRejection,
} from './handshake/rejection.ts';
import { checkSecrets, computeProof, readSecrets, type SecretMap, selectNewSecrets } from './handshake/secrets.ts';
import { type Schemes, TlsNegotiator } from './handshake/tls-negotiator.ts';
import { type ConnectedBoot, checkDialer, checkFormat, hex } from './handshake/validate.ts';
import { SnapshotAcceptor, type SnapshotReceiver } from './snapshot-stream.ts';
import { steadyClockMs } from './steady-clock.ts';
import { ByteReader } from './wire/byte-reader.ts';
import type { ByteWriter } from './wire/byte-writer.ts';
import type { Frame, FrameType } from './wire/frame.ts';
import { decodePeerMessage } from './wire/message-codec.ts';

export interface MessageEvents {
  /** Called synchronously on arrival, in order per sender, except that urgent messages may overtake (see `Outbox`). */
  onMessage(message: PeerMessage): void;
  /** The connection from this member broke, or it restarted. If it was the leader, it may be down. */
  onLinkLost(member: MemberId): void;
}

export interface AcceptorOptions {
  /** The encoded member list for a joining member, once a quorum has confirmed it as current; undefined on failure. */
  readonly membersForJoiner?: () => Promise<Uint8Array | undefined>;
  /** Encodes this member's status for another member that requests it; at most a few KiB. */
  readonly report?: () => Promise<Uint8Array>;
  /**
   * True while this member has nothing that the cluster could have acknowledged: an empty directory, or a first boot
   * whose commit index is still that of the initial configuration. Sent in response to bootstrap probes.
   */
  readonly fresh: () => boolean;
  readonly snapshots: SnapshotReceiver;
  readonly events: MessageEvents;
}

/** Provided by `Peers`, which has the member list and the outgoing connections. */
export interface AcceptorEvents {
  /** The hosts of a member's peer URLs, or undefined if it is not in the local member list. */
  getHosts(member: MemberId): readonly string[] | undefined;
  /** The hello that the member sent on our outgoing connection, if that is open. */
  getRemoteHello(member: MemberId): Hello | undefined;
  /** The member reports corrupt files on its disk. */
  onDiskDamage(member: MemberId): void;
  /**
   * A member's message connection is open. `url` is its advertised peer URL, possibly empty, and `membershipVersion`
   * the version of its member list.
   */
  onLinkUp(member: MemberId, url: string, membershipVersion: number): void;
  /** A connection was rejected. `member` is undefined if the dialer did not identify itself. */
  onRejected(address: string, member: MemberId | undefined, rejection: Rejection): void;
}

interface IncomingConnection extends Pick<Hello, 'boot' | 'token'> {
  readonly channel: Channel;
  /** Whether the dialer presented its secret, which the handshake has verified or stored. */
  readonly hasSecret: boolean;
  /** When the last ping that it answered was sent. */
  aliveAtMs: number;
  /** The boot tokens of other processes that claimed to be this member, each with the time of its first attempt. */
  readonly duplicates: Map<bigint, number>;
}

/** Two processes on one directory overlap for fewer ping intervals than this: the older one notices and exits. */
const duplicatePings = 3;
const duplicatesMax = 16;

/** Totals for one member since the start. */
export interface IncomingCounters {
  readonly up: boolean;
  readonly receivedBytes: number;
}

export class Acceptor {
  readonly #context: PeerContext;
  readonly #options: AcceptorOptions;
  readonly #snapshots: SnapshotAcceptor;
  readonly #events: AcceptorEvents;
  readonly #servers: Server[] = [];
  readonly #tlsNegotiator: TlsNegotiator;
  readonly #channels = new Set<Channel>();
  readonly #unauthenticated = new Set<Channel>();
  readonly #incoming = new Map<MemberId, IncomingConnection>();
  /** Bytes received on message connections that have since closed. */
  readonly #earlierBytes = new Map<MemberId, number>();
  #closed = false;

  constructor(context: PeerContext, options: AcceptorOptions, events: AcceptorEvents) {
    const { local, tls, timings } = context;
    this.#context = context;
    this.#options = options;
    this.#snapshots = new SnapshotAcceptor(local.self, options.snapshots);
    this.#events = events;
    this.#tlsNegotiator = new TlsNegotiator(tls, timings.handshakeMs, (socket) => this.#onConnection(socket));
  }

  get connections(): number {
    return this.#channels.size;
  }

  /** Listens on one more address. Rejects if it is unavailable. */
  async listen(address: ListenOptions, schemes: Schemes = { plain: true, secure: false }): Promise<Server> {
    const server = createServer({ pauseOnConnect: true }, (socket) => this.#tlsNegotiator.accept(socket, schemes));
    await once(server.listen(address), 'listening');
    // Later errors, such as too many open files, affect only one connection.
    server.on('error', () => {});
    this.#servers.push(server);
    return server;
  }

  counters(member: MemberId): IncomingCounters {
    const current = this.#incoming.get(member)?.channel.receivedBytes ?? 0;
    return { up: this.#incoming.has(member), receivedBytes: (this.#earlierBytes.get(member) ?? 0) + current };
  }

  /** The boot of a connected member, if it was active within the last two ping intervals. */
  connectedBoot(member: MemberId): ConnectedBoot | undefined {
    const incoming = this.#incoming.get(member);
    if (incoming === undefined || incoming.channel.idleMs > 2 * this.#context.timings.pingMs) return undefined;
    return { boot: incoming.boot, token: incoming.token, address: incoming.channel.address };
  }

  /** Whether a member is connected and has presented its secret. */
  hasPresentedSecret(member: MemberId): boolean {
    return this.#incoming.get(member)?.hasSecret === true && this.#context.secrets()?.known.has(member) === true;
  }

  /** Closes the connections of a removed member, and forgets its counters. */
  drop(member: MemberId): void {
    this.#incoming.get(member)?.channel.destroy('no longer a member');
    this.#earlierBytes.delete(member);
  }

  /** Closes all connections at once. */
  async close(): Promise<void> {
    this.#closed = true;
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    this.#tlsNegotiator.close();
    for (const channel of this.#channels) channel.destroy('stopped');
    await Promise.all(closed);
  }

  #onConnection(socket: Socket): void {
    if (this.#closed) return void socket.destroy();
    const channel = new Channel(socket);
    const sameHost = [...this.#unauthenticated].filter(({ host }) => host === channel.host);
    if (sameHost.length >= unauthenticatedPeersPerAddressMax || this.#channels.size >= peerConnectionsMax) {
      const [oldest] = sameHost.length > 0 ? sameHost : this.#unauthenticated;
      if (oldest === undefined) return void socket.destroy();
      oldest.destroy('evicted by a newer connection');
      this.#channels.delete(oldest);
      this.#unauthenticated.delete(oldest);
    }
    this.#channels.add(channel);
    this.#unauthenticated.add(channel);
    void channel.closed.then(() => {
      this.#channels.delete(channel);
      this.#unauthenticated.delete(channel);
    });
    const timer = setTimeout(() => channel.destroy('handshake timed out'), this.#context.timings.handshakeMs);
    void this.#handshake(channel, socket).finally(() => clearTimeout(timer));
  }

  /** Nothing after the hello is read until the hello has been validated. */
  async #handshake(channel: Channel, socket: Socket): Promise<void> {
    const frame = await channel.read();
    if (frame === undefined) {
      if (channel.receivedBytes > 0) {
        this.#events.onRejected(channel.address, undefined, newRejection('notAPeer', channel.closeReason ?? 'closed'));
      }
      return;
    }
    const hello = frame.type === 'hello' ? readHello(frame.body) : newRejection('notAPeer', 'no hello came first');
    if ('reason' in hello) return this.#reject(channel, undefined, hello);
    if (hello.purpose === 'join') return this.#serveJoin(channel);
    const rejection =
      checkDialer(hello, this.#context.local) ?? this.#checkCertificate(socket, hello) ?? this.#checkProbe(hello);
    if (rejection?.reason === 'busy') return this.#reject(channel, hello, this.#checkCopy(hello) ?? rejection);
    if (rejection !== undefined) return this.#reject(channel, hello, rejection);
    // A dialer with secrets sends them only after our hello has authenticated us. Other dialers get our hello after all
    // checks.
    const sendsHelloFirst = hello.purpose === 'ask' || proveIdentity(hello, this.#context) !== undefined;
    if (sendsHelloFirst) this.#sendHello(channel, hello);
    if (hello.purpose === 'ask') return this.#serveProbe(channel, hello.member);
    const authFailure =
      (await authenticateDialer(channel, hello, this.#context, this.#events.getRemoteHello)) ??
      (await this.#recordBoot(hello));
    if (authFailure !== undefined) return this.#reject(channel, hello, authFailure);
    if (channel.closeReason !== undefined || this.#closed) return channel.destroy('stopped');
    if (!sendsHelloFirst) this.#sendHello(channel, hello);
    this.#unauthenticated.delete(channel);
    channel.establish(this.#context.timings);
    await this.#serve(channel, hello);
  }

  /**
   * Rejects a second process of a member for good, once the first has answered a ping that was sent well after the
   * second appeared. The second would otherwise take the member's place at its next restart, with old data (S6).
   */
  #checkCopy({ member, token }: Hello): Rejection | undefined {
    const original = this.#incoming.get(member);
    if (original === undefined || token === 0n) return undefined;
    const sinceMs = original.duplicates.get(token) ?? performance.now();
    if (original.duplicates.size >= duplicatesMax) original.duplicates.clear();
    original.duplicates.set(token, sinceMs);
    if (original.aliveAtMs - sinceMs < duplicatePings * this.#context.timings.pingMs) return undefined;
    const cause = `member ${hex(member)} runs at ${original.channel.host}, and a second process has a copy of its data directory`;
    return newRejection('staleBoot', `${cause}; delete the copy`);
  }

  /** Handles an authenticated connection. */
  async #serve(channel: Channel, hello: Hello): Promise<void> {
    if (hello.purpose === 'messages') return this.#receiveMessages(channel, hello);
    if (hello.purpose === 'look') return this.#serveStatus(channel);
    if (hello.purpose === 'snapshot') return void this.#receiveSnapshot(channel, hello);
    this.#events.onDiskDamage(hello.member);
    channel.close('received', this.#context.timings.closeMs);
  }

  #sendHello(channel: Channel, hello: Hello): void {
    const capabilities = {
      servesStatus: true,
      acceptsPacks: true,
      acceptsDamageReports: true,
      reportsHealth: true,
      readsAppliedTerm: true,
      readsDurableIndex: true,
    };
    const proof = proveIdentity(hello, this.#context);
    const response = {
      ...createHello(this.#context.local, hello.member, hello),
      proof,
      ...capabilities,
      clockMs: steadyClockMs(),
    };
    channel.write('hello', (writer) => writeHello(writer, response));
  }

  /** Clients may have certificates from the same CA, so this one must also name a host of the member's peer URLs. */
  #checkCertificate(socket: Socket, { member, url }: Hello): Rejection | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    // The dialer may be in a member list that is newer than ours. Only its advertised URL is known then.
    const hosts = this.#events.getHosts(member) ?? (isPeerUrl(url) ? [peerUrlHost(url) ?? ''] : []);
    if (this.#context.tls?.identifiesMember(socket, hosts) === true) return undefined;
    const cause = `the certificate of member ${hex(member)} names none of its hosts (${hosts.join(', ')})`;
    return newRejection('certificate', `${cause}; give it one that does, or --peer-skip-client-san-verification`);
  }

  /**
   * A probe asks whether we have seen the dialer before. Until the local data is loaded we would always say no, and so
   * could admit a member that has lost its data (S6).
   */
  #checkProbe(hello: Hello): Rejection | undefined {
    const { boot, self } = this.#context.local;
    if (hello.purpose !== 'ask' || boot > 0 || this.#options.fresh()) return undefined;
    return newRejection('notReady', `member ${hex(self)} has not read its data yet`);
  }

  /** Persists the member's boot before reading messages, then validates again: a newer boot may have connected. */
  async #recordBoot(hello: Hello): Promise<Rejection | undefined> {
    return (await recordBoot(this.#context, hello)) ?? checkDialer(hello, this.#context.local);
  }

  #serveProbe(channel: Channel, member: MemberId): void {
    const response = { knownBoot: this.#context.local.highestBoot(member), fresh: this.#options.fresh() };
    this.#respond(channel, 'askAnswer', (writer) => writeProbeResponse(writer, response));
  }

  async #serveStatus(channel: Channel): Promise<void> {
    const status = (await this.#options.report?.()) ?? new Uint8Array();
    this.#respond(channel, 'report', (writer) => writer.raw(status));
  }

  /** Sends the cluster id and member list to a newly added member (`join.ts`). */
  async #serveJoin(channel: Channel): Promise<void> {
    const members = await this.#options.membersForJoiner?.();
    if (members === undefined) {
      return this.#sendRejection(channel, newRejection('notReady', 'no quorum answers, or none yet'));
    }
    this.#respond(channel, 'joinAnswer', (writer) => {
      writer.u64(this.#context.local.clusterId);
      writer.bytes(members);
    });
  }

  #receiveMessages(channel: Channel, hello: Hello): void {
    const { member, boot, token, url, membershipVersion } = hello;
    const previous = this.#incoming.get(member);
    const hasSecret = hello.challenge !== undefined;
    const incoming: IncomingConnection = { boot, token, channel, hasSecret, aliveAtMs: 0, duplicates: new Map() };
    this.#incoming.set(member, incoming);
    channel.onRoundTrip = (ms) => {
      incoming.aliveAtMs = performance.now() - ms;
    };
    previous?.channel.destroy('replaced by a newer connection');
    if (previous !== undefined && previous.boot < boot) this.#options.events.onLinkLost(member);
    this.#events.onLinkUp(member, url, membershipVersion);
    void channel.stopped.then(() => {
      if (this.#context.local.isMember(member)) {
        this.#earlierBytes.set(member, (this.#earlierBytes.get(member) ?? 0) + channel.receivedBytes);
      }
      if (this.#incoming.get(member)?.channel !== channel) return;
      this.#incoming.delete(member);
      if (!this.#closed) this.#options.events.onLinkLost(member);
    });
    const { local } = this.#context;
    channel.consume((frame) => {
      // The local data format may have been raised beyond what the member supports.
      const formatMismatch = hello.newestFormat < local.dataFormat ? checkFormat(hello, local) : undefined;
      if (formatMismatch !== undefined) return this.#reject(channel, hello, formatMismatch);
      const error = this.#deliver(frame, member);
      if (error !== undefined) this.#reject(channel, hello, newRejection('badMessage', error));
    });
  }

  /** Delivers the message in a frame. Returns an error text if it is not a valid message from this member. */
  #deliver(frame: Frame, member: MemberId): string | undefined {
    if (frame.type !== 'message') return `unexpected ${frame.type} frame`;
    const decoded = decodePeerMessage(frame.body, frame.owned);
    if (!decoded.ok) return decoded.reason;
    if (decoded.message.from !== member) return 'a message in the name of another member';
    if (decoded.message.to !== this.#context.local.self) return 'a message for another member';
    this.#options.events.onMessage(decoded.message);
    return undefined;
  }

  async #receiveSnapshot(channel: Channel, { member, dataFormat }: Hello): Promise<void> {
    const rejection = await this.#snapshots.run(channel, member, dataFormat);
    if (rejection === undefined) return this.#respond(channel, 'snapshotTaken', () => {});
    if (channel.closeReason === undefined) this.#sendRejection(channel, rejection);
    if (!this.#closed) this.#events.onRejected(channel.address, member, rejection);
  }

  #reject(channel: Channel, hello: Hello | undefined, rejection: Rejection): void {
    const compatible = hello?.protocol === 1 ? forRelease01(rejection, hello.purpose === 'ask') : rejection;
    const proof = hello === undefined ? undefined : proveIdentity(hello, this.#context, rejection.reason);
    this.#sendRejection(channel, { ...compatible, proof });
    this.#events.onRejected(channel.address, hello?.member, rejection);
  }

  #sendRejection(channel: Channel, rejection: Rejection): void {
    this.#respond(channel, 'refusal', (writer) => writeRejection(writer, rejection));
  }

  /** Sends a last frame and closes the connection. */
  #respond(channel: Channel, type: FrameType, fill: (writer: ByteWriter) => void): void {
    channel.write(type, fill);
    channel.close('answered', this.#context.timings.closeMs);
  }
}

/** Proves this member's secret to a dialer (S9). Returns undefined if either side has no secret. */
function proveIdentity(hello: Hello, { local, secrets }: PeerContext, reason?: RejectionReason): string | undefined {
  const secret = secrets()?.known.get(local.self);
  return secret === undefined || hello.challenge === undefined ? undefined : computeProof(secret, hello, reason);
}

/**
 * Reads and verifies the dialer's secrets, and stores the new ones. It runs before the dialer's boot is recorded or a
 * message is read (S9).
 */
async function authenticateDialer(
  channel: Channel,
  hello: Hello,
  { local, secrets }: PeerContext,
  getRemoteHello: (member: MemberId) => Hello | undefined,
): Promise<Rejection | undefined> {
  const store = secrets();
  if (store === undefined) return undefined;
  const check = (presented?: SecretMap): Rejection | undefined =>
    checkSecrets(hello, presented, getRemoteHello(hello.member), store, local);
  if (hello.challenge === undefined) return check();
  const frame = await channel.read();
  const presented = frame?.type === 'marks' ? readSecrets(new ByteReader(frame.body)) : undefined;
  if (presented === undefined) return newRejection('malformed', channel.closeReason ?? 'no marks came');
  const rejection = check(presented);
  if (rejection !== undefined) return rejection;
  try {
    await store.learn(selectNewSecrets(presented, hello.member, store, local));
  } catch (error) {
    return newRejection('busy', error instanceof Error ? error.message : String(error));
  }
  // Another connection may have stored a different secret meanwhile.
  return check(presented);
}
