/**
 * Counters and histograms for events that happen a hundred thousand times a second. Each event is a plain addition; a scrape converts the
 * sums to prom-client's metrics, whose own counters hash labels and allocate objects at every call. A part of `Metrics`.
 */
import type { Metric, Registry } from 'prom-client';

/** Labels with their values, printed in this order. Callers keep it alphabetical, as etcd does. */
export type Labels = Readonly<Record<string, string>>;

/** A metric in prom-client's format. */
interface Collected {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly values: readonly object[];
}

/** The registry uses only `name` and `get`. */
export function register(registry: Registry, metric: { readonly name: string; get(): Promise<Collected> }): void {
  registry.registerMetric(metric as unknown as Metric);
}

/** One series of a counter. */
export class Tally {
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
export class Tallies {
  readonly name: string;
  readonly #help: string;
  readonly #series = new Map<string, Tally>();

  constructor(registry: Registry, name: string, help: string) {
    this.name = name;
    this.#help = help;
    register(registry, this);
  }

  get(): Promise<Collected> {
    const values = Array.from(this.#series.values(), ({ labels, count }) => ({ labels, value: count }));
    return Promise.resolve({ name: this.name, help: this.#help, type: 'counter', values });
  }

  series(labels: Labels): Tally {
    const key = JSON.stringify(labels);
    const series = this.#series.get(key) ?? new Tally(labels);
    this.#series.set(key, series);
    return series;
  }
}

/** A counter without labels. */
export function tally(registry: Registry, name: string, help: string): Tally {
  return new Tallies(registry, name, help).series({});
}

/** One series of a histogram. */
export class Distribution {
  readonly labels: Labels;
  readonly #bounds: readonly number[];
  /** One count a bucket; the last is for values above all bounds. */
  readonly #counts: number[];
  /** That of the last value: the next one is mostly near. */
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
  upTo(): { readonly bound: number; readonly count: number }[] {
    let count = 0;
    return this.#bounds.map((bound, bucket) => {
      count += this.#counts[bucket] as number;
      return { bound, count };
    });
  }
}

/** All series of one histogram. A series without observations is shown only if it has no labels. */
export class Distributions {
  readonly name: string;
  readonly #help: string;
  readonly #bounds: readonly number[];
  readonly #series: Distribution[] = [];

  constructor(registry: Registry, name: string, help: string, bounds: readonly number[]) {
    this.name = name;
    this.#help = help;
    this.#bounds = bounds;
    register(registry, this);
  }

  series(labels: Labels): Distribution {
    const made = new Distribution(this.#bounds, labels);
    this.#series.push(made);
    return made;
  }

  get(): Promise<Collected> {
    const shown = this.#series.filter(({ labels, count }) => count > 0 || Object.keys(labels).length === 0);
    const values = shown.flatMap((series) => this.#lines(series));
    return Promise.resolve({ name: this.name, help: this.#help, type: 'histogram', values });
  }

  #lines(series: Distribution): object[] {
    const { labels, sum, count } = series;
    const line = (suffix: string, value: number, own: object = {}): object => {
      return { metricName: `${this.name}_${suffix}`, labels: { ...labels, ...own }, value };
    };
    const buckets = series.upTo().map((each) => line('bucket', each.count, { le: each.bound }));
    return [...buckets, line('bucket', count, { le: '+Inf' }), line('sum', sum), line('count', count)];
  }
}

/** A histogram without labels. */
export function distribution(registry: Registry, name: string, help: string, bounds: readonly number[]): Distribution {
  return new Distributions(registry, name, help, bounds).series({});
}
