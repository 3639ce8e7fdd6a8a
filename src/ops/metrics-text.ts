/** The text that a scraper reads, as prom-client writes it, but in steps: all of it takes some 15 ms. A part of `Metrics`. */
import { Registry } from 'prom-client';
import { stepsMsMax } from '../base/steps.ts';
import { Distributions, register, Tallies } from './tallies.ts';

/** Others have a turn after a text of so many characters. The member's own figures are short, and so all of one moment. */
const longTextMin = 1_000;
/** The calls by method and status alone are more than a thousand. */
export const seriesPerStepMax = 128;
/** Node's figures are slow to collect for the first time. Those of the loop's lag stay in one turn: another scrape would reset them. */
const slowNames = /^nodejs_(?!eventloop_lag)/;
/** `# HELP` and `# TYPE`. */
const headLines = /^[^\n]*\n[^\n]*/;

export async function metricsText(registry: Registry): Promise<string> {
  const texts: string[] = [];
  let beganMs = performance.now();
  for (const { name } of registry.getMetricsAsArray()) {
    let text = '';
    for (const part of await partsOf(registry, name)) {
      const more = await part.getSingleMetricAsString(name);
      text += text === '' ? more : more.replace(headLines, '');
      const isLate = slowNames.test(name) && performance.now() - beganMs > stepsMsMax;
      if (more.length < longTextMin && !isLate) continue;
      await new Promise(setImmediate);
      beganMs = performance.now();
    }
    texts.push(text);
  }
  return `${texts.join('\n\n')}\n`;
}

/** Registries that each have a step's series of one metric, all of one moment. Only tallies and distributions have many. */
async function partsOf(registry: Registry, name: string): Promise<readonly Registry[]> {
  const metric: unknown = registry.getSingleMetric(name);
  if (!(metric instanceof Tallies || metric instanceof Distributions)) return [registry];
  const whole = await metric.get();
  return Array.from({ length: Math.max(1, Math.ceil(whole.values.length / seriesPerStepMax)) }, (_, n) => {
    const part = new Registry();
    const values = whole.values.slice(n * seriesPerStepMax, (n + 1) * seriesPerStepMax);
    register(part, { name, get: () => Promise.resolve({ ...whole, values }) });
    return part;
  });
}
