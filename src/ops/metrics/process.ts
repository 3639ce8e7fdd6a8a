/** The metrics of the process and of Node. Most come from prom-client. */
import { collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import { countOpenFiles } from '../../platform/proc.ts';
import { openFilesMax } from '../open-files.ts';
import { register } from './collectors.ts';

/** The sampling interval of the event loop lag. The default of 10 ms would cause most of an idle member's wake-ups. */
const lagIntervalMs = 50;
const sampledLag = /^nodejs_eventloop_lag_(min|max|mean|p\d+)_seconds$/;

export function observeProcess(registry: Registry): void {
  const defaults = new Registry();
  collectDefaultMetrics({ register: defaults, eventLoopMonitoringPrecision: lagIntervalMs });
  for (const { name, help } of defaults.getMetricsAsArray()) {
    const metric = defaults.getSingleMetric(name) as Gauge;
    // prom-client would list all descriptors to count them.
    if (name === 'process_open_fds') observeGauge(registry, name, help, countOpenFiles);
    else if (sampledLag.test(name)) observeLag(registry, name, metric);
    else registry.registerMetric(metric);
  }
  // etcd exports these in addition to the standard process metrics.
  observeGauge(registry, 'os_fd_used', 'Open file descriptors.', countOpenFiles);
  observeGauge(registry, 'os_fd_limit', 'Limit on open file descriptors.', openFilesMax);
}

/** Node reports the time between two samples, so the sampling interval is subtracted. */
function observeLag(registry: Registry, name: string, gauge: Gauge): void {
  register(registry, {
    name,
    async get() {
      const { help, values } = await gauge.get();
      const lags = values.map(({ labels, value }) => ({ labels, value: Math.max(0, value - lagIntervalMs / 1_000) }));
      return { name, help, type: 'gauge', values: lags };
    },
  });
}

function observeGauge(registry: Registry, name: string, help: string, read: () => number | undefined): void {
  new Gauge({
    name,
    help,
    registers: [registry],
    collect() {
      const value = read();
      if (value !== undefined) this.set(value);
    },
  });
}
