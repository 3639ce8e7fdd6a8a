/**
 * The members that this one dials, each with its `PeerEndpoints`.
 *
 * A peer is *listed* if it is in this member's member list. That list may be behind: if ours has version 4, a member
 * that was added in version 5 is missing, and may be the leader from which we must catch up. So a member that connects
 * with a newer list becomes an *unlisted* peer, and is dialed at the URL that it advertises. Once our list has reached
 * version 5, that member is either listed or dropped.
 */
import type { MemberId } from '../../core/raft/entry.ts';
import { isPeerUrl, listUrls, type PeerAddress, parsePeerUrl } from './address.ts';
import { PeerEndpoints, type Resolver } from './endpoints.ts';

/** Each unlisted peer gets a link on its own claim to be a member, so their number is limited. */
const unlistedPeersMax = 16;

/** `membershipVersion` is that of the member list with which it connected. */
type UnlistedPeer = PeerAddress & { readonly url: string; readonly membershipVersion: number };

export class PeerList {
  readonly #resolver: Resolver;
  #listed: readonly PeerAddress[] = [];
  /** One may become listed before our list has reached its version. Its listed address is then used. */
  readonly #unlisted = new Map<MemberId, UnlistedPeer>();
  /** Computed from the two above. */
  #endpoints = new Map<MemberId, PeerEndpoints>();

  constructor(resolver: Resolver) {
    this.#resolver = resolver;
  }

  /** Every peer, listed or not. A peer keeps the same object until its first URL changes. */
  get endpoints(): ReadonlyMap<MemberId, PeerEndpoints> {
    return this.#endpoints;
  }

  /** Also drops the unlisted peers whose own list is not newer. Throws on a URL that cannot be dialed. */
  setListed(peers: readonly PeerAddress[], membershipVersion?: number): void {
    for (const url of peers.flatMap(listUrls)) parsePeerUrl(url);
    this.#listed = peers;
    for (const [member, peer] of this.#unlisted) {
      if (membershipVersion !== undefined && peer.membershipVersion <= membershipVersion) this.#unlisted.delete(member);
    }
    this.#updateEndpoints();
  }

  /** Returns false if it is a peer already, or cannot be added. */
  tryAddUnlisted(peer: UnlistedPeer): boolean {
    if (this.#endpoints.has(peer.member) || this.#unlisted.size >= unlistedPeersMax) return false;
    if (!isPeerUrl(peer.url)) return false;
    this.#unlisted.set(peer.member, peer);
    this.#updateEndpoints();
    return true;
  }

  #updateEndpoints(): void {
    const unlisted = [...this.#unlisted.values()].filter(
      ({ member }) => !this.#listed.some((peer) => peer.member === member),
    );
    const previous = this.#endpoints;
    this.#endpoints = new Map();
    for (const peer of [...this.#listed, ...unlisted]) {
      const old = previous.get(peer.member);
      this.#endpoints.set(peer.member, old?.tryUpdate(peer) ? old : new PeerEndpoints(peer, this.#resolver, old));
    }
  }
}
