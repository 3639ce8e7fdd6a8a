/**
 * Limits the connections on the peer port. Connections that never authenticate could use up the limit, and lock the
 * members out. So a connection is *evictable* until its dialer is trusted, and at the limit a new one evicts the oldest
 * of these, if possible from its own host.
 */
import { peerConnectionsMax, unauthenticatedPeersPerAddressMax } from '../../base/limits.ts';
import type { Channel } from './channel.ts';

export class ConnectionLimit {
  readonly #all = new Set<Channel>();
  /** Oldest first. */
  readonly #evictable = new Set<Channel>();

  get count(): number {
    return this.#all.size;
  }

  /** Counts a new connection until it closes. Returns false if there is no room, and none can be evicted. */
  tryAdd(channel: Channel): boolean {
    const sameHost = [...this.#evictable].filter(({ host }) => host === channel.host);
    if (sameHost.length >= unauthenticatedPeersPerAddressMax || this.#all.size >= peerConnectionsMax) {
      const [oldest] = sameHost.length > 0 ? sameHost : this.#evictable;
      if (oldest === undefined) return false;
      oldest.destroy('evicted by a newer connection');
      this.#remove(oldest);
    }
    this.#all.add(channel);
    this.#evictable.add(channel);
    void channel.closed.then(() => this.#remove(channel));
    return true;
  }

  /** The connection is no longer evictable. */
  trust(channel: Channel): void {
    this.#evictable.delete(channel);
  }

  destroyAll(reason: string): void {
    for (const channel of this.#all) channel.destroy(reason);
  }

  #remove(channel: Channel): void {
    this.#all.delete(channel);
    this.#evictable.delete(channel);
  }
}
