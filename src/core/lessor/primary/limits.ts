/** Limits on the primary's commands. They are a parameter so that tests can reach them with a few leases. */
import {
  checkpointLeasesPerSecondMax,
  clearCommandsInFlightMax,
  expireCommandsInFlightMax,
  expireKeysPerCommandMax,
  leasesPerCommandMax,
} from '../../../base/limits.ts';

/** See `base/limits.ts` for each. */
export const defaultPrimaryLimits = {
  leasesPerCommandMax,
  expireKeysPerCommandMax,
  expireCommandsInFlightMax,
  clearCommandsInFlightMax,
  checkpointLeasesPerSecondMax,
  /** A lease with no more than this time left gets no checkpoint. */
  checkpointRemainingMsMin: 0,
} as const;

export type PrimaryLimits = Readonly<Record<keyof typeof defaultPrimaryLimits, number>>;
