/** Metrics for slow disks, broken links and slow leaders. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { Problem, ProblemKind } from '../../node/health/health.ts';

export interface HealthStats {
  readonly members: readonly bigint[];
  readonly problems: readonly Problem[];
  readonly slowLeaderTransfers: number;
  /** How long the unfinished write to each has been running, or 0. */
  readonly pendingMs: { readonly wal: number; readonly backend: number };
}

const kinds: readonly ProblemKind[] = ['slow_disk', 'hung_disk', 'slow_link', 'one_way_link', 'unreachable', 'cut_off'];

export class HealthMetrics {
  /** Read at each scrape. */
  stats = (): HealthStats => ({
    members: [],
    problems: [],
    slowLeaderTransfers: 0,
    pendingMs: { wal: 0, backend: 0 },
  });

  constructor(registry: Registry) {
    const stats = (): HealthStats => this.stats();
    new Gauge({
      name: 'leasehold_member_problem',
      help: `1 while this member observes a problem of the given member, or of the link to it: ${kinds.join(', ')}.`,
      labelNames: ['member', 'problem'],
      registers: [registry],
      collect() {
        const { members, problems } = stats();
        this.reset();
        for (const member of members)
          for (const problem of kinds) this.set({ member: member.toString(16), problem }, 0);
        for (const { member, kind } of problems) this.set({ member: member.toString(16), problem: kind }, 1);
      },
    });
    new Gauge({
      name: 'leasehold_disk_write_pending_seconds',
      help: 'Age of the unfinished write to the WAL or the backend, or 0. The latency histograms count only finished writes.',
      labelNames: ['file'],
      registers: [registry],
      collect() {
        for (const [file, ms] of Object.entries(stats().pendingMs)) this.set({ file }, ms / 1_000);
      },
    });
    new Counter({
      name: 'leasehold_slow_leader_transfers_total',
      help: 'Times that this member began to give up leadership because it was much slower than the others.',
      registers: [registry],
      collect() {
        this.reset();
        this.inc(stats().slowLeaderTransfers);
      },
    });
  }
}
