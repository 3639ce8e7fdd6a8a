/**
 * The peer port: accepts connections of other members and reads them. Owns the acceptor's half of the handshake, the limits on strangers,
 * and one message connection per member. A newer one replaces the old, whose remaining bytes are never read. A message with a false sender
 * or receiver ends its connection. Invariants: S6.
 */
import { createServer, type ListenOptions, type Server } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { peerConnectionsMax, peerStrangersPerAddressMax } from '../base/limits.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import type { MemberId } from '../store/entry.ts';
import { hostOf, isPeerUrl } from './address.ts';
import { type AskAnswer, writeAskAnswer } from './ask.ts';
import { Channel } from './channel.ts';
import { decodePeerMessage } from './codec.ts';
import { type Dialer, noteStart } from './dial.ts';
import { type Entered, Entrance, type Schemes } from './entrance.ts';
import type { Frame } from './frame.ts';
import { checkDialer, checkFormat, hex, type PresentStart } from './handshake.ts';
import { hearMarks, proofFor } from './hear-marks.ts';
import { type Hello, readHello, writeHello } from './hello.ts';
import { report } from './look.ts';
import { forRelease01, type Refusal, refusal, writeRefusal } from './refusal.ts';
import type { SnapshotIntake } from './snapshot-stream.ts';

export interface AcceptorEvents {
  /** Hosts of a member's peer URLs; undefined for a member that our list lacks. */
  hostsOf(member: MemberId): readonly string[] | undefined;
  /** How the member answered when we dialed it, if we are connected. */
  answerOf(member: MemberId): Hello | undefined;
  /** Both as in `PeersOptions`. */
  membersForJoiner(): Promise<Uint8Array | undefined>;
  report(): Promise<Uint8Array>;
  onDiskDamage(member: MemberId): void;
  onMessage(message: PeerMessage): void;
  /** The member's message connection broke, or the member restarted. */
  onLinkLost(member: MemberId): void;
  /** A member's message connection is open. `url`: the peer URL it reports; may be empty. `listNumber`: of its member list. */
  onLinkUp(member: MemberId, url: string, listNumber: number): void;
  /** A connection was refused; `member` if it was named. */
  onRefused(address: string, member: MemberId | undefined, refusal: Refusal): void;
}

interface Incoming {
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
  readonly #own: Dialer;
  readonly #fresh: () => boolean;
  readonly #snapshots: SnapshotIntake;
  readonly #events: AcceptorEvents;
  readonly #servers: Server[] = [];
  /** All connections. Those in `#strangers` have not finished their handshake; oldest first. */
  readonly #entrance: Entrance;
  readonly #channels = new Set<Channel>();
  /** TLS sockets of channels. */
  readonly #secure = new WeakMap<Channel, TLSSocket>();
  readonly #strangers = new Set<Channel>();
  readonly #incoming = new Map<MemberId, Incoming>();
  readonly #received = new Map<MemberId, { bytes: number; messages: number }>();
  #closed = false;

  constructor(own: Dialer, fresh: () => boolean, snapshots: SnapshotIntake, events: AcceptorEvents) {
    this.#own = own;
    this.#fresh = fresh;
    this.#snapshots = snapshots;
    this.#events = events;
    this.#entrance = new Entrance(own.door, own.timings.handshakeMs, (entered) => this.#connected(entered));
  }

  /** Open connections. */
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

