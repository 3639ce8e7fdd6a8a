/**
 * Counts requests by the clientv3 version that callers report, as etcd does: it shows which clients to upgrade before the server. Callers
 * choose this text, so only well-formed versions become labels, up to a limit. A part of `RpcMetrics`.
 */
import type { Registry } from 'prom-client';
import { Tallies, type Tally } from './tallies.ts';

/** One kind of call. */
export interface ClientCounter {
  count(version: string | undefined): void;
}

const versionsMax = 32;

export class ClientVersions {
  readonly #tallies: Tallies;
  readonly #known = { unary: new Map<string | undefined, Tally>(), stream: new Map<string | undefined, Tally>() };

  constructor(registry: Registry) {
    const help = 'Calls by the API version that the client reports.';
    this.#tallies = new Tallies(registry, 'etcd_server_client_requests_total', help);
  }

  of(type: 'unary' | 'stream'): ClientCounter {
    const known = this.#known[type];
    return { count: (version) => (known.get(version) ?? this.#unheard(type, version)).add(1) };
  }

  #unheard(type: 'unary' | 'stream', version: string | undefined): Tally {
    const known = this.#known[type];
    const isVersion = version !== undefined && /^\d{1,3}(\.\d{1,3}){1,2}$/.test(version);
    const label = isVersion && known.size < versionsMax ? version : 'unknown';
    const tally = known.get(label) ?? this.#tallies.series({ client_api_version: label, type });
    known.set(label, tally);
    if (version === undefined) known.set(version, tally);
    return tally;
  }
}
