/**
 * Renders the Prometheus text format as prom-client does, but in steps, because the whole page would block for about 15
 * ms.
 */

import type { Registry } from 'prom-client';
import type { Scheduler } from '../../platform/scheduler.ts';
import { CounterVec, HistogramVec, MetricRegistry } from './collectors.ts';
import { NamedGauge, type Scraper } from './named-gauge.ts';

/** Rendering may yield after a metric this long. The gauges of Raft and the store are shorter and share a step. */
const longTextMin = 1_000;
/** The RPC counters by method and status alone have over a thousand series. */
export const seriesPerStepMax = 128;
/**
 * Node.js's metrics are slow to collect at first, so rendering may yield after them too. The event loop lag gauges are
 * excluded: they share one measurement, which a concurrent scrape would reset.
 */
const slowNames = /^nodejs_(?!eventloop_lag)/;
/** `# HELP` and `# TYPE`. */
const headerLines = /^[^\n]*\n[^\n]*/;

export async function renderMetrics(registry: Registry, scheduler: Scheduler, scraper?: Scraper): Promise<string> {
  const texts: string[] = [];
  for (const { name } of registry.getMetricsAsArray()) {
    let text = '';
    for (const stepRegistry of await splitMetric(registry, name, scraper)) {
      const chunk = await stepRegistry.getSingleMetricAsString(name);
      text += text === '' ? chunk : chunk.replace(headerLines, '');
      if (chunk.length >= longTextMin || slowNames.test(name)) await scheduler.pauseInOrder('metrics');
    }
    texts.push(text);
  }
  return `${texts.join('\n\n')}\n`;
}

/** Copies a metric's series into one registry per step. Only the types named here have many series. */
async function splitMetric(
  registry: Registry,
  name: string,
  scraper: Scraper | undefined,
): Promise<readonly Registry[]> {
  const metric: unknown = registry.getSingleMetric(name);
  const isLong = metric instanceof CounterVec || metric instanceof HistogramVec || metric instanceof NamedGauge;
  if (!isLong) return [registry];
  const collected = await metric.get(scraper);
  return Array.from({ length: Math.max(1, Math.ceil(collected.values.length / seriesPerStepMax)) }, (_, n) => {
    const stepRegistry = new MetricRegistry();
    const values = collected.values.slice(n * seriesPerStepMax, (n + 1) * seriesPerStepMax);
    stepRegistry.add({ name, get: () => Promise.resolve({ ...collected, values }) });
    return stepRegistry;
  });
}
