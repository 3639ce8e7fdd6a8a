/**
 * The metric types and their registry. Some events occur 100,000 times per second, and prom-client hashes labels and
 * allocates for each. We therefore have our own counters and histograms, which only add numbers, and convert them to
 * prom-client's format at each scrape.
 */
import { Counter, Gauge, type Metric, Registry } from 'prom-client';

/** Labels with their values, printed in this order. Callers keep it alphabetical, as etcd does. */
export type Labels = Readonly<Record<string, string>>;

/** A metric in prom-client's format. */
interface CollectedMetric {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly values: readonly object[];
}

/** prom-client needs only `name` and `get` of a metric. */
interface Collector {
  readonly name: string;
  /** Metrics that show more of what `get` has collected. They are rendered after this one. */
  readonly related?: readonly Collector[];
  get(): Promise<CollectedMetric>;
}

/** etcd's bucket bounds for WAL and backend latencies, in seconds. */
export const diskBuckets: readonly number[] = powersOfTwo(0.001, 14);

export function powersOfTwo(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, power) => first * 2 ** power);
}

/** `observe…` callbacks run at each scrape. As in Prometheus's Go client, a `Vec` is a metric with labels. */
export class MetricRegistry extends Registry {
  add<T extends Collector>(metric: T): T {
    for (const each of [metric, ...(metric.related ?? [])]) this.registerMetric(each as unknown as Metric);
    return metric;
  }

  counter(name: string, help: string): CounterSeries {
    return this.counterVec(name, help).series({});
  }

  counterVec(name: string, help: string): CounterVec {
    return this.add(new CounterVec(name, help));
  }

  histogram(name: string, help: string, bounds: readonly number[]): HistogramSeries {
    return this.histogramVec(name, help, bounds).series({});
  }

  histogramVec(name: string, help: string, bounds: readonly number[]): HistogramVec {
    return this.add(new HistogramVec(name, help, bounds));
  }

  /** A gauge that is always 1, and carries its information in its labels. */
  info(name: string, help: string, labels: Labels): void {
    this.observeGaugeVec(name, help, Object.keys(labels), (gauge) => gauge.set(labels, 1));
  }

  /** If `read` returns undefined, the gauge keeps its last value. */
  observeGauge(name: string, help: string, read: () => number | boolean | undefined): void {
    const collect = (): void => {
      const value = read();
      if (value !== undefined) gauge.set(Number(value));
    };
    const gauge = new Gauge({ name, help, registers: [this], collect });
  }

  observeGaugeVec(name: string, help: string, labelNames: readonly string[], fill: (gauge: Gauge) => void): void {
    new Gauge({ name, help, labelNames, registers: [this], collect: refillWith(fill) });
  }

  observeCounter(name: string, help: string, read: () => number): void {
    this.observeCounterVec(name, help, [], (counter) => counter.inc(read()));
  }

  observeCounterVec(name: string, help: string, labelNames: readonly string[], fill: (counter: Counter) => void): void {
    new Counter({ name, help, labelNames, registers: [this], collect: refillWith(fill) });
  }
}

/** Returns a `collect` callback for prom-client that drops the series of the previous scrape first. */
function refillWith<T extends Counter | Gauge>(fill: (metric: T) => void): (this: T) => void {
  return function () {
    this.reset();
    fill(this);
  };
}

export class CounterSeries {
  readonly labels: Labels;
  count = 0;

  constructor(labels: Labels) {
    this.labels = labels;
  }

  add(count: number): void {
    this.count += count;
  }
}

/** All series of one counter, starting at zero. */
export class CounterVec {
  readonly name: string;
  readonly #help: string;
  readonly #series = new Map<string, CounterSeries>();

  constructor(name: string, help: string) {
    this.name = name;
    this.#help = help;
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

export class HistogramSeries {
  readonly labels: Labels;
  readonly #bounds: readonly number[];
  /** One count per bucket. The last is for values above all bounds. */
  readonly #counts: number[];
  /** Bucket of the previous value. The search starts here, because consecutive values are usually close. */
  #bucket = 0;
  sum = 0;
  count = 0;

  constructor(bounds: readonly number[], labels: Labels) {
    this.labels = labels;
    this.#bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let bucket = this.#bucket;
    while (bucket > 0 && !(value > (bounds[bucket - 1] as number))) bucket--;
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++;
    this.#bucket = bucket;
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1;
    this.sum += value;
    this.count++;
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
  readonly #series = new Set<HistogramSeries>();

  constructor(name: string, help: string, bounds: readonly number[]) {
    this.name = name;
    this.#help = help;
    this.#bounds = bounds;
  }

  /** Adds a new series at each call, so the caller must keep the result. */
  series(labels: Labels): HistogramSeries {
    const series = new HistogramSeries(this.#bounds, labels);
    this.#series.add(series);
    return series;
  }

  remove(series: HistogramSeries): void {
    this.#series.delete(series);
  }

  get(): Promise<CollectedMetric> {
    const visible = [...this.#series].filter(({ labels, count }) => count > 0 || Object.keys(labels).length === 0);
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
