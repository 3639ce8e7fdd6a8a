/** Adds the locks and jobs of every client in this process to prom-client's default registry. Import it once. */
import { subscribe } from 'node:diagnostics_channel';
import type { JobRunMessage, JobSkipMessage, LockHoldMessage, LockLossMessage, LockWaitMessage } from 'leasehold';
import { Counter, Histogram } from 'prom-client';

/** Each label value adds time series, so only these become labels: invoice/42 counts as invoice. List your own. */
const groups = new Set(['invoice', 'report', 'once:report']);

function groupOf(name: string): string {
  const [group = ''] = name.split('/', 1);
  return groups.has(group) ? group : 'other';
}

const buckets = [0.005, 0.025, 0.1, 0.5, 2.5, 10, 60, 300, 1_800];
const histogram = (name: string, help: string, ...labels: string[]) =>
  new Histogram({ name, help, buckets, labelNames: ['group', ...labels] });
const counter = (name: string, help: string, ...labels: string[]) =>
  new Counter({ name, help, labelNames: ['group', ...labels] });

const waits = histogram('lock_wait_seconds', 'Time until a request for a lock ended.', 'kind', 'outcome');
subscribe('leasehold:lock:wait', (message) => {
  const { name, kind, outcome, duration } = message as LockWaitMessage;
  waits.observe({ group: groupOf(name), kind, outcome }, duration / 1_000);
});

const holds = histogram('lock_hold_seconds', 'Time for which a lock was held.', 'kind');
subscribe('leasehold:lock:hold', (message) => {
  const { name, kind, duration } = message as LockHoldMessage;
  holds.observe({ group: groupOf(name), kind }, duration / 1_000);
});

const losses = counter('lock_losses_total', 'Locks that were lost before their release.', 'kind', 'cause');
subscribe('leasehold:lock:loss', (message) => {
  const { name, kind, cause } = message as LockLossMessage;
  losses.inc({ group: groupOf(name), kind, cause });
});

const runs = histogram('job_run_seconds', 'Duration of the runs in this process.', 'result');
subscribe('leasehold:job:run', (message) => {
  const { name, result, duration = 0 } = message as JobRunMessage;
  runs.observe({ group: groupOf(name), result }, duration / 1_000);
});

const skips = counter('job_skips_total', 'Calls of once that did not run their job.', 'reason');
subscribe('leasehold:job:skip', (message) => {
  const { name, reason } = message as JobSkipMessage;
  skips.inc({ group: groupOf(name), reason });
});
