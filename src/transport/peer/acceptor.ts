/**
 * Accepts connections on the peer port. Anything can connect there, so a dialer earns trust in three stages:
 *
 *     stage          the dialer                                          it may then
 *     identified     names this cluster, and itself as a member          ask whether we have seen it (a *boot query*)
 *     authenticated  presents its member's secret                        fetch our status, or report disk damage
 *     confirmed      is the process that we reach at the member's URL    send Raft's messages and snapshots
 *
 * Each data directory has its own secret, which the other members learn on first contact (`handshake/secrets.ts`). A
 * *cluster file*, if used, has the cluster's addresses and credentials.
 *
 * The last stage keeps out *clones*: processes that run on a copy of a member's directory. A clone has the same secret,
 * but lacks what the original has acknowledged since the copy (docs/decisions/0069-clones.md). If the original is
 * connected, `#rejectSecondProcess` rejects the clone. Otherwise the clone waits for a confirmation, and meanwhile has
 * no effect on Raft, and its boot is not recorded.
 *
 * The dialer's first frame, its *hello*, states the connection's purpose (see `handshake/hello.ts`). Most purposes are
 * one request and one response. For Raft's messages, each member has one lasting connection. A new one replaces the
 * old, whose remaining bytes are discarded.
 * Invariants: S6 (wrong data directories are rejected), S9 (unauthenticated peers cause no damage).
 */

import { once } from 'node:events';
import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { assert } from '../../base/assert.ts';
import { peerConnectionsMax, unauthenticatedPeersPerAddressMax } from '../../base/limits.ts';
import type { Inquiry, Report } from '../../core/node/enrollment/inquiry.ts';
import type { PeerMessage } from '../../core/node/peer-message.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import { isPeerUrl, peerUrlHost } from './address.ts';
import { writeBootQueryResponse } from './boot-query.ts';
import { Channel } from './channel.ts';
import { createHello, type PeerContext, recordBoot } from './dial.ts';
import { Duplicates } from './handshake/duplicates.ts';
import { type Hello, readHello, writeHello } from './handshake/hello.ts';
import { newRejection, type Rejection, type RejectionReason, writeRejection } from './handshake/rejection.ts';
import { checkSecrets, computeProof, readSecrets, selectNewSecrets } from './handshake/secrets.ts';
import { type Schemes, TlsNegotiator } from './handshake/tls-negotiator.ts';
import { type ConnectedBoot, checkDialer, checkFormat, hex, isSameBoot } from './handshake/validate.ts';
import { readInquiry, writeReport } from './inquiry.ts';
import { noQuorumText } from './join.ts';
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
  /** Answers a newcomer's question (`inquiry.ts`), or resolves with undefined. It is set only with a cluster file. */
  readonly answerInquiry?: ((inquiry: Inquiry) => Promise<Report | undefined>) | undefined;
  /** Called on a newcomer when a member dials it over TLS, with the URL that the member advertises. */
  readonly onDialed?: ((url: string) => void) | undefined;
  /** Encodes this member's status for another member that requests it; at most a few KiB. */
  readonly report?: () => Promise<Uint8Array>;
  /** Whether this member has never started, so that it can answer boot queries before it has read its directory. */
  readonly isNew: boolean;
  readonly snapshots: SnapshotReceiver;
  readonly events: MessageEvents;
}

/** Provided by `Peers`, which has the member list and the outgoing connections. */
export interface AcceptorEvents {
  /** The hosts of a member's peer URLs, or undefined if it is not in the local member list. */
  getHosts(member: MemberId): readonly string[] | undefined;
  /** The member reports corrupt files on its disk. */
  onDiskDamage(member: MemberId): void;
  /** A confirmed boot has opened its message connection. */
  onLinkUp(hello: Hello): void;
  /** A boot has connected, and must be dialed to be confirmed. */
  onUnconfirmed(hello: Hello): void;
  /** Called repeatedly while that does not succeed, with one line for the operator. */
  onStillUnconfirmed(address: string, member: MemberId, text: string): void;
  /** A handshake has failed, perhaps because this member was removed or replaced. `Peers` may dial back to ask. */
  onHandshakeFailed(hello: Hello): void;
  /** A connection was rejected. `member` is undefined if the dialer did not identify itself. */
  onRejected(address: string, member: MemberId | undefined, rejection: Rejection): void;
}

