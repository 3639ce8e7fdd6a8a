/**
 * Tracks the URLs of one member, from the member list and from its handshake, and caches their DNS results. One lookup
 * runs at a time and is shared by all callers, however long it takes. The previous result is used while a lookup is
 * slow or fails.
 */
import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import type { MemberId } from '../../core/raft/entry.ts';
import { isPeerUrl, listUrls, type PeerAddress, peerUrlHost } from './address.ts';

/** All addresses of a host; rejects if there are none. */
export type DnsLookup = (host: string) => Promise<readonly LookupAddress[]>;

/** Uses the system's resolver, with its configured timeouts. */
export const systemLookup: DnsLookup = (host) => lookup(host, { all: true });

export interface Resolver {
  readonly lookup: DnsLookup;
  /** Slower lookups are reported. */
  readonly slowMs: number;
  /** Called for every failed or slow lookup, with one line for the operator. */
  onWarning(member: MemberId, host: string, text: string): void;
}

export class PeerEndpoints {
  readonly member: MemberId;
  /** From the member list, `--peer-hints` or `--peer-dial`. */
  #address: PeerAddress;
  readonly #resolver: Resolver;
  /** The URL that a confirmed boot of the member sent in its last handshake. */
  #advertised: string | undefined;
  /** Where the member was last reached. */
  reachedUrl: string | undefined;
  readonly #cache = new Map<string, readonly LookupAddress[]>();
  readonly #lookups = new Map<string, Promise<readonly LookupAddress[]>>();

  /** The advertised URL is carried over from `previous`. */
  constructor(address: PeerAddress, resolver: Resolver, previous?: PeerEndpoints) {
    this.member = address.member;
    this.#address = address;
    this.#resolver = resolver;
    if (previous !== undefined) this.#advertised = previous.#advertised;
  }

  /**
   * Updates the URLs without affecting an open connection. Returns false if the first URL differs, which requires a new
   * instance.
   */
  tryUpdate(address: PeerAddress): boolean {
    if (address.url !== this.#address.url) return false;
    this.#address = address;
    return true;
  }

  /** URLs to dial, in this order. */
  get urls(): readonly string[] {
    const listed = listUrls(this.#address);
    const advertised = this.#address.fixed === true ? undefined : this.#advertised;
    return advertised === undefined || listed.includes(advertised) ? listed : [...listed, advertised];
  }

  /** Whether a URL that a peer has sent may be dialed in addition to `urls`. */
  isAlternative(url: string): boolean {
    return this.#address.fixed !== true && isPeerUrl(url) && !this.urls.includes(url);
  }

  /** The hosts in the member list. The advertised URL is excluded, because it is not trusted. */
  get hosts(): readonly string[] {
    return listUrls(this.#address).flatMap((url) => peerUrlHost(url) ?? []);
  }

  /** Ignores an invalid URL. */
  setAdvertisedUrl(url: string): void {
    if (isPeerUrl(url)) this.#advertised = url;
  }

  /** Resolves a host. Falls back to the cached result, if there is one, on failure or after `timeoutMs`. */
  async resolve(host: string, timeoutMs: number): Promise<readonly LookupAddress[]> {
    const pending = this.#sharedLookup(host);
    const cached = this.#cache.get(host);
    if (cached === undefined) return pending;
    let timer: NodeJS.Timeout | undefined;
    const fallback = new Promise<readonly LookupAddress[]>((resolve) => {
      timer = setTimeout(resolve, timeoutMs, cached);
    });
    return Promise.race([pending.catch(() => cached), fallback]).finally(() => clearTimeout(timer));
  }

  /** Joins a running lookup of this host, or starts one after the lookups of other hosts. */
  #sharedLookup(host: string): Promise<readonly LookupAddress[]> {
    const inFlight = this.#lookups.get(host);
    if (inFlight !== undefined) return inFlight;
    const previous = Promise.allSettled(this.#lookups.values());
    const pending = previous.then(() => this.#lookup(host)).finally(() => this.#lookups.delete(host));
    this.#lookups.set(host, pending);
    return pending;
  }

  async #lookup(host: string): Promise<readonly LookupAddress[]> {
    const { lookup, slowMs, onWarning } = this.#resolver;
    const startMs = performance.now();
    try {
      const result = await lookup(host);
      this.#cache.set(host, result);
      const elapsedMs = performance.now() - startMs;
      if (elapsedMs > slowMs) {
        const slow = `looking up ${host} took ${(elapsedMs / 1_000).toFixed(1)} s`;
        onWarning(this.member, host, `${slow}: check the DNS servers of this host`);
      }
      return result;
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
      const cached = this.#cache.get(host)?.map(({ address }) => address);
      const consequence = cached === undefined ? 'no cached address' : `using the cached address ${cached.join(', ')}`;
      const remedy = 'correct its peer URL or the name servers';
      onWarning(this.member, host, `looking up ${host} failed (${code}), ${consequence}; ${remedy}`);
      throw error;
    }
  }
}
