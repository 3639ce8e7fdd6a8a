/**
 * Accepts connections on the peer port. It performs the accepting side of the handshake, limits unauthenticated connections, and reads one
 * message connection per member. A new connection replaces the old one, whose remaining bytes are discarded. A message with the wrong
 * sender or recipient closes its connection.
 * Invariants (docs/internals/invariants.md): S6 (wrong data directories are rejected), S9 (unauthenticated peers cause no damage).
 *
 * Each side first sends a `Hello`, which names its boot: one start of a member, with a counter and a random token. On the wire, `ask` is a
 * bootstrap probe, `look` a status request, `refusal` a rejection, and `marks` the secrets with which members authenticate each other.
 */
import { createServer, type ListenOptions, type Server } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { peerConnectionsMax, unauthenticatedPeersPerAddressMax } from '../../base/limits.ts';
import type { PeerMessage } from '../../node/peer-message.ts';
import type { MemberId } from '../../storage/format/entry.ts';
import { isPeerUrl, peerUrlHost } from './address.ts';
import { type ProbeResponse, writeProbeResponse } from './bootstrap-probe.ts';
import { Channel } from './channel.ts';
import { type Dialer, recordBoot } from './dial.ts';
import { type Hello, readHello, writeHello } from './handshake/hello.ts';
import {
  forRelease01,
  newRejection,
  type Rejection,
  type RejectionReason,
  writeRejection,
} from './handshake/rejection.ts';
import { checkSecrets, computeProof, readSecrets, selectNewSecrets } from './handshake/secrets.ts';
import { type NegotiatedSocket, type Schemes, TlsNegotiator } from './handshake/tls-negotiator.ts';
import { type ConnectedBoot, checkDialer, checkFormat, hex } from './handshake/validate.ts';
import type { SnapshotAcceptor } from './snapshot-stream.ts';
import { sendStatus } from './status.ts';
import { ByteReader } from './wire/byte-reader.ts';
import type { Frame } from './wire/frame.ts';
import { decodePeerMessage } from './wire/message-codec.ts';

export interface AcceptorEvents {
  /** The hosts of a member's peer URLs, or undefined if it is not in the local member list. */
  getHosts(member: MemberId): readonly string[] | undefined;
  /** The hello that the member sent on our outgoing connection, if that is open. */
  getRemoteHello(member: MemberId): Hello | undefined;
  /** The encoded member list for a joining member, and this member's encoded status (see `PeersOptions` in `peers.ts`). */
  membersForJoiner(): Promise<Uint8Array | undefined>;
  report(): Promise<Uint8Array>;
  onDiskDamage(member: MemberId): void;
  onMessage(message: PeerMessage): void;
  /** The member's message connection broke, or the member restarted. */
  onLinkLost(member: MemberId): void;
  /**
   * A member's message connection is open. `url` is its advertised peer URL, possibly empty, and `listNumber` the version of its member
   * list.
   */
  onLinkUp(member: MemberId, url: string, listNumber: number): void;
  /** A connection was rejected. `member` is undefined if the dialer did not identify itself. */
  onRejected(address: string, member: MemberId | undefined, rejection: Rejection): void;
}

interface IncomingConnection {
  readonly boot: number;
  readonly token: bigint;
  readonly channel: Channel;
}

/** Totals for one member since the start. */
export interface IncomingCounters {
  readonly up: boolean;
  readonly receivedBytes: number;
  readonly receivedMessages: number;
}

export class Acceptor {
  readonly #dialer: Dialer;
  readonly #isFresh: () => boolean;
  readonly #snapshots: SnapshotAcceptor;
  readonly #events: AcceptorEvents;
  readonly #servers: Server[] = [];
  readonly #tlsNegotiator: TlsNegotiator;
  readonly #channels = new Set<Channel>();
  readonly #tlsSockets = new WeakMap<Channel, TLSSocket>();
  readonly #unauthenticated = new Set<Channel>();
  readonly #incoming = new Map<MemberId, IncomingConnection>();
  readonly #received = new Map<MemberId, { bytes: number; messages: number }>();
  #closed = false;

