/** Measures operations, their latencies and their CPU time. */
import { cpuSeconds } from '../process-stats.ts';

/** Results of one measurement. */
export interface Measurement {
  readonly operations: number;
  readonly errors: number;
  /** Text of the first error; empty if there was none. */
  readonly firstError: string;
  readonly seconds: number;
  readonly msMedian: number;
  readonly msP99: number;
  readonly msMax: number;
  /** All member processes together. */
  readonly memberCpuSeconds: number;
  /** Cores used by the load's own process. */
  readonly loadCores: number;
}

/** Receives the results of a load. */
export interface Recorder {
  /** Records a successful operation, whose response arrived at `nowMs`. */
  done(sentMs: number, nowMs: number): void;
  failed(text: string): void;
  /** Number of errors so far. */
  readonly errors: number;
}

/** Buckets per power of two, which gives a resolution of 0.8 %. */
const subBuckets = 128;

/** A log-linear histogram. */
class LatencyHistogram {
  readonly #counts = new Uint32Array(64 * subBuckets);
  #count = 0;
  #maxMs = 0;

  add(ms: number): void {
    const micros = Math.max(0, Math.min(2 ** 30, Math.round(ms * 1_000)));
    const scale = Math.max(0, 24 - Math.clz32(micros));
    const bucket = scale * subBuckets + (micros >>> scale);
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1;
    this.#count++;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  /** The quantile `q` in milliseconds; for 1 the largest value. */
  quantile(q: number): number {
    if (q >= 1) return this.#maxMs;
    let left = Math.floor(this.#count * q);
    for (let bucket = 0; bucket < this.#counts.length; bucket++) {
      left -= this.#counts[bucket] as number;
      if (left >= 0) continue;
      const scale = bucket < 2 * subBuckets ? 0 : Math.floor(bucket / subBuckets) - 1;
      return ((bucket - scale * subBuckets) * 2 ** scale) / 1_000;
    }
    return this.#maxMs;
  }
}

/** Measures between `begin` and `end`, and ignores operations outside. */
export class Meter implements Recorder {
  readonly #pids: readonly number[];
  #latencies = new LatencyHistogram();
  #operations = 0;
  #errors = 0;
  #firstError = '';
  #running = false;
  #startMs = 0;
  #memberCpu = 0;
  #ownCpu = process.cpuUsage();
  #measurement: Measurement | undefined;

  constructor(pids: readonly number[]) {
    this.#pids = pids;
  }

  begin(): void {
    this.#latencies = new LatencyHistogram();
    this.#operations = 0;
    this.#memberCpu = cpuSeconds(this.#pids);
    this.#ownCpu = process.cpuUsage();
    this.#startMs = performance.now();
    this.#running = true;
  }

  done(sentMs: number, nowMs: number): void {
    if (!this.#running) return;
    this.#operations++;
    this.#latencies.add(nowMs - sentMs);
  }

  /** Errors always count, even during the warm-up. */
  failed(text: string): void {
    this.#errors++;
    if (this.#firstError === '') this.#firstError = text;
  }

  /** Number since `begin`. */
  get operations(): number {
    return this.#operations;
  }

  get errors(): number {
    return this.#errors;
  }

  end(): void {
    if (!this.#running) return;
    this.#running = false;
    const seconds = (performance.now() - this.#startMs) / 1_000;
    const { user, system } = process.cpuUsage(this.#ownCpu);
    this.#measurement = {
      operations: this.#operations,
      errors: this.#errors,
      firstError: this.#firstError,
      seconds,
      msMedian: this.#latencies.quantile(0.5),
      msP99: this.#latencies.quantile(0.99),
      msMax: this.#latencies.quantile(1),
      memberCpuSeconds: cpuSeconds(this.#pids) - this.#memberCpu,
      loadCores: (user + system) / 1e6 / seconds,
    };
  }

  /** The results, including later errors. */
  result(): Measurement {
    if (this.#measurement === undefined) throw new Error('nothing was measured');
    return { ...this.#measurement, errors: this.#errors, firstError: this.#firstError };
  }
}
