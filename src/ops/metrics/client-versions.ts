/**
 * Counts requests by the clientv3 version that the client reports, as etcd does. This shows which clients to upgrade before the server. The
 * text is untrusted, so only a limited number of well-formed versions become labels.
 */
import type { Registry } from 'prom-client';
import { type CounterSeries, CounterVec } from './collectors.ts';

/** Counts either unary or streaming RPCs. */
export interface ClientCounter {
  count(version: string | undefined): void;
}

const versionsMax = 32;

export class ClientVersions {
  readonly #counters: CounterVec;
  readonly #known = {
    unary: new Map<string | undefined, CounterSeries>(),
    stream: new Map<string | undefined, CounterSeries>(),
  };

  constructor(registry: Registry) {
    const help = 'Calls by the API version that the client reports.';
    this.#counters = new CounterVec(registry, 'etcd_server_client_requests_total', help);
  }

  counterFor(type: 'unary' | 'stream'): ClientCounter {
    const known = this.#known[type];
    return { count: (version) => (known.get(version) ?? this.#addVersion(type, version)).add(1) };
  }

  #addVersion(type: 'unary' | 'stream', version: string | undefined): CounterSeries {
    const known = this.#known[type];
    const isVersion = version !== undefined && /^\d{1,3}(\.\d{1,3}){1,2}$/.test(version);
    const label = isVersion && known.size < versionsMax ? version : 'unknown';
    const counter = known.get(label) ?? this.#counters.series({ client_api_version: label, type });
    known.set(label, counter);
    if (version === undefined) known.set(version, counter);
    return counter;
  }
}
