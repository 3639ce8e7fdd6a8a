/** Measures operations, their latencies and their CPU time. */
import { cpuSeconds } from '../process-stats.ts';

/** Results of one measurement. */
export interface Measured {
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
export interface Told {
  /** An operation succeeded; `nowMs` is when its answer came. */
  done(sentMs: number, nowMs: number): void;
  failed(text: string): void;
  /** Number of errors so far. */
  readonly errors: number;
}

/** Steps per power of two, which gives a resolution of 0.8 %. */
const parts = 128;

/** A histogram of latencies whose steps grow with the time. */
class Times {
  readonly #counts = new Uint32Array(64 * parts);
  #count = 0;
  #maxMs = 0;

  add(ms: number): void {
    const micros = Math.max(0, Math.min(2 ** 30, Math.round(ms * 1_000)));
    const scale = Math.max(0, 24 - Math.clz32(micros));
    const column = scale * parts + (micros >>> scale);
    this.#counts[column] = (this.#counts[column] as number) + 1;
    this.#count++;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  /** The quantile `q` in milliseconds; for 1 the largest value. */
  quantile(q: number): number {
    if (q >= 1) return this.#maxMs;
    let left = Math.floor(this.#count * q);
    for (let column = 0; column < this.#counts.length; column++) {
      left -= this.#counts[column] as number;
      if (left >= 0) continue;
      const scale = column < 2 * parts ? 0 : Math.floor(column / parts) - 1;
      return ((column - scale * parts) * 2 ** scale) / 1_000;
    }
    return this.#maxMs;
  }
}

/** Measures between `begin` and `end`, and ignores operations outside. */
export class Meter implements Told {
  readonly #pids: readonly number[];
  #times = new Times();
  #operations = 0;
  #errors = 0;
  #firstError = '';
  #on = false;
  #beganMs = 0;
  #memberCpu = 0;
  #ownCpu = process.cpuUsage();
  #measured: Measured | undefined;

  constructor(pids: readonly number[]) {
    this.#pids = pids;
  }

  begin(): void {
    this.#times = new Times();
    this.#operations = 0;
    this.#memberCpu = cpuSeconds(this.#pids);
    this.#ownCpu = process.cpuUsage();
    this.#beganMs = performance.now();
    this.#on = true;
  }

  done(sentMs: number, nowMs: number): void {
    if (!this.#on) return;
    this.#operations++;
    this.#times.add(nowMs - sentMs);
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
    if (!this.#on) return;
    this.#on = false;
    const seconds = (performance.now() - this.#beganMs) / 1_000;
    const { user, system } = process.cpuUsage(this.#ownCpu);
    this.#measured = {
      operations: this.#operations,
      errors: this.#errors,
      firstError: this.#firstError,
      seconds,
      msMedian: this.#times.quantile(0.5),
      msP99: this.#times.quantile(0.99),
      msMax: this.#times.quantile(1),
      memberCpuSeconds: cpuSeconds(this.#pids) - this.#memberCpu,
      loadCores: (user + system) / 1e6 / seconds,
    };
  }

  /** The results, including later errors. */
  result(): Measured {
    if (this.#measured === undefined) throw new Error('nothing was measured');
    return { ...this.#measured, errors: this.#errors, firstError: this.#firstError };
  }
}
