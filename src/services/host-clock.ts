/**
 * Time and randomness for services, as a port: the host's own, or a test's. The node needs neither, as each of its turns is given the time.
 */

/** A scheduled step. */
export interface HostTimer {
  cancel(): void;
}

export interface HostClock {
  /** Milliseconds from some fixed point; never goes back. */
  nowMs(): number;
  /** Like `nowMs`, but stands still while the event loop is idle. Missing in simulated time, where work takes none. */
  busyMs?(): number;
  /** Runs `step` once, after `ms`. Keeps no process alive. */
  after(ms: number, step: () => void): HostTimer;
  /** Runs `step` every `ms`. Keeps no process alive. */
  every(ms: number, step: () => void): HostTimer;
  /** In [0, 1). Spreads steps that would otherwise run at once. */
  random(): number;
}

/** The host's own. */
export const hostClock: HostClock = {
  nowMs: () => performance.now(),
  busyMs: () => performance.eventLoopUtilization().active,
  after(ms, step) {
    const timer = setTimeout(step, ms).unref();
    return { cancel: () => clearTimeout(timer) };
  },
  every(ms, step) {
    const timer = setInterval(step, ms).unref();
    return { cancel: () => clearInterval(timer) };
  },
  random: () => Math.random(),
};

/** Waits for `step`; false if it takes longer than `ms`. */
export function within(clock: HostClock, step: Promise<void>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => resolve(false));
    void step.then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}