  constructor(dialer: Dialer, fresh: () => boolean, snapshots: SnapshotAcceptor, events: AcceptorEvents) {
    this.#dialer = dialer;
    this.#isFresh = fresh;
    this.#snapshots = snapshots;
    this.#events = events;
    this.#tlsNegotiator = new TlsNegotiator(dialer.tls, dialer.timings.handshakeMs, (connection) =>
      this.#onConnection(connection),
    );
  }

  get connections(): number {
    return this.#channels.size;
  }

  /** Resolves with the port; rejects if it is unavailable. Call it once per address. */
  async listen(host: string, port: number, schemes: Schemes): Promise<number> {
    const address = (await this.#open({ host, port }, schemes)).address();
    return typeof address === 'object' && address !== null ? address.port : port;
  }

  async listenPath(path: string): Promise<void> {
    await this.#open({ path }, { plain: true, secure: false });
  }

  #open(address: ListenOptions, schemes: Schemes): Promise<Server> {
    const server = createServer({ pauseOnConnect: true }, (socket) => this.#tlsNegotiator.accept(socket, schemes));
    return new Promise((resolve, reject) => {
      server.once('error', reject);
      server.listen(address, () => {
        server.removeListener('error', reject);
        // Later errors, such as too many open files, affect only one connection.
        server.on('error', () => {});
        this.#servers.push(server);
        resolve(server);
      });
    });
  }

  counters(member: MemberId): IncomingCounters {
    const received = this.#received.get(member);
    const current = this.#incoming.get(member)?.channel.bytes.received ?? 0;
    return {
      up: this.#incoming.has(member),
      receivedBytes: (received?.bytes ?? 0) + current,
      receivedMessages: received?.messages ?? 0,
    };
  }

  /** The boot of a connected member, if it was active within the last two ping intervals. */
  connectedBoot(member: MemberId): ConnectedBoot | undefined {
    const incoming = this.#incoming.get(member);
    if (incoming === undefined || incoming.channel.idleMs > 2 * this.#dialer.timings.pingMs) return undefined;
    return { boot: incoming.boot, token: incoming.token, address: incoming.channel.address };
  }

  /** Closes the connections of a removed member. */
  drop(member: MemberId): void {
    this.#incoming.get(member)?.channel.end('no longer a member');
  }

  /** Closes all connections at once. */
  async close(): Promise<void> {
    this.#closed = true;
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    this.#tlsNegotiator.close();
    for (const channel of this.#channels) channel.end('stopped');
    await Promise.all(closed);
  }

  #onConnection({ socket, secure }: NegotiatedSocket): void {
    if (this.#closed) return void socket.destroy();
    const channel = new Channel(socket);
    if (secure !== undefined) this.#tlsSockets.set(channel, secure);
    const sameHost = [...this.#unauthenticated].filter(({ host }) => host === channel.host);
    if (sameHost.length >= unauthenticatedPeersPerAddressMax || this.#channels.size >= peerConnectionsMax) {
      const [oldest] = sameHost.length > 0 ? sameHost : this.#unauthenticated;
      if (oldest === undefined) return void socket.destroy();
      oldest.end('evicted by a newer connection');
      this.#channels.delete(oldest);
      this.#unauthenticated.delete(oldest);
    }
    this.#channels.add(channel);
    this.#unauthenticated.add(channel);
    void channel.ended.then(() => {
      this.#channels.delete(channel);
      this.#unauthenticated.delete(channel);
    });
    const timer = setTimeout(() => channel.end('handshake timed out'), this.#dialer.timings.handshakeMs);
    void this.#handshake(channel).finally(() => clearTimeout(timer));
  }

  /** Nothing after the hello is read until the hello has been validated. */
  async #handshake(channel: Channel): Promise<void> {
    const frame = await channel.read();
    if (frame === undefined) {
      if (channel.bytes.received > 0)
        this.#notifyRejected(channel, undefined, newRejection('notAPeer', channel.closeReason ?? 'closed'));
      return;
    }
    const hello = frame.type === 'hello' ? readHello(frame.body) : newRejection('notAPeer', 'no hello came first');
    if ('reason' in hello) return this.#reject(channel, undefined, hello);
    if (hello.purpose === 'join') return this.#serveJoin(channel);
    const rejection =
      checkDialer(hello, this.#dialer.local) ?? this.#checkCertificate(channel, hello) ?? this.#checkProbe(hello);
    if (rejection !== undefined) return this.#reject(channel, hello, rejection);
    // A dialer with secrets sends them only after our hello has authenticated us. Other dialers get our hello after all checks.
    const sendsHelloFirst = hello.purpose === 'ask' || proveIdentity(hello, this.#dialer) !== undefined;
    if (sendsHelloFirst) this.#sendHello(channel, hello);
    if (hello.purpose === 'ask') return this.#serveProbe(channel, hello.member);
    const authFailure =
      (await authenticateDialer(channel, hello, this.#dialer, this.#events.getRemoteHello)) ??
      (await this.#recordBoot(hello));
    if (authFailure !== undefined) return this.#reject(channel, hello, authFailure);
    if (channel.closeReason !== undefined || this.#closed) return channel.end('stopped');
    if (!sendsHelloFirst) this.#sendHello(channel, hello);
    this.#unauthenticated.delete(channel);
    channel.open(this.#dialer.timings);
    await this.#serve(channel, hello);
  }

  /** Handles an authenticated connection. */
  async #serve(channel: Channel, hello: Hello): Promise<void> {
    if (hello.purpose === 'messages') return this.#receiveMessages(channel, hello);
    if (hello.purpose === 'look') return sendStatus(channel, this.#events.report(), this.#dialer);
    if (hello.purpose === 'snapshot') return void this.#receiveSnapshot(channel, hello);
    this.#events.onDiskDamage(hello.member);
    channel.finish('received', this.#dialer.timings.closeMs);
  }

  #sendHello(channel: Channel, hello: Hello): void {
    const { clusterId, self, boot, token, earlierTokens, info } = this.#dialer.local;
    const { protocol, purpose, member } = hello;
    const ids = { clusterId, member: self, target: member, boot, token, earlierTokens };
    const capabilities = { servesStatus: true, acceptsPacks: true, acceptsDamageReports: true, reportsHealth: true };
    const response: Hello = {
      protocol,
      ...ids,
      purpose,
      ...info,
      proof: proveIdentity(hello, this.#dialer),
      ...capabilities,
    };
    channel.write('hello', (writer) => writeHello(writer, response));
  }

  /** Clients may have certificates from the same CA, so the certificate must also name a host of the member's peer URLs. */
  #checkCertificate(channel: Channel, { member, url }: Hello): Rejection | undefined {
    const secure = this.#tlsSockets.get(channel);
    if (secure === undefined) return undefined;
    // The dialer may be in a member list that is newer than ours. Only its advertised URL is known then.
    const hosts = this.#events.getHosts(member) ?? (isPeerUrl(url) ? [peerUrlHost(url) ?? ''] : []);
    if (this.#dialer.tls?.identifiesMember(secure, hosts) === true) return undefined;
    const cause = `the certificate of member ${hex(member)} names none of its hosts (${hosts.join(', ')})`;
    return newRejection('certificate', `${cause}; give it one that does, or --peer-skip-client-san-verification`);
  }

  /**
   * A probe asks whether we have seen the dialer before. Until the local data is loaded we would always say no, and so could admit a member
   * that has lost its data (S6).
   */
  #checkProbe(hello: Hello): Rejection | undefined {
    const { boot, self } = this.#dialer.local;
    if (hello.purpose !== 'ask' || boot > 0 || this.#isFresh()) return undefined;
    return newRejection('notReady', `member ${hex(self)} has not read its data yet`);
  }

  /** Persists the member's boot before any message is read, then validates again, because a newer boot may have connected meanwhile. */
  async #recordBoot(hello: Hello): Promise<Rejection | undefined> {
    if (hello.purpose === 'ask') return undefined;
    return (await recordBoot(this.#dialer, hello)) ?? checkDialer(hello, this.#dialer.local);
  }

  #serveProbe(channel: Channel, member: MemberId): void {
    const response: ProbeResponse = { knownBoot: this.#dialer.local.highestBoot(member), fresh: this.#isFresh() };
    channel.write('askAnswer', (writer) => writeProbeResponse(writer, response));
    channel.finish('answered', this.#dialer.timings.closeMs);
  }

  /** Sends the cluster id and member list to a newly added member (`requestJoin`). */
  async #serveJoin(channel: Channel): Promise<void> {
    const members = await this.#events.membersForJoiner();
    if (members === undefined) {
      channel.write('refusal', (writer) =>
        writeRejection(writer, newRejection('notReady', 'no quorum answers, or none yet')),
      );
    } else {
      channel.write('joinAnswer', (writer) => {
        writer.u64(this.#dialer.local.clusterId);
        writer.bytes(members);
      });
    }
    channel.finish('answered', this.#dialer.timings.closeMs);
  }

  #receiveMessages(channel: Channel, hello: Hello): void {
    const { member, boot, token, url, listNumber } = hello;
    const previous = this.#incoming.get(member);
    this.#incoming.set(member, { boot, token, channel });
    previous?.channel.end('replaced by a newer connection');
    if (previous !== undefined && previous.boot < boot) this.#events.onLinkLost(member);
    this.#events.onLinkUp(member, url, listNumber);
    const received = this.#received.get(member) ?? { bytes: 0, messages: 0 };
    this.#received.set(member, received);
    void channel.stopped.then(() => {
      received.bytes += channel.bytes.received;
      if (this.#incoming.get(member)?.channel !== channel) return;
      this.#incoming.delete(member);
      if (!this.#closed) this.#events.onLinkLost(member);
    });
    const { local } = this.#dialer;
    channel.consume((frame) => {
      // The local data format may have been raised beyond what the member supports.
      const formatMismatch = hello.newestFormat < local.dataFormat ? checkFormat(hello, local) : undefined;
      if (formatMismatch !== undefined) return this.#reject(channel, hello, formatMismatch);
      const error = this.#deliver(frame, member);
      if (error === undefined) received.messages++;
      else this.#reject(channel, hello, newRejection('badMessage', error));
    });
  }

  /** Delivers the message in a frame. Returns an error text if it is not a valid message from this member. */
  #deliver(frame: Frame, member: MemberId): string | undefined {
    if (frame.type !== 'message') return `unexpected ${frame.type} frame`;
    const decoded = decodePeerMessage(frame.body, frame.owned);
    if (!decoded.ok) return decoded.reason;
    if (decoded.message.from !== member) return 'a message in the name of another member';
    if (decoded.message.to !== this.#dialer.local.self) return 'a message for another member';
    this.#events.onMessage(decoded.message);
    return undefined;
  }

  async #receiveSnapshot(channel: Channel, { member, dataFormat }: Hello): Promise<void> {
    const rejection = await this.#snapshots.run(channel, { member, dataFormat });
    if (rejection !== undefined && !this.#closed) this.#notifyRejected(channel, member, rejection);
  }

  #reject(channel: Channel, hello: Hello | undefined, rejection: Rejection): void {
    const compatible = hello?.protocol === 1 ? forRelease01(rejection, hello.purpose === 'ask') : rejection;
    const proof = hello === undefined ? undefined : proveIdentity(hello, this.#dialer, rejection.reason);
    channel.write('refusal', (writer) => writeRejection(writer, { ...compatible, proof }));
    channel.finish(rejection.text, this.#dialer.timings.closeMs);
    this.#notifyRejected(channel, hello?.member, rejection);
  }

  #notifyRejected(channel: Channel, member: MemberId | undefined, rejection: Rejection): void {
    this.#events.onRejected(channel.address, member, rejection);
  }
}

/** Proves this member's secret to a dialer (S9). Returns undefined if either side has no secret. */
function proveIdentity(hello: Hello, { local, secrets }: Dialer, reason?: RejectionReason): string | undefined {
  const secret = secrets()?.known.get(local.self);
  return secret === undefined || hello.challenge === undefined ? undefined : computeProof(secret, hello, reason);
}

/**
 * Reads and verifies the dialer's secrets, and stores the new ones. It runs before the dialer's boot is recorded or a message is read (S9).
 */
async function authenticateDialer(
  channel: Channel,
  hello: Hello,
  { local, secrets }: Dialer,
  getRemoteHello: (member: MemberId) => Hello | undefined,
): Promise<Rejection | undefined> {
  const store = secrets();
  if (store === undefined) return undefined;
  const check = (presented?: ReturnType<typeof readSecrets>): Rejection | undefined =>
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
