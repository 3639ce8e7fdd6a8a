/**
 * All communication between members: the acceptor, a link per peer, snapshot streams, and the question before a first start. Owns their
 * lifetimes and the list of peers; the node decides what is sent. Call `listen`, then `ask` (with an empty directory), then `start`, and
 * finally `close`.
 */

import { assert } from '../base/assert.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import type { PeersPort } from '../node/ports.ts';
import type { SnapshotHead } from '../raft/message.ts';
import type { MemberId } from '../store/entry.ts';
import type { ImagePiece } from '../store/image.ts';
import type { MembershipMember } from '../store/membership.ts';
import type { TlsDoor } from '../tls/door.ts';
import { Acceptor, type IncomingCounters } from './acceptor.ts';
import { isPeerUrl, type PeerAddress, parsePeerUrl } from './address.ts';
import { askUntilDecided, type StartDecision } from './ask.ts';
import { type Dialer, dial, type KnownBoots } from './dial.ts';
import type { Schemes } from './entrance.ts';
import { type HelloChecks, hex, isFatal } from './handshake.ts';
import { ownFacts } from './hello.ts';
import { Link, type LinkCounters } from './link.ts';
import { lookAt } from './look.ts';
import { type Marks, notProven } from './marks.ts';
import { News } from './news.ts';
import { type LookUp, type NameServers, Place, systemLookUp } from './place.ts';
import type { PeerRefused } from './refusal.ts';
import { SnapshotIntake, type SnapshotReceiver, type SnapshotSent, sendSnapshot } from './snapshot-stream.ts';
import { defaultTimings, type PeerTimings } from './timings.ts';

export interface PeerEvents {
  /** Called synchronously on arrival, in order per sender; only elections and heartbeats may overtake. */
  onMessage(message: PeerMessage): void;
  /** The connection from this member broke, or it restarted: perhaps the leader is gone. */
  onLinkLost(member: MemberId): void;
  /** At most once a minute for the same peer or address and reason. */
  onRefused(refused: PeerRefused): void;
  /** Name servers fail or are slow. One line for the log, at most once a minute per host. */
  onNameTrouble?(member: MemberId, text: string): void;
}

export interface PeersOptions {
  readonly clusterId: bigint;
  readonly member: MemberId;
  /** All other members. */
  readonly peers: readonly PeerAddress[];
  /** Number of the newest member list that this member knows to be committed; 1 by default. */
  readonly listNumber?: () => number;
  /** For a member that joins: the payload of the newest configuration entry, after a quorum round; undefined if there is none. */
  readonly membersForJoiner?: () => Promise<Uint8Array | undefined>;
  /** What this member tells of itself, for people; at most a few KiB. */
  readonly report?: () => Promise<Uint8Array>;
  /** Where to dial the others when the member list has changed. */
  readonly addressesOf?: (members: readonly MembershipMember[], listNumber: number) => readonly PeerAddress[];
  readonly knownBoots: KnownBoots;
  /** As in `Dialer`; none by default. */
  readonly marks?: () => Marks | undefined;
  /** This member's current peer URL. Others try it if they cannot reach the URL in their lists. */
  readonly url?: string;
  /** Highest format in this member's directory; 1 by default. Members that cannot read it are refused. */
  readonly dataFormat?: () => number;
  /**
   * True while this member has nothing that the cluster could have acknowledged: an empty directory, or a first start whose commit index is
   * still that of the initial configuration. Sent to members that ask before their first start.
   */
  readonly fresh: () => boolean;
  readonly snapshots: SnapshotReceiver;
  readonly events: PeerEvents;
  readonly timings?: PeerTimings;
  /** After so long a connected member counts as steady; 0 if not given. */
  readonly steadyMs?: number;
  /** For `https://` in peer URLs. */
  readonly door?: TlsDoor | undefined;
  /** Replaces the system's name servers. */
  readonly lookUp?: LookUp;
}

/** Totals for metrics, since the process started. */
export interface PeerCounters {
  readonly member: MemberId;
  readonly outgoing: LinkCounters;
  readonly incoming: IncomingCounters;
}

/** Members of newer lists that are answered. */
const guestsMax = 16;

export class Peers implements PeersPort {
  /** Called when another member reports damage on its disk. */
  onDiskDamage: (member: MemberId) => void = () => undefined;
  /** For metrics: called with each ping's round trip. */
  onRoundTrip: ((member: MemberId, ms: number) => void) | undefined;
  readonly #options: PeersOptions;
  readonly #dialer: Dialer;
  readonly #acceptor: Acceptor;
  readonly #links = new Map<MemberId, Link>();
  readonly #stop = new AbortController();
  readonly #news: News;
  readonly #nameServers: NameServers;
  #places: ReadonlyMap<MemberId, Place> = new Map();
  /** As given to `setPeers`. */
  #listed: readonly PeerAddress[] = [];
  /** Members that only a newer list than ours has, with its number. They are answered where they say, or we could never catch up. */
  readonly #guests = new Map<MemberId, { readonly address: PeerAddress; readonly listNumber: number }>();
  readonly #checks: HelloChecks;

