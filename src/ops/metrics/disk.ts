/** Disk activity and latency metrics, under the names that etcd's alerts use. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { diskBuckets, powersOfTwo } from './buckets.ts';
import { createHistogram, type HistogramSeries } from './collectors.ts';

/** The state of scrubbing (background checks of the data files) and of their repair from memory. */
export interface IntegrityStats {
  readonly isDamaged: boolean;
  readonly repairs: number;
  readonly failures: number;
  /** When the last scrub ended, or else when the member started, in Unix time. */
  readonly scrubbedAtMs: number;
  readonly scrubIntervalMs: number;
}

const integrityMetrics: readonly (readonly [name: string, help: string, value: (stats: IntegrityStats) => number])[] = [
  [
    'leasehold_disk_damaged',
    'Whether the data directory has damage that is not repaired yet.',
    ({ isDamaged }) => Number(isDamaged),
  ],
  ['leasehold_disk_repairs_total', 'Completed repairs of the data directory.', ({ repairs }) => repairs],
  ['leasehold_disk_repair_failures_total', 'Failed attempts to repair the data directory.', ({ failures }) => failures],
  [
    'leasehold_disk_scrub_last_completed_timestamp_seconds',
    'Unix time at which the last scrub ended, or the member started.',
    ({ scrubbedAtMs }) => scrubbedAtMs / 1_000,
  ],
  [
    'leasehold_disk_scrub_interval_seconds',
    'The value of --scrub-interval.',
    ({ scrubIntervalMs }) => scrubIntervalMs / 1_000,
  ],
];

export class DiskMetrics {
  #integrity: (() => IntegrityStats) | undefined;
  readonly #walLatency: readonly HistogramSeries[];
  #walBytes = 0;
  readonly #backendLatency: HistogramSeries;
  readonly #defragDuration: HistogramSeries;
  readonly #defragInFlight: Gauge;

  constructor(registry: Registry) {
    const latency = (name: string, help: string, buckets = diskBuckets): HistogramSeries =>
      createHistogram(registry, name, help, buckets);
    // We time a WAL write and its fsync together, so both of etcd's histograms get the same value.
    this.#walLatency = [
      latency('etcd_disk_wal_fsync_duration_seconds', 'Latency of a WAL write, including its sync.'),
      latency('etcd_disk_wal_write_duration_seconds', 'Latency of a WAL write, including its sync.'),
    ];
    const walBytes = (): number => this.#walBytes;
    new Gauge({
      name: 'etcd_disk_wal_write_bytes_total',
      help: 'Bytes of entries written to the WAL.',
      registers: [registry],
      collect() {
        this.set(walBytes());
      },
    });
    this.#backendLatency = latency(
      'etcd_disk_backend_commit_duration_seconds',
      'Latency of a backend write, including its sync.',
    );
    const defragHelp = 'Duration of requested defragmentations.';
    this.#defragDuration = latency('etcd_disk_backend_defrag_duration_seconds', defragHelp, powersOfTwo(0.1, 13));
    const defragmenting = { name: 'etcd_disk_defrag_inflight', help: 'Defragmentations in progress.' };
    this.#defragInFlight = new Gauge({ ...defragmenting, registers: [registry] });
    this.#registerIntegrity(registry);
  }

  #registerIntegrity(registry: Registry): void {
    for (const [name, help, value] of integrityMetrics) {
      const collect = (): void => {
        metric.reset();
        if (this.#integrity !== undefined) metric.inc(value(this.#integrity()));
      };
      const options = { name, help, registers: [registry], collect };
      const metric: Counter | Gauge = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
    }
  }

  observeIntegrity(read: () => IntegrityStats): void {
    this.#integrity = read;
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
    this.#defragInFlight.inc();
    try {
      return await work;
    } finally {
      this.#defragInFlight.dec();
      this.#defragDuration.observe((performance.now() - startMs) / 1000);
    }
  }
}
