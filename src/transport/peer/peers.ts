/**
 * The peer transport, the counterpart of etcd's rafthttp. It has the `PeerList`, an outgoing `Link` to each peer, the
 * `Acceptor` for incoming connections, and snapshot streams. Call `listen`, then `decideFirstStart` if the data
 * directory is empty, then `start`, and finally `close`.
 * Invariants: S6 (wrong data directories are rejected).
 *
 * Members remember each other's boots. One that returns with an emptied directory, or an old copy of it, could
 * contradict its earlier votes. So its peers reject its handshake, and it must exit, as a removed member must. Until
 * `start`, this member has no boot, and exchanges only boot queries (`boot-query.ts`).
 */

import { setMaxListeners } from 'node:events';
import { assert } from '../../base/assert.ts';
import { baseDataFormat } from '../../base/data-format.ts';
import type { Answer, Inquiry } from '../../core/node/enrollment/inquiry.ts';
import type { PeerMessage } from '../../core/node/peer-message.ts';
import type { PeersPort } from '../../core/node/ports.ts';
import type { MemberDescriptor } from '../../core/raft/confchange/membership.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { SnapshotHeader } from '../../core/raft/message.ts';
import type { RecordOrPack } from '../../core/store/backend.ts';
import type { TlsAcceptor } from '../tls/acceptor.ts';
import { Acceptor, type AcceptorOptions, type AcceptorOwner } from './acceptor.ts';
import type { PeerAddress } from './address.ts';
import { queryUntilDecided, type StartDecision } from './boot-query.ts';
import { type DialRejection, dial, type KnownBoots, type PeerContext, trustsUnprovenRejection } from './dial.ts';
import { type DnsLookup, PeerEndpoints, type Resolver, systemLookup } from './endpoints.ts';
import { bootQuery, type Hello, localPeerInfo } from './handshake/hello.ts';
import type { RejectionEvent } from './handshake/rejection.ts';
import type { PeerSecrets } from './handshake/secrets.ts';
import type { Schemes } from './handshake/tls-negotiator.ts';
import { type HandshakeContext, hex, isFinalReason } from './handshake/validate.ts';
import { inquire } from './inquiry.ts';
import { Link, type LinkCounters } from './link.ts';
import { LogThrottle } from './log-throttle.ts';
import { PeerList } from './peer-list.ts';
import type { IncomingCounters, MessageEvents } from './raft-receiver.ts';
import { type SnapshotSendResult, sendSnapshot } from './snapshot-stream.ts';
import { fetchPeerStatus } from './status.ts';
import { defaultTimings, type PeerTimings } from './timings.ts';

export interface PeerEvents extends MessageEvents {
  /** Called at most once a minute for the same peer or address and reason. */
  onRejected(rejected: RejectionEvent): void;
  /** A DNS lookup failed or was slow. Called at most once a minute per host. */
  onDnsWarning?(member: MemberId, text: string): void;
  /** A process has connected from `address`, but dialing does not reach it. Called at most once a minute per member. */
  onUnconfirmedBoot?(address: string, member: MemberId, text: string): void;
}

export interface PeersOptions extends AcceptorOptions {
  readonly clusterId: bigint;
  readonly member: MemberId;
  /** All other members. */
  readonly peers: readonly PeerAddress[];
  /** Version of the newest member list known to be committed; 1 by default. */
  readonly membershipVersion?: () => number;
  /** Maps a new member list to the addresses to dial. */
  readonly getAddresses: (members: readonly MemberDescriptor[], membershipVersion: number) => readonly PeerAddress[];
  readonly formerClusters?: HandshakeContext['formerClusters'];
  readonly knownBoots: KnownBoots;
  /** The secrets with which members authenticate each other. They must be available from `start` on. */
  readonly secrets: () => PeerSecrets | undefined;
  /** This member's current peer URL. Others try it if they cannot reach the URL in their lists. */
  readonly url?: string;
  /** The data format of this member's directory; `baseDataFormat` by default. Peers must be able to read it. */
  readonly dataFormat?: () => number;
  readonly events: PeerEvents;
  readonly timings?: PeerTimings;
  /** How long a member must be connected to count towards the quorum in a removal (`isSteady`); 0 by default. */
  readonly steadyMs?: number;
  /** For `https://` in peer URLs. */
  readonly tls?: TlsAcceptor | undefined;
  /** Replaces the system's DNS resolver. */
  readonly lookup?: DnsLookup;
}

/** Totals for metrics, since the process started. */
export interface PeerCounters {
  readonly member: MemberId;
  readonly outgoing: LinkCounters;
  readonly incoming: IncomingCounters;
}

