/** etcd's latency histograms and counters for specific RPC methods. */
import {
  type CounterSeries,
  diskBuckets,
  type HistogramSeries,
  type HistogramVec,
  type MetricRegistry,
  powersOfTwo,
} from './collectors.ts';

/** Called when an RPC ends, with the name of its gRPC status. */
type RpcObserver = (code: string, seconds: number) => void;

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

export class MethodMetrics {
  readonly #requests: HistogramVec;
  readonly #ranges: HistogramVec;
  readonly #unlabelled: Readonly<Record<string, HistogramSeries>>;
  readonly #readsFailed: CounterSeries;
  readonly #readsSlow: CounterSeries;

  constructor(registry: MetricRegistry) {
    const requests = 'Latency of key-value and lease requests.';
    this.#requests = registry.histogramVec('etcd_server_request_duration_seconds', requests, diskBuckets);
    const ranges = 'Latency of range requests.';
    const fine = powersOfTwo(1e-4, 20);
    this.#ranges = registry.histogramVec('etcd_server_range_duration_seconds', ranges, fine);
    const coarse = powersOfTwo(0.01, 15);
    this.#unlabelled = {
      Hash: registry.histogram('etcd_mvcc_hash_duration_seconds', 'Latency of Hash requests.', coarse),
      HashKV: registry.histogram('etcd_mvcc_hash_rev_duration_seconds', 'Latency of HashKV requests.', coarse),
      Snapshot: registry.histogram('etcd_disk_backend_snapshot_duration_seconds', 'Duration of backups.', coarse),
    };
    const failed = 'Range requests that failed with Unavailable.';
    this.#readsFailed = registry.counter('etcd_server_read_indexes_failed_total', failed);
    this.#readsSlow = registry.counter('etcd_server_slow_read_indexes_total', 'Reads that took over half a second.');
  }

  /** Returns undefined for methods without metrics of their own. */
  observerFor(service: string, method: string): RpcObserver | undefined {
    if (!service.startsWith('etcdserverpb.')) return undefined;
    const unlabelled = this.#unlabelled[method];
    if (unlabelled !== undefined) return (_code, seconds) => unlabelled.observe(seconds);
    const type = requestTypes[method];
    if (type === undefined) return undefined;
    const [successes, failures] = ['true', 'false'].map((success) => this.#requests.series({ success, type }));
    const request: RpcObserver = (code, seconds) => (code === 'OK' ? successes : failures)?.observe(seconds);
    return method === 'Range' ? this.#rangeObserver(request) : request;
  }

  #rangeObserver(request: RpcObserver): RpcObserver {
    const [successes, failures] = ['true', 'false'].map((success) => this.#ranges.series({ success }));
    return (code, seconds) => {
      request(code, seconds);
      (code === 'OK' ? successes : failures)?.observe(seconds);
      if (code === 'Unavailable') this.#readsFailed.add(1);
      if (seconds > slowReadSeconds) this.#readsSlow.add(1);
    };
  }
}
