/** Reads metrics in Prometheus' text format. */

interface Sample {
  /** The `le` label of a histogram bucket. */
  readonly bound: number;
  readonly value: number;
}

export class ParsedMetrics {
  readonly #samples = new Map<string, Sample[]>();

  constructor(text: string) {
    for (const line of text.split('\n')) {
      const [, name, labels = '', value = ''] = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/.exec(line) ?? [];
      if (name === undefined) continue;
      const samples = this.#samples.get(name) ?? [];
      const bound = /(?:^|,)\s*le="([^"]*)"/.exec(labels)?.[1] ?? '';
      samples.push({ bound: parseNumber(bound), value: parseNumber(value) });
      this.#samples.set(name, samples);
    }
  }

  /** Returns the sum over all series, or undefined if the metric is missing. */
  value(name: string): number | undefined {
    return this.#samples.get(name)?.reduce((sum, { value }) => sum + value, 0);
  }

  /** Returns the minimum over all series, or undefined if the metric is missing. */
  min(name: string): number | undefined {
    const values = this.#samples.get(name)?.map(({ value }) => value);
    return values === undefined ? undefined : Math.min(...values);
  }

  /** Returns the upper bound of the bucket that holds the 99th percentile over all series; undefined if empty. */
  p99(name: string): number | undefined {
    const counts = new Map<number, number>();
    for (const { bound, value } of this.#samples.get(`${name}_bucket`) ?? []) {
      counts.set(bound, (counts.get(bound) ?? 0) + value);
    }
    const bounds = [...counts].sort(([a], [b]) => a - b);
    const total = bounds.at(-1)?.[1] ?? 0;
    return total === 0 ? undefined : bounds.find(([, count]) => count >= 0.99 * total)?.[0];
  }
}

function parseNumber(text: string): number {
  return Number(text.replace(/^([+-])Inf$/, '$1Infinity'));
}