export class Peers implements PeersPort {
  /** Called when another member reports corrupt files on its disk. */
  onDiskDamage: (member: MemberId) => void = () => undefined;
  /** For metrics: called with each ping's round trip. */
  onRoundTrip: ((member: MemberId, ms: number) => void) | undefined;
  /** For metrics: called when a member has left the list of peers. No round trip of that member follows. */
  onPeerRemoved: ((member: MemberId) => void) | undefined;
  readonly #options: PeersOptions;
  readonly #context: PeerContext;
  readonly #acceptor: Acceptor;
  readonly #links = new Map<MemberId, Link>();
  /** The members to which `#onHandshakeFailed` has a boot query in flight. */
  readonly #queriedMembers = new Set<MemberId>();
  readonly #stop = new AbortController();
  readonly #logThrottle: LogThrottle;
  readonly #resolver: Resolver;
  /** From `start` on, each has a link. */
  readonly #peers: PeerList;

  constructor(options: PeersOptions) {
    this.#options = options;
    const { knownBoots, events } = options;
    const timings = options.timings ?? defaultTimings;
    this.#logThrottle = new LogThrottle(timings.logIntervalMs);
    this.#resolver = {
      lookup: options.lookup ?? systemLookup,
      slowMs: timings.connectMs,
      onWarning: (peer, host, text) => {
        if (this.#logThrottle.tryAcquire(`look-up ${host}`)) events.onDnsWarning?.(peer, text);
      },
    };
    this.#peers = new PeerList(this.#resolver);
    this.#context = {
      local: this.#createHandshakeContext(),
      knownBoots,
      secrets: options.secrets,
      claimedUrls: (peer) => this.#acceptor.raft.claimedUrls(peer),
      timings,
      tls: options.tls,
    };
    this.#acceptor = new Acceptor(this.#context, options, this.#createAcceptorOwner());
    this.setPeers(options.peers);
  }

  /** Its functions are first called in a handshake, when `#acceptor` exists. */
  #createHandshakeContext(): HandshakeContext {
    const options = this.#options;
    const { clusterId, member, knownBoots } = options;
    return {
      clusterId,
      // `answerInquiry` is given if, and only if, this member runs with a cluster file.
      hasClusterFile: options.answerInquiry !== undefined,
      self: member,
      // In a handshake, boot 0 means that a member has not started. `start` replaces these three.
      boot: 0,
      token: 0n,
      earlierTokens: undefined,
      get dataFormat() {
        return options.dataFormat?.() ?? baseDataFormat;
      },
      get info() {
        return localPeerInfo(options.url, options.membershipVersion?.());
      },
      isMember: (peer) => this.#peers.endpoints.has(peer),
      formerClusters: options.formerClusters,
      highestBoot: (peer) => knownBoots.highestBoot(peer),
      compareBoot: (peer, boot, token) => knownBoots.check(peer, boot, token),
      connectedBoot: (peer) => this.#acceptor.raft.connectedBoot(peer),
      reachedUrl: (peer) => this.#peers.endpoints.get(peer)?.reachedUrl,
    };
  }

  #createAcceptorOwner(): AcceptorOwner {
    const { events } = this.#options;
    return {
      onDiskDamage: (from) => this.onDiskDamage(from),
      getHosts: (peer) => this.#peers.endpoints.get(peer)?.hosts,
      onLinkUp: (hello) => {
        this.#dialLinkNow(hello);
        this.#peers.endpoints.get(hello.member)?.setAdvertisedUrl(hello.url);
      },
      onUnconfirmed: (hello) => this.#dialLinkNow(hello),
      onStillUnconfirmed: (address, peer, text) => {
        if (this.#logThrottle.tryAcquire(`unconfirmed ${hex(peer)}`)) events.onUnconfirmedBoot?.(address, peer, text);
      },
      onHandshakeFailed: (hello) => void this.#onHandshakeFailed(hello),
      onRejected: (address, peer, rejection) =>
        this.#notifyRejected({ ...rejection, rejectedSide: 'them', member: peer, address, fatal: false }),
    };
  }

  #hasStarted(): boolean {
    return this.#context.local.boot > 0;
  }

  /** Listens on one more address and resolves with its port (0 selects any). Before `start`, it takes no messages. */
  async listen(host: string, port: number, schemes?: Schemes): Promise<number> {
    const address = (await this.#acceptor.listen({ host, port }, schemes)).address();
    return typeof address === 'object' && address !== null ? address.port : port;
  }

  async listenPath(path: string): Promise<void> {
    await this.#acceptor.listen({ path });
  }

  /**
   * Decides whether a member with an empty data directory may start. Never resolves to `wait`; resolves to undefined if
   * `close` comes first.
   */
  decideFirstStart(onWaiting: (text: string, misconfigured: boolean) => void): Promise<StartDecision | undefined> {
    assert(!this.#hasStarted(), 'S6: a member must query its peers before its first start');
    return queryUntilDecided(this.#context, [...this.#peers.endpoints.values()], this.#stop.signal, onWaiting);
  }

  /** Sends an inquiry to the process at `url`. `signal` aborts it, and so does `close` by default. Never rejects. */
  inquire(url: string, inquiry: Inquiry, signal: AbortSignal = this.#stop.signal): Promise<Answer> {
    setMaxListeners(0, signal);
    return inquire(url, inquiry, this.#context, signal);
  }

  /** Whether the member responds on the outgoing connection. */
  isConnected(member: MemberId): boolean {
    return this.#links.get(member)?.remoteHello !== undefined;
  }

  /** Starts sending and receiving messages. The arguments (see `handshake/validate.ts`) must already be on disk. */
  start(boot: number, token = 0n, earlierTokens?: readonly bigint[]): void {
    assert(boot > 0 && !this.#hasStarted(), 'S6: a member must start once, with a boot above 0');
    Object.assign(this.#context.local, { boot, token, earlierTokens });
    this.#openLinks();
  }

  /** Queues the message, without confirming its delivery. Drops messages to unknown members. */
  send(to: MemberId, message: PeerMessage): void {
    assert(
      message.from === this.#options.member && message.to === to,
      'peers: a message must have the correct sender and recipient',
    );
    this.#links.get(to)?.send(message);
  }

  supportedFormat(member: MemberId): number | undefined {
    return this.#links.get(member)?.remoteHello?.newestFormat;
  }

  /** See `Link.clockOffsetMs`. */
  clockOffsetsMs(): ReadonlyMap<MemberId, number> {
    return new Map([...this.#links].map(([member, link]) => [member, link.clockOffsetMs]));
  }

  isSteady(member: MemberId): boolean {
    return (this.#links.get(member)?.upMs ?? 0) >= (this.#options.steadyMs ?? 0);
  }

  /** Applies a new member list from the node. */
  configure(members: readonly MemberDescriptor[], membershipVersion: number): void {
    this.#peers.setListed(this.#options.getAddresses(members, membershipVersion), membershipVersion);
    this.#updateLinks();
  }

  /** Sets the peers' addresses without a new member list. Throws on a URL that cannot be dialed. */
  setPeers(peers: readonly PeerAddress[]): void {
    this.#peers.setListed(peers);
    this.#updateLinks();
  }

  #updateLinks(): void {
    for (const [member, link] of this.#links) {
      const endpoints = this.#peers.endpoints.get(member);
      const isRemoved = endpoints === undefined;
      const hasNewUrl = endpoints !== link.peer;
      if (isRemoved || hasNewUrl) {
        this.#links.delete(member);
        void link.close();
      }
      if (isRemoved) {
        this.#acceptor.raft.drop(member);
        this.onPeerRemoved?.(member);
      }
    }
    this.#openLinks();
  }

  #openLinks(): void {
    if (!this.#hasStarted() || this.#stop.signal.aborted) return;
    for (const [member, endpoints] of this.#peers.endpoints) {
      if (!this.#links.has(member)) this.#links.set(member, this.#createLink(endpoints));
    }
  }

  #createLink(endpoints: PeerEndpoints): Link {
    const { member } = endpoints;
    return new Link(endpoints, this.#context, {
      onOpen: () => this.#acceptor.raft.resumeConfirmed(),
      onRejected: (rejected) => this.#onDialRejected(member, rejected),
      onRoundTrip: (ms) => {
        // A link that is closing may still receive a pong.
        if (this.#peers.endpoints.has(member)) this.onRoundTrip?.(member, ms);
      },
    });
  }

  /** Dials a member that has just connected, even an unlisted one (see `PeerList`). That confirms its boot. */
  #dialLinkNow({ member, url, membershipVersion }: Hello): void {
    if (this.#peers.tryAddUnlisted({ member, url, membershipVersion })) this.#updateLinks();
    this.#links.get(member)?.retryNow();
  }

  /** Fetches another member's status. Returns undefined if it does not respond in time. */
  async fetchStatus(member: MemberId): Promise<Uint8Array | undefined> {
    const link = this.#links.get(member);
    if (link?.remoteHello === undefined) return undefined;
    return fetchPeerStatus(this.#context, link.peer, this.#stop.signal);
  }

  /** Notifies the connected members that this member found corrupt files on its disk. */
  async reportDiskDamage(): Promise<void> {
    const links = [...this.#links.values()].filter((link) => link.remoteHello !== undefined);
    await Promise.all(
      links.map(async ({ peer: endpoints }) => {
        const result = await dial(this.#context, endpoints, 'damage', this.#stop.signal);
        if (result.type !== 'open') return;
        // The other side closes the connection once it has authenticated this one.
        await result.channel.read();
        result.channel.destroy('reported');
      }),
    );
  }

  /** Streams a snapshot to `header.to`. Several streams may run at once. Never rejects. */
  sendSnapshot(header: SnapshotHeader, chunks: AsyncIterable<readonly RecordOrPack[]>): Promise<SnapshotSendResult> {
    assert(header.from === this.#options.member, 'peers: a snapshot must have the correct sender');
    const peer = this.#peers.endpoints.get(header.to);
    if (peer === undefined) return Promise.resolve({ ok: false, reason: 'not a member', bytes: 0 });
    return sendSnapshot(this.#context, peer, header, chunks, this.#stop.signal);
  }

  /**
   * Reports a rejection of an outgoing connection. It is *final* if the peer gave a reason that must stop this member.
   * But anything may respond at a member's address, so it is reported as `fatal` only if it is trusted too (S9).
   */
  #onDialRejected(member: MemberId, { url, rejectedSide, isTrusted, rejection }: DialRejection): void {
    const isFinal = rejectedSide === 'us' && isFinalReason(rejection.reason, this.#context.local.boot);
    const ignoredNote = `; ignored, because the sender did not authenticate as member ${hex(member)}`;
    const text = isFinal && !isTrusted ? rejection.text + ignoredNote : rejection.text;
    this.#notifyRejected({ ...rejection, text, rejectedSide, member, address: url, fatal: isFinal && isTrusted });
  }

  /**
   * This member learns that it was removed, or runs on an old copy, only from a rejection when it dials (V15, S6). But
   * all the addresses that it knows may be outdated. So when a peer with a newer member list has failed to connect
   * here, this member dials that peer with a boot query, in order to get the rejection.
   */
  async #onHandshakeFailed({ member, url, membershipVersion }: Hello): Promise<void> {
    const isPeerNewer = membershipVersion > this.#context.local.info.membershipVersion;
    // The rejection of a boot query carries no proof, so asking is useless unless it is trusted without one.
    const isUseful = isPeerNewer && this.#hasStarted() && trustsUnprovenRejection(this.#context);
    if (!isUseful || this.#queriedMembers.has(member)) return;
    this.#queriedMembers.add(member);
    await this.askIfOutdated(member, url);
    this.#queriedMembers.delete(member);
  }

  /**
   * Sends a boot query, and reports a fatal rejection if that member knows this one to be removed or outdated. A sole
   * voter serves once this resolves, so it never skips the query, even if another is in flight.
   */
  async askIfOutdated(member: MemberId, url: string): Promise<void> {
    const peer = new PeerEndpoints({ member, url, fixed: true }, this.#resolver);
    const result = await dial(this.#context, peer, bootQuery, this.#stop.signal);
    if (result.type === 'open') result.channel.destroy('not outdated');
    else if (result.type === 'rejected' && isFinalReason(result.rejection.reason, this.#context.local.boot)) {
      this.#onDialRejected(member, result);
    }
  }

  /** Rate-limits the reports. The key omits ports and unknown ids, which an unauthenticated peer can vary. */
  #notifyRejected(rejected: RejectionEvent): void {
    const { rejectedSide, member, address, reason, fatal } = rejected;
    const known = member !== undefined && this.#peers.endpoints.has(member) ? hex(member) : '';
    const host = address.slice(0, address.lastIndexOf(':'));
    if (fatal || this.#logThrottle.tryAcquire([rejectedSide, known, host, reason].join(' '))) {
      this.#options.events.onRejected(rejected);
    }
  }

  /** Connections on the peer port, including unauthenticated ones. */
  get connections(): number {
    return this.#acceptor.connections;
  }

  counters(): readonly PeerCounters[] {
    return [...this.#links].map(([member, link]) => ({
      member,
      outgoing: link.counters,
      incoming: this.#acceptor.raft.counters(member),
    }));
  }

  /** Tries briefly to flush queued messages, then closes everything, within a second. */
  async close(): Promise<void> {
    this.#stop.abort();
    const links = [...this.#links.values()];
    this.#links.clear();
    await Promise.all([...links.map((link) => link.close()), this.#acceptor.close()]);
  }
}
