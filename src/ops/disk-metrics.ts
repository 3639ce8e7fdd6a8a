/** Disk activity and latencies under etcd's names, which its alerts read. A part of `Metrics`. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { diskBuckets, powersOfTwo } from './buckets.ts';
import { type Distribution, distribution } from './tallies.ts';

/** The state of scrubbing and self-repair. */
export interface IntegrityFigures {
  readonly isDamaged: boolean;
  readonly repairs: number;
  readonly failures: number;
  /** Unix time. */
  readonly scrubbedAtMs: number;
  readonly scrubIntervalMs: number;
}

const integrityMetrics: readonly (readonly [
  name: string,
  help: string,
  value: (figures: IntegrityFigures) => number,
])[] = [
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
  #integrity: (() => IntegrityFigures) | undefined;
  readonly #logWritten: readonly Distribution[];
  #logBytes = 0;
  readonly #imageWritten: Distribution;
  readonly #defragmented: Distribution;
  readonly #defragmenting: Gauge;

  constructor(registry: Registry) {
    const histogram = (name: string, help: string, buckets = diskBuckets): Distribution =>
      distribution(registry, name, help, buckets);
    // A log write includes its sync.
    this.#logWritten = [
      histogram('etcd_disk_wal_fsync_duration_seconds', 'Latency of a WAL write, including its sync.'),
      histogram('etcd_disk_wal_write_duration_seconds', 'Latency of a WAL write, including its sync.'),
    ];
    const logBytes = (): number => this.#logBytes;
    new Gauge({
      name: 'etcd_disk_wal_write_bytes_total',
      help: 'Bytes of entries written to the WAL.',
      registers: [registry],
      collect() {
        this.set(logBytes());
      },
    });
    this.#imageWritten = histogram(
      'etcd_disk_backend_commit_duration_seconds',
      'Latency of a backend write, including its sync.',
    );
    const defragmented = 'Duration of requested defragmentations.';
    this.#defragmented = histogram('etcd_disk_backend_defrag_duration_seconds', defragmented, powersOfTwo(0.1, 13));
    const defragmenting = { name: 'etcd_disk_defrag_inflight', help: 'Defragmentations in progress.' };
    this.#defragmenting = new Gauge({ ...defragmenting, registers: [registry] });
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

  observeIntegrity(read: () => IntegrityFigures): void {
    this.#integrity = read;
  }

  logWritten(seconds: number, bytes: number): void {
    for (const histogram of this.#logWritten) histogram.observe(seconds);
    this.#logBytes += bytes;
  }

  imageWritten(seconds: number): void {
    this.#imageWritten.observe(seconds);
  }

  /** Counts and times `work` until it settles. */
  async defragmenting<T>(work: Promise<T>): Promise<T> {
    const startMs = performance.now();
    this.#defragmenting.inc();
    try {
      return await work;
    } finally {
      this.#defragmenting.dec();
      this.#defragmented.observe((performance.now() - startMs) / 1000);
    }
  }
}
