/** A clock whose offset between two processes stays the same while both run. */

/** The Unix time at which this process started, plus the monotonic time since, in whole milliseconds. */
export function steadyClockMs(): number {
  return Math.round(performance.timeOrigin + performance.now());
}
