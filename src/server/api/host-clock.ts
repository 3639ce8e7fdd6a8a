/**
 * Time and randomness for the services, behind an interface that tests replace. The node does not use it: each turn is
 * passed the time.
 */

export interface HostTimer {
  cancel(): void;
}

export interface HostClock {
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Like `nowMs`, but advances only while the event loop is busy. Absent in simulations, where work takes no time. */
  busyMs?(): number;
  /** Runs `callback` once after `ms`. The timer does not keep the process alive. */
  after(ms: number, callback: () => void): HostTimer;
  /** Runs `callback` every `ms`. The timer does not keep the process alive. */
  every(ms: number, callback: () => void): HostTimer;
  /** Returns a number in [0, 1), for jitter. */
  random(): number;
}

export const hostClock: HostClock = {
  nowMs: () => performance.now(),
  busyMs: () => performance.eventLoopUtilization().active,
  after(ms, callback) {
    const timer = setTimeout(callback, ms).unref();
    return { cancel: () => clearTimeout(timer) };
  },
  every(ms, callback) {
    const timer = setInterval(callback, ms).unref();
    return { cancel: () => clearInterval(timer) };
  },
  random: () => Math.random(),
};

/** Waits for `promise`. Returns false if that takes longer than `ms`. */
export function resolvesWithin(clock: HostClock, promise: Promise<void>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => resolve(false));
    void promise.then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}
