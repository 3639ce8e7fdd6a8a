/** etcd's extra timings and counters for single methods, under its names. A part of `RpcMetrics`. */
import type { Registry } from 'prom-client';
import { diskBuckets, powersOfTwo } from './buckets.ts';
import { type Distribution, Distributions, distribution, type Tally, tally } from './tallies.ts';

/** Called at the end of a call, with 'OK' or another gRPC code. */
type Ended = (code: string, seconds: number) => void;

/** etcd's names for these requests, used as labels. */
const requestTypes: Readonly<Record<string, string>> = {
  Range: 'Range',
  Put: 'Put',
  DeleteRange: 'DeleteRange',
  Txn: 'Txn',
  Compact: 'Compaction',
  LeaseGrant: 'LeaseGrant',
  LeaseRevoke: 'LeaseRevoke',
};
/** Longer reads count as slow. */
const slowReadSeconds = 0.5;

export class CallTimes {
  readonly #requests: Distributions;
  readonly #ranges: Distributions;
  readonly #unlabelled: Readonly<Record<string, Distribution>>;
  readonly #readsFailed: Tally;
  readonly #readsSlow: Tally;

  constructor(registry: Registry) {
    const requests = 'Latency of key-value and lease requests.';
    this.#requests = new Distributions(registry, 'etcd_server_request_duration_seconds', requests, diskBuckets);
    const ranges = 'Latency of range requests.';
    const fine = powersOfTwo(1e-4, 20);
    this.#ranges = new Distributions(registry, 'etcd_server_range_duration_seconds', ranges, fine);
    const coarse = powersOfTwo(0.01, 15);
    this.#unlabelled = {
      Hash: distribution(registry, 'etcd_mvcc_hash_duration_seconds', 'Latency of Hash requests.', coarse),
      HashKV: distribution(registry, 'etcd_mvcc_hash_rev_duration_seconds', 'Latency of HashKV requests.', coarse),
      Snapshot: distribution(registry, 'etcd_disk_backend_snapshot_duration_seconds', 'Duration of backups.', coarse),
    };
    const failed = 'Range requests that failed with Unavailable.';
    this.#readsFailed = tally(registry, 'etcd_server_read_indexes_failed_total', failed);
    this.#readsSlow = tally(registry, 'etcd_server_slow_read_indexes_total', 'Reads that took over half a second.');
  }

  /** Undefined for methods without extra metrics. */
  of(service: string, method: string): Ended | undefined {
    if (!service.startsWith('etcdserverpb.')) return undefined;
    const unlabelled = this.#unlabelled[method];
    if (unlabelled !== undefined) return (_code, seconds) => unlabelled.observe(seconds);
    const type = requestTypes[method];
    if (type === undefined) return undefined;
    const [done, refused] = ['true', 'false'].map((success) => this.#requests.series({ success, type }));
    const request: Ended = (code, seconds) => (code === 'OK' ? done : refused)?.observe(seconds);
    return method === 'Range' ? this.#ofRange(request) : request;
  }

  #ofRange(request: Ended): Ended {
    const [done, refused] = ['true', 'false'].map((success) => this.#ranges.series({ success }));
    return (code, seconds) => {
      request(code, seconds);
      (code === 'OK' ? done : refused)?.observe(seconds);
      if (code === 'Unavailable') this.#readsFailed.add(1);
      if (seconds > slowReadSeconds) this.#readsSlow.add(1);
    };
  }
}
