/** The links between the members of one cluster, which can be cut or made slow. */

import { TcpProxy } from '../../src/platform/tcp-proxy.ts';
import type { MemberSpec } from './layout.ts';
import { memberAddress, ownAddress } from './namespaces.ts';

/** One proxy per direction between two members, so that a cut affects exactly the named links. */
export class PeerLinks {
  /** By the name of the member that connects, then by that of its target. */
  readonly #proxies: ReadonlyMap<string, ReadonlyMap<string, TcpProxy>>;

  constructor(proxies: ReadonlyMap<string, ReadonlyMap<string, TcpProxy>> = new Map()) {
    this.#proxies = proxies;
  }

  static async between(specs: readonly MemberSpec[]): Promise<PeerLinks> {
    const proxies = new Map<string, ReadonlyMap<string, TcpProxy>>();
    for (const from of specs) {
      const outgoing = new Map<string, TcpProxy>();
      for (const to of specs) {
        if (to === from) continue;
        const proxy = new TcpProxy({ host: memberAddress(to.name), port: to.peerPort });
        await proxy.listen(0, ownAddress);
        outgoing.set(to.name, proxy);
      }
      proxies.set(from.name, outgoing);
    }
    return new PeerLinks(proxies);
  }

  /** Returns the ports through which member `name` reaches the others, for `buildMemberFlags`. */
  dialPorts(name: string): ReadonlyMap<string, number> {
    return new Map([...(this.#proxies.get(name) ?? [])].map(([to, proxy]) => [to, proxy.port]));
  }

  /** Cuts all links of `name`, both ways. `silent` drops packets like a firewall; otherwise connections are reset. */
  cut(name: string, silent: boolean): void {
    for (const [from, outgoing] of this.#proxies) {
      for (const [to, proxy] of outgoing) {
        if (from !== name && to !== name) continue;
        if (silent) proxy.stall();
        else proxy.cut();
      }
    }
  }

  /** Limits what each other member can send to `name`. */
  limitInbound(name: string, bytesPerSecond: number): void {
    for (const outgoing of this.#proxies.values()) outgoing.get(name)?.slow('up', bytesPerSecond);
    for (const proxy of this.#proxies.get(name)?.values() ?? []) proxy.slow('down', bytesPerSecond);
  }

  /** Delays each pair of members by half of its round trip, both ways. */
  addLatency(roundTripMs: () => number): void {
    for (const [from, outgoing] of this.#proxies) {
      for (const [to, proxy] of outgoing) {
        if (from > to) continue;
        const delayMs = roundTripMs() / 2;
        for (const link of [proxy, this.#proxies.get(to)?.get(from)]) {
          link?.delay('up', delayMs);
          link?.delay('down', delayMs);
        }
      }
    }
  }

  heal(): void {
    for (const proxy of this.#all()) proxy.heal();
  }

  async close(): Promise<void> {
    await Promise.all(this.#all().map((proxy) => proxy.close()));
  }

  #all(): readonly TcpProxy[] {
    return [...this.#proxies.values()].flatMap((outgoing) => [...outgoing.values()]);
  }
}
