/**
 * The member's metrics registry, and its counters and histograms for leases. It uses etcd's names where they exist, so
 * that etcd's dashboards and alerts work. `src/server/monitoring/node-metrics.ts` adds the gauges that read the
 * member's state at each scrape.
 */

import { etcdClusterVersion, etcdVersion } from '../../base/version.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import type { SlowRequestLog } from '../log/slow-requests.ts';
import { AccessMetrics } from './access.ts';
import { ClientMetrics } from './clients.ts';
import { type CounterSeries, MetricRegistry, powersOfTwo } from './collectors.ts';
import { DiskMetrics } from './disk.ts';
import { EtcdCounters } from './etcd-counters.ts';
import type { Scraper } from './named-gauge.ts';
import { PeerMetrics } from './peers.ts';
import { observeProcess } from './process.ts';
import { renderMetrics } from './render.ts';
import { type RpcMeter, RpcMetrics } from './rpc.ts';

/** Totals since the process started. */
export interface LeaseTotals {
  /** The uptime at which the totals were read. */
  readonly upMs: number;
  readonly renewals: number;
  readonly expiries: number;
  /** Sum of the delays between deadline and expiry. */
  readonly expiryLagMs: number;
}

const pastTotalsMax = 60;

export class Metrics {
  readonly registry = new MetricRegistry();
  readonly etcd = new EtcdCounters(this.registry);
  readonly disk = new DiskMetrics(this.registry);
  readonly peers = new PeerMetrics(this.registry);
  readonly clients = new ClientMetrics(this.registry);
  readonly access = new AccessMetrics(this.registry);
  /** What `sampleTotals` has recorded, oldest first. */
  readonly pastTotals: LeaseTotals[] = [];
  readonly #rpc: RpcMetrics;
  readonly #granted = this.#counter('etcd_debugging_lease_granted_total', 'Leases granted by this member.');
  readonly #revoked = this.#counter('etcd_debugging_lease_revoked_total', 'Leases revoked by clients of this member.');
  readonly #renewed = this.#counter('etcd_debugging_lease_renewed_total', 'Lease renewals served by this member.');
  readonly #expired = this.#counter('etcd_debugging_server_lease_expired_total', 'Leases expired.');
  readonly #checkpoints = this.#counter('lease_checkpoint_total', 'Remaining TTLs written to the log.');
  readonly #connectionsRefused = this.#counter(
    'client_connections_refused_total',
    'Client connections rejected at a connection limit.',
  );
  readonly #ttl = this.registry.histogram(
    'etcd_debugging_lease_ttl_total',
    'TTLs of granted leases, in seconds.',
    powersOfTwo(1, 24),
  );
  readonly #lag = this.registry.histogram(
    'lease_expiry_lag_seconds',
    'Delay between the deadline of a lease and its expiry.',
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60],
  );
  readonly #margin = this.registry.histogram(
    'lease_keepalive_margin_seconds',
    'Remaining time of a lease when a renewal arrived.',
    powersOfTwo(0.125, 16),
  );
  readonly #marginRatio = this.registry.histogram(
    'lease_keepalive_margin_ratio',
    'Remaining time of a lease when a renewal arrived, as a fraction of its TTL.',
    [0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9],
  );

  /** `processMetrics` adds memory, CPU and event loop lag. */
  constructor(options: { readonly processMetrics?: boolean; readonly slowRequestLog?: SlowRequestLog } = {}) {
    this.#rpc = new RpcMetrics(this.registry, this.etcd, options.slowRequestLog);
    this.registry.info('etcd_server_version', 'The etcd version that this member reports.', {
      server_version: etcdVersion,
    });
    const clusterVersion = etcdClusterVersion.split('.').slice(0, 2).join('.');
    this.registry.info('etcd_cluster_version', 'The etcd cluster version that this member reports.', {
      cluster_version: clusterVersion,
    });
    if (options.processMetrics === true) observeProcess(this.registry);
  }

  /** The counters of a method, with all series starting at zero. */
  rpc(service: string, method: string, type: string): RpcMeter {
    return this.#rpc.meter(service, method, type);
  }

  leaseGranted(ttlSeconds: number): void {
    this.#granted.add(1);
    this.#ttl.observe(ttlSeconds);
  }

  leaseRevoked(): void {
    this.#revoked.add(1);
  }

  leaseRenewed(count = 1): void {
    this.#renewed.add(count);
  }

  /** Records a renewal that reached the primary lessor with `remainingMs` of the lease's `grantedMs` left. */
  keepAliveMargin(remainingMs: number, grantedMs: number): void {
    this.#margin.observe(remainingMs / 1000);
    this.#marginRatio.observe(remainingMs / grantedMs);
  }

  /** Records an expiry that was applied `lagMs` after the lease's deadline. */
  leaseExpired(lagMs: number): void {
    this.#expired.add(1);
    this.#lag.observe(lagMs / 1000);
  }

  /** Returns the totals shown in status reports. */
  leaseTotals(): LeaseTotals {
    const [upMs, expiryLagMs] = [performance.now(), this.#lag.sum * 1000].map(Math.round) as [number, number];
    return { upMs, renewals: this.#renewed.count, expiries: this.#lag.count, expiryLagMs };
  }

  /** Called every few seconds, so that status reports can show recent history. */
  sampleTotals(): void {
    if (this.pastTotals.push(this.leaseTotals()) > pastTotalsMax) this.pastTotals.shift();
  }

  leasesCheckpointed(count: number): void {
    this.#checkpoints.add(count);
  }

  connectionRefused(): void {
    this.#connectionsRefused.add(1);
  }

  /** Renders the body of /metrics, with its content type. */
  async page(scheduler: Scheduler, scraper?: Scraper): Promise<{ readonly type: string; readonly text: string }> {
    return { type: this.registry.contentType, text: await renderMetrics(this.registry, scheduler, scraper) };
  }

  #counter(name: string, help: string): CounterSeries {
    return this.registry.counter(name, help);
  }
}
