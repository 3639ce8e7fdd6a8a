/**
 * Replaces the global clocks, timers and `Math.random` with those of the simulated member whose turn is running. A
 * correct node uses none of them. They exist so that code that does use them behaves as it would in production.
 */
import type { Prng } from '../../../src/base/prng.ts';

/** The clocks, timers and randomness of a simulated process. */
export interface Host {
  readonly random: Prng;
  monoMs(): number;
  wallMs(): number;
  /** Runs `step` after `ms` on this host's monotonic clock, unless the process has exited. */
  after(ms: number, step: () => void): void;
}

/** Node's limit: a longer timer fires after 1 ms. */
const timerMsMax = 2 ** 31 - 1;

/** The host whose code is running. Only `asHost` sets it. */
let currentHost: Host | undefined;
let installed = 0;
let restore: (() => void) | undefined;

/** Runs `step` as if in the process of `host`. */
export function asHost<T>(host: Host, step: () => T): T {
  const before = currentHost;
  currentHost = host;
  try {
    return step();
  } finally {
    currentHost = before;
  }
}

/** Calls `run` with the virtual globals installed, and always restores the real ones. */
export function withVirtualGlobals<T>(run: () => T): T {
  if (installed++ === 0) restore = install();
  try {
    return run();
  } finally {
    if (--installed === 0) restore?.();
  }
}

/** The commonly used part of Node's timer handle. */
class Timer {
  readonly host: Host;
  readonly ms: number;
  readonly repeats: boolean;
  readonly step: () => void;
  /** Incremented by `clear` and `refresh`, to invalidate the pending callback. */
  #generation = 0;

  constructor(host: Host, ms: number, repeats: boolean, step: () => void) {
    this.host = host;
    this.ms = ms;
    this.repeats = repeats;
    this.step = step;
    this.refresh();
  }

  refresh(): this {
    const generation = ++this.#generation;
    this.host.after(this.ms, () => {
      if (generation !== this.#generation) return;
      if (this.repeats) this.refresh();
      asHost(this.host, this.step);
    });
    return this;
  }

  clear(): void {
    this.#generation++;
  }

  ref(): this {
    return this;
  }
  unref(): this {
    return this;
  }
  hasRef(): boolean {
    return true;
  }
  [Symbol.dispose](): void {
    this.clear();
  }
}

type Callback = (...args: unknown[]) => void;

function install(): () => void {
  const real = {
    Date: globalThis.Date,
    random: Math.random,
    performanceNow: performance.now,
    setTimeout: globalThis.setTimeout,
    setInterval: globalThis.setInterval,
    setImmediate: globalThis.setImmediate,
    clearTimeout: globalThis.clearTimeout,
    clearInterval: globalThis.clearInterval,
    clearImmediate: globalThis.clearImmediate,
  };
  const wallNow = (): number => Math.floor(currentHost === undefined ? real.Date.now() : currentHost.wallMs());
  class VirtualDate extends real.Date {
    constructor(...args: readonly unknown[]) {
      if (args.length === 0) super(wallNow());
      else super(...(args as [number]));
    }
    static override now(): number {
      return wallNow();
    }
  }
  const timer =
    (repeats: boolean, fallback: Callback) =>
    (callback: Callback, ms?: number, ...args: unknown[]): unknown => {
      if (currentHost === undefined) return (fallback as (...all: unknown[]) => unknown)(callback, ms, ...args);
      const delayMs = ms === undefined || !(ms >= 1) || ms > timerMsMax ? 1 : Math.trunc(ms);
      return new Timer(currentHost, delayMs, repeats, () => callback(...args));
    };
  const clear =
    (fallback: Callback) =>
    (handle: unknown): void => {
      if (handle instanceof Timer) handle.clear();
      else fallback(handle);
    };
  Object.assign(globalThis, {
    Date: VirtualDate,
    setTimeout: timer(false, real.setTimeout as unknown as Callback),
    setInterval: timer(true, real.setInterval as unknown as Callback),
    setImmediate: (callback: Callback, ...args: unknown[]): unknown =>
      currentHost === undefined
        ? (real.setImmediate as unknown as (...all: unknown[]) => unknown)(callback, ...args)
        : new Timer(currentHost, 0, false, () => callback(...args)),
    clearTimeout: clear(real.clearTimeout as unknown as Callback),
    clearInterval: clear(real.clearInterval as unknown as Callback),
    clearImmediate: clear(real.clearImmediate as unknown as Callback),
  });
  Math.random = () => (currentHost === undefined ? real.random() : currentHost.random.unit());
  performance.now = () => (currentHost === undefined ? real.performanceNow.call(performance) : currentHost.monoMs());
  return () => {
    const { random, performanceNow, ...globals } = real;
    Object.assign(globalThis, globals);
    Math.random = random;
    performance.now = performanceNow;
  };
}
