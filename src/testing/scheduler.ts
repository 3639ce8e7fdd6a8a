/** A scheduler for virtual time, in which work takes no time and would never yield. */
import { stepsMsMax } from '../base/steps.ts';
import { Scheduler } from '../platform/scheduler.ts';

export const tasksPerIterationMax = 64;

/** Its clock advances with each reading, so the same tasks wait in every run. */
export function createCountingScheduler(
  tasksPerIteration = tasksPerIterationMax,
  defer?: (callback: () => void) => void,
): Scheduler {
  let readings = 0;
  return new Scheduler(() => (readings++ * stepsMsMax) / tasksPerIteration, defer);
}