  #open(place: ListenOptions, schemes: Schemes): Promise<Server> {
    const server = createServer({ pauseOnConnect: true }, (socket) => this.#entrance.take(socket, schemes));
    return new Promise((resolve, reject) => {
      server.once('error', reject);
      server.listen(place, () => {
        server.removeListener('error', reject);
        // Later errors concern one connection (no free descriptor): the port stays open.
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

  /** The start of a connected member, if it has shown a sign of life within two pings. */
  present(member: MemberId): PresentStart | undefined {
    const incoming = this.#incoming.get(member);
    if (incoming === undefined || incoming.channel.silentMs > 2 * this.#own.timings.pingMs) return undefined;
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
    this.#entrance.close();
    for (const channel of this.#channels) channel.end('stopped');
    await Promise.all(closed);
  }

  #connected({ socket, secure }: Entered): void {
    if (this.#closed) return void socket.destroy();
    const channel = new Channel(socket);
    if (secure !== undefined) this.#secure.set(channel, secure);
    const neighbours = [...this.#strangers].filter(({ host }) => host === channel.host);
    if (neighbours.length >= peerStrangersPerAddressMax || this.#channels.size >= peerConnectionsMax) {
      const [oldest] = neighbours.length > 0 ? neighbours : this.#strangers;
      if (oldest === undefined) return void socket.destroy();
      oldest.end('made room for a newer connection');
      this.#channels.delete(oldest);
      this.#strangers.delete(oldest);
    }
    this.#channels.add(channel);
    this.#strangers.add(channel);
    void channel.ended.then(() => {
      this.#channels.delete(channel);
      this.#strangers.delete(channel);
    });
    const timer = setTimeout(() => channel.end('handshake timed out'), this.#own.timings.handshakeMs);
    void this.#welcome(channel).finally(() => clearTimeout(timer));
  }

  /** The handshake. All checks come before anything after the hello is read. */
  async #welcome(channel: Channel): Promise<void> {
    const frame = await channel.read();
    if (frame === undefined) {
      if (channel.bytes.received > 0) this.#tell(channel, undefined, refusal('notAPeer', channel.why ?? 'closed'));
      return;
    }
    const hello = frame.type === 'hello' ? readHello(frame.body) : refusal('notAPeer', 'no hello came first');
    if ('reason' in hello) return this.#refuse(channel, undefined, hello);
    if (hello.purpose === 'join') return this.#tellMembers(channel);
    const refused =
      checkDialer(hello, this.#own.checks) ?? this.#checkCertificate(channel, hello) ?? this.#checkAsk(hello);
    if (refused !== undefined) return this.#refuse(channel, hello, refused);
    // Who has marks shows them when it knows that we are no stranger; the others wait for our answer.
    const isMarked = hello.purpose === 'ask' || proofFor(hello, this.#own) !== undefined;
    if (isMarked) this.#greet(channel, hello);
    if (hello.purpose === 'ask') return this.#answer(channel, hello.member);
    const unknown =
      (await hearMarks(channel, hello, this.#own, this.#events.answerOf)) ?? (await this.#noteBoot(hello));
    if (unknown !== undefined) return this.#refuse(channel, hello, unknown);
    if (channel.why !== undefined || this.#closed) return channel.end('stopped');
    if (!isMarked) this.#greet(channel, hello);
    this.#strangers.delete(channel);
    channel.open(this.#own.timings);
    await this.#serve(channel, hello);
  }

  /** Handles an authenticated connection. */
  async #serve(channel: Channel, hello: Hello): Promise<void> {
    if (hello.purpose === 'messages') return this.#carry(channel, hello);
    if (hello.purpose === 'look') return report(channel, this.#events.report(), this.#own);
    if (hello.purpose === 'snapshot') return void this.#receiveSnapshot(channel, hello);
    this.#events.onDiskDamage(hello.member);
    channel.finish('received', this.#own.timings.closeMs);
  }

  #greet(channel: Channel, hello: Hello): void {
    const { clusterId, self, boot, token, earlierTokens, facts } = this.#own.checks;
    const { protocol, purpose, member } = hello;
    const ids = { clusterId, member: self, target: member, boot, token, earlierTokens };
    const offers = { reports: true, takesPacks: true, scrubs: true, reportsHealth: true };
    const answer: Hello = { protocol, ...ids, purpose, ...facts, proof: proofFor(hello, this.#own), ...offers };
    channel.write('hello', (writer) => writeHello(writer, answer));
  }

  /** A certificate of our CA is not enough: clients may have such ones too. It must name a host of the member's own peer URLs. */
  #checkCertificate(channel: Channel, { member, url }: Hello): Refusal | undefined {
    const secure = this.#secure.get(channel);
    if (secure === undefined) return undefined;
    // A member list newer than ours may have members that we do not know yet.
    const hosts = this.#events.hostsOf(member) ?? (isPeerUrl(url) ? [hostOf(url) ?? ''] : []);
    if (this.#own.door?.identifiesMember(secure, hosts) === true) return undefined;
    const why = `the certificate of member ${hex(member)} names none of its hosts (${hosts.join(', ')})`;
    return refusal('certificate', `${why}; give it one that does, or --peer-skip-client-san-verification`);
  }

  /** Until our data are loaded no member is known. An answer would then admit a member that lost its data (S6). */
  #checkAsk(hello: Hello): Refusal | undefined {
    const { boot, self } = this.#own.checks;
    if (hello.purpose !== 'ask' || boot > 0 || this.#fresh()) return undefined;
    return refusal('notReady', `member ${hex(self)} has not read its data yet`);
  }

  /** Saves the member's boot before any message is read, then checks again: a newer one may have come. */
  async #noteBoot(hello: Hello): Promise<Refusal | undefined> {
    if (hello.purpose === 'ask') return undefined;
    return (await noteStart(this.#own, hello)) ?? checkDialer(hello, this.#own.checks);
  }

  #answer(channel: Channel, asker: MemberId): void {
    const answer: AskAnswer = { knownBoot: this.#own.checks.seen(asker), fresh: this.#fresh() };
    channel.write('askAnswer', (writer) => writeAskAnswer(writer, answer));
    channel.finish('answered', this.#own.timings.closeMs);
  }

  /** Answers a member that wants to join (`join.ts`). */
  async #tellMembers(channel: Channel): Promise<void> {
    const members = await this.#events.membersForJoiner();
    if (members === undefined) {
      channel.write('refusal', (writer) => writeRefusal(writer, refusal('notReady', 'no quorum answers, or none yet')));
    } else {
      channel.write('joinAnswer', (writer) => {
        writer.u64(this.#own.checks.clusterId);
        writer.bytes(members);
      });
    }
    channel.finish('answered', this.#own.timings.closeMs);
  }

  #carry(channel: Channel, hello: Hello): void {
    const { member, boot, token, url, listNumber } = hello;
    const before = this.#incoming.get(member);
    this.#incoming.set(member, { boot, token, channel });
    before?.channel.end('replaced by a newer connection');
    if (before !== undefined && before.boot < boot) this.#events.onLinkLost(member);
    this.#events.onLinkUp(member, url, listNumber);
    const received = this.#received.get(member) ?? { bytes: 0, messages: 0 };
    this.#received.set(member, received);
    void channel.stopped.then(() => {
      received.bytes += channel.bytes.received;
      if (this.#incoming.get(member)?.channel !== channel) return;
      this.#incoming.delete(member);
      if (!this.#closed) this.#events.onLinkLost(member);
    });
    const { checks } = this.#own;
    channel.consume((frame) => {
      // The member may not read our newer data format.
      const unread = hello.newestFormat < checks.dataFormat ? checkFormat(hello, checks) : undefined;
      if (unread !== undefined) return this.#refuse(channel, hello, unread);
      const bad = this.#take(frame, member);
      if (bad === undefined) received.messages++;
      else this.#refuse(channel, hello, refusal('badMessage', bad));
    });
  }

  /** Undefined if the frame contained a valid message from this member; else the reason. */
  #take(frame: Frame, member: MemberId): string | undefined {
    if (frame.type !== 'message') return `unexpected ${frame.type} frame`;
    const decoded = decodePeerMessage(frame.body, frame.owned);
    if (!decoded.ok) return decoded.why;
    if (decoded.message.from !== member) return 'a message in the name of another member';
    if (decoded.message.to !== this.#own.checks.self) return 'a message for another member';
    this.#events.onMessage(decoded.message);
    return undefined;
  }

  async #receiveSnapshot(channel: Channel, { member, dataFormat }: Hello): Promise<void> {
    const refused = await this.#snapshots.run(channel, { member, dataFormat });
    if (refused !== undefined && !this.#closed) this.#tell(channel, member, refused);
  }

  #refuse(channel: Channel, hello: Hello | undefined, refused: Refusal): void {
    const told = hello?.protocol === 1 ? forRelease01(refused, hello.purpose === 'ask') : refused;
    const proof = hello === undefined ? undefined : proofFor(hello, this.#own, refused.reason);
    channel.write('refusal', (writer) => writeRefusal(writer, { ...told, proof }));
    channel.finish(refused.text, this.#own.timings.closeMs);
    this.#tell(channel, hello?.member, refused);
  }

  #tell(channel: Channel, member: MemberId | undefined, refused: Refusal): void {
    this.#events.onRefused(channel.address, member, refused);
  }
}
