/** Disk activity and latency metrics, under the names that etcd's alerts use. */
import { diskBuckets, type HistogramSeries, type MetricRegistry, powersOfTwo } from './collectors.ts';

export class DiskMetrics {
  readonly #walLatency: readonly HistogramSeries[];
  #walBytes = 0;
  readonly #backendLatency: HistogramSeries;
  readonly #defragDuration: HistogramSeries;
  #defragsInFlight = 0;

  constructor(registry: MetricRegistry) {
    // We time a WAL write and its fsync together, so both of etcd's histograms get the same value.
    this.#walLatency = ['etcd_disk_wal_fsync_duration_seconds', 'etcd_disk_wal_write_duration_seconds'].map((name) =>
      registry.histogram(name, 'Latency of a WAL write, including its sync.', diskBuckets),
    );
    const bytesHelp = 'Bytes of entries written to the WAL.';
    registry.observeGauge('etcd_disk_wal_write_bytes_total', bytesHelp, () => this.#walBytes);
    const backendHelp = 'Latency of a backend write, including its sync.';
    this.#backendLatency = registry.histogram('etcd_disk_backend_commit_duration_seconds', backendHelp, diskBuckets);
    const defragHelp = 'Duration of requested defragmentations.';
    const defragBuckets = powersOfTwo(0.1, 13);
    this.#defragDuration = registry.histogram('etcd_disk_backend_defrag_duration_seconds', defragHelp, defragBuckets);
    registry.observeGauge('etcd_disk_defrag_inflight', 'Defragmentations in progress.', () => this.#defragsInFlight);
  }

  walWritten(seconds: number, bytes: number): void {
    for (const latency of this.#walLatency) latency.observe(seconds);
    this.#walBytes += bytes;
  }

  backendWritten(seconds: number): void {
    this.#backendLatency.observe(seconds);
  }

  /** Counts and times `work` until it settles. */
  async defragmenting<T>(work: Promise<T>): Promise<T> {
    const startMs = performance.now();
    this.#defragsInFlight++;
    try {
      return await work;
    } finally {
      this.#defragsInFlight--;
      this.#defragDuration.observe((performance.now() - startMs) / 1000);
    }
  }
}