interface IncomingConnection extends Pick<Hello, 'boot' | 'token'> {
  readonly channel: Channel;
}

/**
 * A second process counts as a clone once it has run beside the original for this many ping intervals. A shorter
 * overlap may be a restart on the same directory, where the older process exits when it notices the takeover
 * (`storage/datadir/ownership.ts`).
 */
const duplicatePings = 3;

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
  /** Connections that are not authenticated or, for Raft's traffic, not confirmed. New ones may evict them. */
  readonly #evictable = new Set<Channel>();
  /** Connections that wait for their boot to be confirmed. */
  readonly #unconfirmed = new Map<Channel, { readonly hello: Hello; readonly resume: () => void }>();
  readonly #incoming = new Map<MemberId, IncomingConnection>();
  /** The other processes that claimed to be a member during its latest connected boot. Kept after it disconnects. */
  readonly #duplicates = new Map<MemberId, Duplicates>();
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

  /**
   * The URLs that a member's unconfirmed boots advertise, at which `dial` looks for a member that has moved. A process
   * that has run at the same time as the connected boot (`overlapMs`) is a clone, so its URL is left out.
   */
  claimedUrls(member: MemberId): readonly string[] {
    const duplicates = this.#duplicates.get(member);
    const hellos = [...this.#unconfirmed.values()].map(({ hello }) => hello).filter((hello) => hello.member === member);
    return hellos.filter((hello) => (duplicates?.overlapMs(hello) ?? 0) === 0).map(({ url }) => url);
  }

  /** Call this when an outgoing connection has opened, which may confirm a boot. */
  resumeConfirmed(): void {
    for (const { hello, resume } of this.#unconfirmed.values()) if (this.#isConfirmed(hello)) resume();
  }

  /** Closes the connections of a removed member, and forgets its counters. */
  drop(member: MemberId): void {
    this.#incoming.get(member)?.channel.destroy('no longer a member');
    this.#earlierBytes.delete(member);
    this.#duplicates.delete(member);
  }

  /** Closes all connections at once. */
  async close(): Promise<void> {
    this.#closed = true;
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    this.#tlsNegotiator.close();
    for (const channel of this.#channels) channel.destroy('stopped');
    await Promise.all(closed);
  }

  /**
   * Connections that never authenticate could use up the limit, and lock the members out. So at the limit, a new one
   * evicts the oldest in `#evictable`, if possible from its own host.
   */
  #onConnection(socket: Socket): void {
    if (this.#closed) return void socket.destroy();
    const channel = new Channel(socket);
    const sameHost = [...this.#evictable].filter(({ host }) => host === channel.host);
    if (sameHost.length >= unauthenticatedPeersPerAddressMax || this.#channels.size >= peerConnectionsMax) {
      const [oldest] = sameHost.length > 0 ? sameHost : this.#evictable;
      if (oldest === undefined) return void socket.destroy();
      oldest.destroy('evicted by a newer connection');
      this.#channels.delete(oldest);
      this.#evictable.delete(oldest);
    }
    this.#channels.add(channel);
    this.#evictable.add(channel);
    void channel.closed.then(() => {
      this.#channels.delete(channel);
      this.#evictable.delete(channel);
    });
    const timer = setTimeout(() => channel.destroy('handshake timed out'), this.#context.timings.handshakeMs);
    void this.#handshake(channel, socket).finally(() => clearTimeout(timer));
  }

  // ── the handshake ──

  async #handshake(channel: Channel, socket: Socket): Promise<void> {
    // 1. Read the hello, and nothing after it. A process that is not a member yet has no identity to check.
    const hello = this.#takeHello(channel, await channel.read());
    if (hello === undefined) return;
    if (hello.purpose === 'join') return this.#serveJoin(channel);
    if (hello.purpose === 'inquiry') return this.#serveInquiry(channel, socket);

    // 2. Identify it.
    const rejection = this.#identify(socket, hello);
    const isSecondProcess = rejection?.reason === 'busy';
    if (isSecondProcess) return this.#rejectSecondProcess(channel, hello, rejection);
    if (rejection !== undefined) return this.#reject(channel, hello, rejection);

    // 3. Prove this member's secret, without which the dialer does not reveal its own. The dialer needs this response
    // to confirm our boot. If it were sent only to confirmed boots, two new boots would wait for each other forever.
    this.#sendHello(channel, hello);
    // A boot query (`ask`) changes nothing, and usually comes from a member without data, which has no secret yet.
    if (hello.purpose === 'ask') return this.#serveBootQuery(channel, hello.member);

    // 4. Authenticate it. If it has rejected our hello instead, it closes the connection without a reason. This member
    // can then learn the reason, such as its own removal, only by dialing back.
    const authFailure = await authenticateDialer(channel, hello.member, this.#context);
    if (channel.closeReason !== undefined && isPeerUrl(hello.url)) this.#events.onHandshakeFailed(hello);
    if (authFailure !== undefined) return this.#reject(channel, hello, authFailure);
    if (channel.closeReason !== undefined || this.#closed) return channel.destroy('stopped');
    channel.establish(this.#context.timings);

    // 5. Serve it. Raft traffic first needs a confirmed boot, and outlasts the handshake, so it is not awaited.
    if (hello.purpose === 'messages' || hello.purpose === 'snapshot') return void this.#serveRaft(channel, hello);
    this.#evictable.delete(channel);
    // Two purposes remain: a request for this member's status (`look`), and a report of corrupt files (`damage`).
    return hello.purpose === 'look' ? this.#serveStatus(channel) : this.#serveDamageReport(channel, hello);
  }

  /**
   * Checks who the dialer says it is. A dialer over TLS has a certificate of this cluster, so its URL is worth dialing
   * even if its hello is rejected.
   */
  #identify(socket: Socket, hello: Hello): Rejection | undefined {
    const mayDialBack = socket instanceof TLSSocket && isPeerUrl(hello.url);
    // If this process is a newcomer, it may find its cluster at that URL.
    if (mayDialBack) this.#options.onDialed?.(hello.url);
    const rejection =
      checkDialer(hello, this.#context.local) ?? this.#checkCertificate(socket, hello) ?? this.#checkBootQuery(hello);
    // The dialer expects another member at our address, so this member may have been replaced, and can ask it.
    if (rejection?.reason === 'wrongTarget' && mayDialBack) this.#events.onHandshakeFailed(hello);
    return rejection;
  }

  /** Returns the hello in a connection's first frame. If there is none, it reports the connection as rejected. */
  #takeHello(channel: Channel, frame: Frame | undefined): Hello | undefined {
    if (frame === undefined) {
      // A port check connects and closes without a byte, and is not worth a line in the log.
      if (channel.receivedBytes === 0) return undefined;
      this.#events.onRejected(channel.address, undefined, newRejection('notAPeer', channel.closeReason ?? 'closed'));
      return undefined;
    }
    const hello = frame.type === 'hello' ? readHello(frame.body) : newRejection('notAPeer', 'no hello came first');
    if (!('reason' in hello)) return hello;
    this.#reject(channel, undefined, hello);
    return undefined;
  }

  /**
   * Rejects a process that claims to be a member which is still connected. It may be that member after a restart, whose
   * old connection has yet to time out, so it is only told to try again (`busy`). But if the old connection keeps
   * answering pings, the two run side by side, and this one is a clone. It would take the member's place at the next
   * restart, with outdated data, so it is then rejected for good (S6).
   *
   * For example, a process first connects at 10 s, and the original still answers a ping that was sent at 14 s. At that
   * process's next attempt, `Duplicates.overlapMs` is 4 s.
   */
  #rejectSecondProcess(channel: Channel, hello: Hello, busy: Rejection): void {
    const { member } = hello;
    const original = this.#incoming.get(member);
    const duplicates = this.#duplicates.get(member);
    let rejection = busy;
    // Processes are told apart by their random boot token, which is 0 if none was sent.
    if (original !== undefined && duplicates !== undefined && hello.token !== 0n) {
      // Only a pong proves that the original still runs. It may stop before the next regular ping, so send one now.
      const isFirstAttempt = duplicates.add(hello);
      if (isFirstAttempt) original.channel.ping();
      if (duplicates.overlapMs(hello) >= duplicatePings * this.#context.timings.pingMs) {
        const cause = `member ${hex(member)} runs at ${original.channel.host}, and a second process has a copy of its data directory`;
        rejection = newRejection('staleBoot', `${cause}; delete the copy`);
      }
    }
    this.#reject(channel, hello, rejection);
  }

  #sendHello(channel: Channel, hello: Hello): void {
    const proof = proveIdentity(hello, this.#context);
    const response = {
      ...createHello(this.#context.local, hello.member, hello.purpose),
      proof,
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
   * A boot query asks whether we have seen the dialer before. Until the local data is loaded we would always say no,
   * and a member that has lost its data would then start as if it were new (S6).
   */
  #checkBootQuery(hello: Hello): Rejection | undefined {
    const { boot, self } = this.#context.local;
    if (hello.purpose !== 'ask' || boot > 0 || this.#options.isNew) return undefined;
    return newRejection('notReady', `member ${hex(self)} has not read its data yet`);
  }

  // ── confirming a boot ──

  /** Reads messages or a snapshot, once the dialer's boot is confirmed and on disk. */
  async #serveRaft(channel: Channel, hello: Hello): Promise<void> {
    if (!this.#isConfirmed(hello)) await this.#waitForConfirmation(channel, hello);
    if (channel.closeReason !== undefined) return;
    const rejection = await this.#recordBoot(hello);
    if (rejection !== undefined) return this.#reject(channel, hello, rejection);
    if (channel.closeReason !== undefined) return;
    this.#evictable.delete(channel);
    if (hello.purpose === 'messages') this.#receiveMessages(channel, hello);
    else await this.#receiveSnapshot(channel, hello);
  }

  /** A new boot is recorded only when this member reaches it by dialing, so a recorded boot is a confirmed one. */
  #isConfirmed({ member, boot, token }: Hello): boolean {
    return this.#context.local.compareBoot(member, boot, token) === 'same';
  }

  /**
   * Makes this member dial back, and resolves when that confirms the boot or the connection has ended.
   * That usually takes one handshake, during which the dialer's data stays in the socket, so that nothing is lost. If
   * it takes longer than a ping interval, messages are dropped until the confirmation, and a snapshot is rejected.
   */
  async #waitForConfirmation(channel: Channel, hello: Hello): Promise<void> {
    const { pingMs, connectMs } = this.#context.timings;
    const cause = `start ${hello.boot} of member ${hex(hello.member)} has connected, but was not reached at its peer URL`;
    const remedy = 'if it is a clone, stop it; otherwise check firewalls and routes, or run `leasectl member update`';
    const text = `${cause}, and is ignored; ${remedy}`;
    const warning = setInterval(() => this.#events.onStillUnconfirmed(channel.address, hello.member, text), connectMs);
    const timer = setTimeout(() => {
      if (hello.purpose === 'messages') this.#receiveHealthReports(channel, hello);
      else this.#reject(channel, hello, newRejection('busy', text));
    }, pingMs);
    await new Promise<void>((resume) => {
      this.#unconfirmed.set(channel, { hello, resume });
      void channel.stopped.then(resume);
      this.#events.onUnconfirmed(hello);
    });
    this.#unconfirmed.delete(channel);
    clearTimeout(timer);
    clearInterval(warning);
  }

  /**
   * Drops the messages of an unconfirmed boot. It may be the real member behind a link that works in one direction
   * only, which the node can diagnose only from its health reports. So these pass, but only with the fields about
   * the links. The others describe the sender's data, disk and clock, and a clone's would be taken for the member's.
   * The connection ends once another process turns out to be the member, and the next handshake says why.
   */
  #receiveHealthReports(channel: Channel, hello: Hello): void {
    const { local } = this.#context;
    channel.consume((frame) => {
      if (checkDialer(hello, local) !== undefined) return channel.destroy('no longer accepted');
      const message = readMessage(frame, hello.member, local.self);
      if (typeof message === 'string') return this.#reject(channel, hello, newRejection('badMessage', message));
      if (message.type !== 'health') return;
      const { appliedTerm, space, wallMs, ...linkReport } = message;
      this.#options.events.onMessage(linkReport);
    });
  }

  /**
   * Dialing has recorded the boot in memory, but its write may be pending or have failed. So this waits until it is on
   * disk, and then validates again, because a newer boot may have connected meanwhile.
   */
  async #recordBoot(hello: Hello): Promise<Rejection | undefined> {
    return (await recordBoot(this.#context, hello)) ?? checkDialer(hello, this.#context.local);
  }

  // ── Raft's messages and snapshots ──

  #receiveMessages(channel: Channel, hello: Hello): void {
    this.#replaceIncoming(channel, hello);
    const { local } = this.#context;
    channel.consume((frame) => {
      // The local data format may have been raised beyond what the member supports.
      const formatMismatch = checkFormat(hello, local);
      if (formatMismatch !== undefined) return this.#reject(channel, hello, formatMismatch);
      const message = readMessage(frame, hello.member, local.self);
      if (typeof message === 'string') this.#reject(channel, hello, newRejection('badMessage', message));
      else this.#options.events.onMessage(message);
    });
  }

  /** Makes this the member's message connection until it ends, and reports both events. */
  #replaceIncoming(channel: Channel, hello: Hello): void {
    const { member, boot, token } = hello;
    const previous = this.#incoming.get(member);
    this.#incoming.set(member, { boot, token, channel });
    const known = this.#duplicates.get(member);
    const duplicates = known !== undefined && isSameBoot(known.original, hello) ? known : new Duplicates(hello);
    this.#duplicates.set(member, duplicates);
    // A pong proves that this boot still ran when the ping was sent. `#rejectSecondProcess` detects clones by that.
    channel.onRoundTrip = (ms) => {
      duplicates.aliveAtMs = performance.now() - ms;
    };
    previous?.channel.destroy('replaced by a newer connection');
    if (previous !== undefined && previous.boot < boot) this.#options.events.onLinkLost(member);
    this.#events.onLinkUp(hello);
    // When the cluster's CA is replaced, this connection is soon closed, so the dialer is asked to move to a new one. A
    // member of 0.6 does not know `redial` and would close at once, so that a leader would lose all its links together.
    if (!hello.release.startsWith('0.6.')) void channel.distrusted.then(() => channel.write('redial', () => {}));
    void channel.stopped.then(() => {
      if (this.#context.local.isMember(member)) {
        this.#earlierBytes.set(member, (this.#earlierBytes.get(member) ?? 0) + channel.receivedBytes);
      }
      if (this.#incoming.get(member)?.channel !== channel) return;
      this.#incoming.delete(member);
      if (!this.#closed) this.#options.events.onLinkLost(member);
    });
  }

  async #receiveSnapshot(channel: Channel, { member }: Hello): Promise<void> {
    const rejection = await this.#snapshots.run(channel, member);
    if (rejection === undefined) return this.#respond(channel, 'snapshotTaken', () => {});
    if (channel.closeReason === undefined) this.#sendRejection(channel, rejection);
    if (!this.#closed) this.#events.onRejected(channel.address, member, rejection);
  }

  // ── connections with one request and one response ──

  #serveBootQuery(channel: Channel, member: MemberId): void {
    const response = { knownBoot: this.#context.local.highestBoot(member) };
    this.#respond(channel, 'askAnswer', (writer) => writeBootQueryResponse(writer, response));
  }

  async #serveStatus(channel: Channel): Promise<void> {
    const status = (await this.#options.report?.()) ?? new Uint8Array();
    this.#respond(channel, 'report', (writer) => writer.raw(status));
  }

  #serveDamageReport(channel: Channel, { member }: Hello): void {
    this.#events.onDiskDamage(member);
    channel.close('received', this.#context.timings.closeMs);
  }

  /** Sends the cluster id and member list to a newly added member (`join.ts`). */
  async #serveJoin(channel: Channel): Promise<void> {
    const members = await this.#options.membersForJoiner?.();
    if (members === undefined) {
      return this.#sendRejection(channel, newRejection('notReady', noQuorumText));
    }
    this.#respond(channel, 'joinAnswer', (writer) => {
      writer.u64(this.#context.local.clusterId);
      writer.bytes(members);
    });
  }

  /**
   * Answers a newcomer (`inquiry.ts`). Only its TLS certificate shows that it has the cluster file. While a cluster is
   * being converted to such a file, the port also accepts plain connections, which must get no answer.
   */
  async #serveInquiry(channel: Channel, socket: Socket): Promise<void> {
    const { answerInquiry } = this.#options;
    if (answerInquiry === undefined || !(socket instanceof TLSSocket)) {
      return this.#sendRejection(channel, newRejection('notReady', 'it runs without --cluster-file, or without TLS'));
    }
    const frame = await channel.read();
    const inquiry = frame?.type === 'inquiry' ? readInquiry(frame.body) : undefined;
    if (inquiry === undefined) return this.#sendRejection(channel, newRejection('malformed', 'malformed inquiry'));
    const report = await answerInquiry(inquiry);
    if (report === undefined) channel.destroy('no report');
    else this.#respond(channel, 'inquiryReport', (writer) => writeReport(writer, report));
  }

  #reject(channel: Channel, hello: Hello | undefined, rejection: Rejection): void {
    const proof = hello === undefined ? undefined : proveIdentity(hello, this.#context, rejection.reason);
    this.#sendRejection(channel, { ...rejection, proof });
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

/** Returns the message in a frame, or an error text if it is not a valid message between these members. */
function readMessage(frame: Frame, from: MemberId, to: MemberId): PeerMessage | string {
  if (frame.type !== 'message') return `unexpected ${frame.type} frame`;
  const decoded = decodePeerMessage(frame.body, frame.owned);
  if (!decoded.ok) return decoded.reason;
  if (decoded.message.from !== from) return 'a message in the name of another member';
  if (decoded.message.to !== to) return 'a message for another member';
  return decoded.message;
}

/** Proves this member's secret to a dialer (S9). Returns undefined for a boot query, and before the start. */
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
  member: MemberId,
  { local, secrets }: PeerContext,
): Promise<Rejection | undefined> {
  const store = secrets();
  assert(store !== undefined, 'S9: a member that has started must have a secret');
  const frame = await channel.read();
  const presented = frame?.type === 'marks' ? readSecrets(new ByteReader(frame.body)) : undefined;
  if (presented === undefined) return newRejection('malformed', channel.closeReason ?? 'no marks came');
  const rejection = checkSecrets(member, presented, store, local);
  if (rejection !== undefined) return rejection;
  try {
    await store.learn(selectNewSecrets(presented, member, store, local));
  } catch (error) {
    return newRejection('busy', error instanceof Error ? error.message : String(error));
  }
  // Another connection may have stored a different secret meanwhile.
  return checkSecrets(member, presented, store, local);
}
