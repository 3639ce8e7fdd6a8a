/** The metrics of the process and of Node. Most come from prom-client. */
import { collectDefaultMetrics, type Gauge, Registry } from 'prom-client';
import { countOpenFiles } from '../../platform/proc.ts';
import { openFilesMax } from '../../transport/socket/open-files.ts';
import type { MetricRegistry } from './collectors.ts';

/** The sampling interval of the event loop lag. The default of 10 ms would cause most of an idle member's wake-ups. */
const lagIntervalMs = 50;
const sampledLag = /^nodejs_eventloop_lag_(min|max|mean|p\d+)_seconds$/;

/** prom-client's observers cannot be stopped, so a process that starts its member again reuses them. */
let defaults: Registry | undefined;

export function observeProcess(registry: MetricRegistry): void {
  if (defaults === undefined) {
    defaults = new Registry();
    collectDefaultMetrics({ register: defaults, eventLoopMonitoringPrecision: lagIntervalMs });
  }
  for (const { name, help } of defaults.getMetricsAsArray()) {
    const metric = defaults.getSingleMetric(name) as Gauge;
    // prom-client would list all descriptors to count them.
    if (name === 'process_open_fds') registry.observeGauge(name, help, countOpenFiles);
    else if (sampledLag.test(name)) observeLag(registry, name, metric);
    else registry.registerMetric(metric);
  }
  // etcd exports these in addition to the standard process metrics.
  registry.observeGauge('os_fd_used', 'Open file descriptors.', countOpenFiles);
  registry.observeGauge('os_fd_limit', 'Limit on open file descriptors.', openFilesMax);
}

/** Node reports the whole time between two runs of its sampling timer. The lag is what exceeds the timer's interval. */
function observeLag(registry: MetricRegistry, name: string, gauge: Gauge): void {
  registry.add({
    name,
    async get() {
      const { help, values } = await gauge.get();
      const lags = values.map(({ labels, value }) => ({ labels, value: Math.max(0, value - lagIntervalMs / 1_000) }));
      return { name, help, type: 'gauge', values: lags };
    },
  });
}
