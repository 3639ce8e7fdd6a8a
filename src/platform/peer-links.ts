/** The links between the members of one cluster, which can be cut or made slow. */

import { type ProxyTarget, TcpProxy } from './tcp-proxy.ts';

/** A member, with the address at which it listens for its peers. */
export interface LinkedMember extends ProxyTarget {
  readonly name: string;
}

/** One proxy per direction between two members, so that a cut affects exactly the named links. */
export class PeerLinks {
  /** By the name of the member that connects, then by that of its target. */
  readonly #proxies: ReadonlyMap<string, ReadonlyMap<string, TcpProxy>>;

  constructor(proxies: ReadonlyMap<string, ReadonlyMap<string, TcpProxy>> = new Map()) {
    this.#proxies = proxies;
  }

  /** The proxies run on this process's event loop, and listen at `host`. */
  static async between(members: readonly LinkedMember[], host?: string): Promise<PeerLinks> {
    const proxies = new Map<string, ReadonlyMap<string, TcpProxy>>();
    const links = new PeerLinks(proxies);
    try {
      for (const from of members) {
        const outgoing = new Map<string, TcpProxy>();
        proxies.set(from.name, outgoing);
        for (const to of members) {
          if (to === from) continue;
          const proxy = new TcpProxy({ host: to.host, port: to.port });
          await proxy.listen(0, host);
          outgoing.set(to.name, proxy);
        }
      }
    } catch (error) {
      await links.close();
      throw error;
    }
    return links;
  }

  /** Returns the ports through which member `name` reaches the others, for its `--peer-dial`. */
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
