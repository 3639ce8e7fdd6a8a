/** Logs slow unary RPCs with etcd's message, at most once every ten seconds. */
import type { Logger } from './logger.ts';

const logIntervalMs = 10_000;
/** Locks and elections block by design, and a cluster status request waits for members that may be down. */
const blockingServices = /^(v3(lock|election)pb\.|leasehold\.v1\.Cluster$)/;

export class SlowRequestLog {
  readonly #slowMs: number;
  readonly #log: Pick<Logger, 'warn'>;
  #loggedAtMs = Number.NEGATIVE_INFINITY;
  /** Slow calls since the last line. */
  #calls = 0;

  constructor(slowMs: number, log: Pick<Logger, 'warn'>) {
    this.#slowMs = slowMs;
    this.#log = log;
  }

  /** Returns a callback for the end of each RPC of a method, or undefined if the method is exempt. */
  observerFor(service: string, method: string): ((code: string, seconds: number) => void) | undefined {
    if (blockingServices.test(service)) return undefined;
    const type = `/${service}/${method}`;
    return (code, seconds) => {
      if (seconds * 1000 > this.#slowMs) this.#record(type, code, seconds);
    };
  }

  #record(type: string, code: string, seconds: number): void {
    this.#calls++;
    const nowMs = performance.now();
    if (nowMs - this.#loggedAtMs < logIntervalMs) return;
    this.#loggedAtMs = nowMs;
    const spent = `${Math.round(seconds * 1000)}ms`;
    this.#log.warn('request stats', { 'response type': type, 'time spent': spent, code, slowCalls: this.#calls });
    this.#calls = 0;
  }
}
