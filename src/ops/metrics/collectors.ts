/**
 * Counters and histograms for events that occur 100,000 times per second. Recording an event is a plain addition, whereas prom-client's own
 * types hash labels and allocate on every call. The values are converted to its format at each scrape.
 */
import type { Metric, Registry } from 'prom-client';

/** Labels with their values, printed in this order. Callers keep it alphabetical, as etcd does. */
export type Labels = Readonly<Record<string, string>>;

/** A metric in prom-client's format. */
interface CollectedMetric {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly values: readonly object[];
}

/** The registry uses only `name` and `get`. */
export function register(registry: Registry, metric: { readonly name: string; get(): Promise<CollectedMetric> }): void {
  registry.registerMetric(metric as unknown as Metric);
}

export class CounterSeries {
  readonly labels: Labels;
  #count = 0;

  constructor(labels: Labels = {}) {
    this.labels = labels;
  }

  get count(): number {
    return this.#count;
  }

  add(count: number): void {
    this.#count += count;
  }
}

/** All series of one counter, starting at zero. */
export class CounterVec {
  readonly name: string;
  readonly #help: string;
  readonly #series = new Map<string, CounterSeries>();

  constructor(registry: Registry, name: string, help: string) {
    this.name = name;
    this.#help = help;
    register(registry, this);
  }

  get(): Promise<CollectedMetric> {
    const values = Array.from(this.#series.values(), ({ labels, count }) => ({ labels, value: count }));
    return Promise.resolve({ name: this.name, help: this.#help, type: 'counter', values });
  }

  series(labels: Labels): CounterSeries {
    const key = JSON.stringify(labels);
    const series = this.#series.get(key) ?? new CounterSeries(labels);
    this.#series.set(key, series);
    return series;
  }
}

/** A counter without labels. */
export function createCounter(registry: Registry, name: string, help: string): CounterSeries {
  return new CounterVec(registry, name, help).series({});
}

export class HistogramSeries {
  readonly labels: Labels;
  readonly #bounds: readonly number[];
  /** One count per bucket. The last is for values above all bounds. */
  readonly #counts: number[];
  /** Bucket of the previous value. The search starts here, because consecutive values are usually close. */
  #bucket = 0;
  #sum = 0;
  #count = 0;

  constructor(bounds: readonly number[], labels: Labels) {
    this.labels = labels;
    this.#bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  get sum(): number {
    return this.#sum;
  }

  get count(): number {
    return this.#count;
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let bucket = this.#bucket;
    while (bucket > 0 && !(value > (bounds[bucket - 1] as number))) bucket--;
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++;
    this.#bucket = bucket;
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1;
    this.#sum += value;
    this.#count++;
  }

  /** Number of values up to each bound. */
  cumulativeCounts(): { readonly bound: number; readonly count: number }[] {
    let count = 0;
    return this.#bounds.map((bound, bucket) => {
      count += this.#counts[bucket] as number;
      return { bound, count };
    });
  }
}

/** All series of one histogram. A series without observations is shown only if it has no labels. */
export class HistogramVec {
  readonly name: string;
  readonly #help: string;
  readonly #bounds: readonly number[];
  readonly #series: HistogramSeries[] = [];

  constructor(registry: Registry, name: string, help: string, bounds: readonly number[]) {
    this.name = name;
    this.#help = help;
    this.#bounds = bounds;
    register(registry, this);
  }

  series(labels: Labels): HistogramSeries {
    const series = new HistogramSeries(this.#bounds, labels);
    this.#series.push(series);
    return series;
  }

  get(): Promise<CollectedMetric> {
    const visible = this.#series.filter(({ labels, count }) => count > 0 || Object.keys(labels).length === 0);
    const values = visible.flatMap((series) => this.#lines(series));
    return Promise.resolve({ name: this.name, help: this.#help, type: 'histogram', values });
  }

  #lines(series: HistogramSeries): object[] {
    const { labels, sum, count } = series;
    const line = (suffix: string, value: number, extraLabels: object = {}): object => {
      return { metricName: `${this.name}_${suffix}`, labels: { ...labels, ...extraLabels }, value };
    };
    const buckets = series.cumulativeCounts().map((each) => line('bucket', each.count, { le: each.bound }));
    return [...buckets, line('bucket', count, { le: '+Inf' }), line('sum', sum), line('count', count)];
  }
}

/** A histogram without labels. */
export function createHistogram(
  registry: Registry,
  name: string,
  help: string,
  bounds: readonly number[],
): HistogramSeries {
  return new HistogramVec(registry, name, help, bounds).series({});
}