  constructor(options: PeersOptions) {
    this.#options = options;
    const { clusterId, member, knownBoots, snapshots, events } = options;
    const timings = options.timings ?? defaultTimings;
    this.#news = new News(timings.newsMs);
    this.#nameServers = {
      lookUp: options.lookUp ?? systemLookUp,
      slowMs: timings.connectMs,
      onTrouble: (peer, host, text) => {
        if (this.#news.isNew(`look-up ${host}`)) events.onNameTrouble?.(peer, text);
      },
    };
    const checks: HelloChecks = {
      clusterId,
      self: member,
      // Until `start`.
      boot: 0,
      token: 0n,
      get dataFormat() {
        return options.dataFormat?.() ?? 1;
      },
      get facts() {
        return ownFacts(this.dataFormat, options.url ?? '', options.listNumber?.());
      },
      knows: (peer) => this.#places.has(peer),
      seen: (peer) => knownBoots.seen(peer),
      check: (peer, boot, token) => {
        if (knownBoots.check !== undefined) return knownBoots.check(peer, boot, token);
        const seen = knownBoots.seen(peer);
        return boot > seen ? 'new' : boot === seen ? 'same' : 'older';
      },
      present: (peer) => this.#acceptor.present(peer),
    };
    this.#checks = checks;
    this.#dialer = { checks, knownBoots, marks: () => options.marks?.(), timings, door: options.door };
    const intake = new SnapshotIntake(member, snapshots, timings.closeMs);
    this.#acceptor = new Acceptor(this.#dialer, options.fresh, intake, {
      membersForJoiner: () => options.membersForJoiner?.() ?? Promise.resolve(undefined),
      onDiskDamage: (from) => this.onDiskDamage(from),
      report: () => options.report?.() ?? Promise.resolve(new Uint8Array()),
      answerOf: (peer) => this.#links.get(peer)?.answer,
      hostsOf: (peer) => this.#places.get(peer)?.hosts,
      onMessage: (message) => events.onMessage(message),
      onLinkLost: (peer) => events.onLinkLost(peer),
      onLinkUp: (peer, url, listNumber) => {
        if (!this.#places.has(peer)) this.#host(peer, url, listNumber);
        this.#places.get(peer)?.name(url);
        this.#links.get(peer)?.hurry();
      },
      onRefused: (address, peer, refusal) =>
        this.#tell({ ...refusal, who: 'them', member: peer, address, fatal: false }),
    });
    this.setPeers(options.peers);
  }

  /** Opens the peer port (0: any) and resolves with its number; call it once per address. Before `start`, only questions are answered. */
  listen(host: string, port: number, schemes: Schemes = { plain: true, secure: false }): Promise<number> {
    return this.#acceptor.listen(host, port, schemes);
  }

  /** The same for a Unix socket. */
  listenPath(path: string): Promise<void> {
    return this.#acceptor.listenPath(path);
  }

  /** Whether a member with an empty directory may start. `undefined` if `close` came first. Never `wait`. */
  ask(onWaiting: (text: string, wrong: boolean) => void): Promise<StartDecision | undefined> {
    assert(this.#checks.boot === 0, 'S6: a member asks before its first start');
    return askUntilDecided(this.#dialer, [...this.#places.values()], this.#stop.signal, onWaiting);
  }

  /** Starts sending and receiving messages. `boot` and `token` of this start are already on disk. */
  start(boot: number, token = 0n, earlierTokens?: readonly bigint[]): void {
    assert(boot > 0 && this.#checks.boot === 0, 'S6: a member starts once, with a boot of its own');
    Object.assign(this.#checks, { boot, token, earlierTokens });
    this.#openLinks();
  }

  /** Fire and forget. Drops messages to unknown members. */
  send(to: MemberId, message: PeerMessage): void {
    assert(message.from === this.#options.member && message.to === to, 'peers: a message carries its true ends');
    this.#links.get(to)?.send(message);
  }

  /** As in `PeersPort`. */
  reads(member: MemberId): number | undefined {
    return this.#links.get(member)?.reads;
  }

  /** As in `PeersPort`. */
  reportsHealth(member: MemberId): boolean {
    return this.#links.get(member)?.reportsHealth ?? false;
  }

  /** As in `PeersPort`. */
  isSteady(member: MemberId): boolean {
    return (this.#links.get(member)?.upMs ?? 0) >= (this.#options.steadyMs ?? 0);
  }

  /** As in `PeersPort`. */
  configure(members: readonly MembershipMember[], listNumber: number): void {
    for (const [member, guest] of this.#guests) if (guest.listNumber <= listNumber) this.#guests.delete(member);
    this.setPeers(this.#options.addressesOf?.(members, listNumber) ?? []);
  }

  #host(member: MemberId, url: string, listNumber: number): void {
    if (this.#guests.size >= guestsMax || !isPeerUrl(url)) return;
    this.#guests.set(member, { address: { member, url }, listNumber });
    this.setPeers(this.#listed);
  }

  /** What another member tells of itself; undefined if it does not answer soon. */
  async look(member: MemberId): Promise<Uint8Array | undefined> {
    const link = this.#links.get(member);
    return link?.answer?.reports === true ? lookAt(this.#dialer, link.place, this.#stop.signal) : undefined;
  }

  /** Tells the connected members that this member found damage on its disk. */
  async reportDiskDamage(): Promise<void> {
    const links = [...this.#links.values()].filter((link) => link.answer?.scrubs === true);
    await Promise.all(
      links.map(async ({ place }) => {
        const dialed = await dial(this.#dialer, place, 'damage', this.#stop.signal);
        if (dialed.type !== 'open') return;
        // The other side closes the connection once it has authenticated this one.
        await dialed.channel.read();
        dialed.channel.end('reported');
      }),
    );
  }

  /** Streams an image to `head.to`; several streams may run at once. Never rejects. */
  sendSnapshot(head: SnapshotHead, chunks: AsyncIterable<readonly ImagePiece[]>): Promise<SnapshotSent> {
    assert(head.from === this.#options.member, 'peers: a snapshot carries its true sender');
    const peer = this.#places.get(head.to);
    if (peer === undefined) return Promise.resolve({ ok: false, why: 'not a member', bytes: 0 });
    return sendSnapshot(this.#dialer, peer, head, chunks, this.#stop.signal);
  }

  /** Replaces the list of other members. Throws on a URL that cannot be dialed. */
  setPeers(peers: readonly PeerAddress[]): void {
    const guests = [...this.#guests.values()].flatMap(({ address }) =>
      peers.some(({ member }) => member === address.member) ? [] : [address],
    );
    const all = [...peers, ...guests];
    for (const { url, more = [] } of all) for (const each of [url, ...more]) parsePeerUrl(each);
    this.#listed = peers;
    const before = this.#places;
    this.#places = new Map(
      all.map((peer) => {
        const place = before.get(peer.member);
        return [peer.member, place?.update(peer) === true ? place : new Place(peer, this.#nameServers, place)];
      }),
    );
    for (const [member, link] of this.#links) {
      const place = this.#places.get(member);
      if (place === link.place) continue;
      this.#links.delete(member);
      void link.close();
      if (place === undefined) this.#acceptor.drop(member);
    }
    this.#openLinks();
  }

  #openLinks(): void {
    if (this.#checks.boot === 0 || this.#stop.signal.aborted) return;
    for (const [member, place] of this.#places) {
      if (!this.#links.has(member)) this.#links.set(member, this.#link(place));
    }
  }

  #link(place: Place): Link {
    return new Link(place, this.#dialer, {
      onRefused: (member, { url, by, isProven, refusal }) => {
        const isFinal = by === 'peer' && isFatal(refusal.reason, this.#checks.boot);
        const text = isFinal && !isProven ? refusal.text + notProven(member) : refusal.text;
        const who = by === 'peer' ? 'us' : 'them';
        this.#tell({ ...refusal, text, who, member, address: url, fatal: isFinal && isProven });
      },
      onRoundTrip: (peer, ms) => this.onRoundTrip?.(peer, ms),
    });
  }

  /** Limits repeated refusals. Ignores ports and unknown ids, which strangers can vary. */
  #tell(refused: PeerRefused): void {
    const { who, member, address, reason, fatal } = refused;
    const known = member !== undefined && this.#places.has(member) ? hex(member) : '';
    const host = address.slice(0, address.lastIndexOf(':'));
    if (fatal || this.#news.isNew([who, known, host, reason].join(' '))) this.#options.events.onRefused(refused);
  }

  /** Connections on the peer port, including strangers. */
  get connections(): number {
    return this.#acceptor.connections;
  }

  counters(): readonly PeerCounters[] {
    return [...this.#links.values()].map((link) => ({
      member: link.member,
      outgoing: link.counters,
      incoming: this.#acceptor.counters(link.member),
    }));
  }

  /** Sends queued messages if that is quick, then closes everything, within a second. */
  async close(): Promise<void> {
    this.#stop.abort();
    const links = [...this.#links.values()];
    this.#links.clear();
    await Promise.all([...links.map((link) => link.close()), this.#acceptor.close()]);
  }
}
