/** The primary's batch and rate limits. They are a parameter so that tests can reach them with a few leases. */
import {
  checkpointLeasesPerSecondMax,
  clearCommandsInFlightMax,
  expireCommandsInFlightMax,
  expireKeysPerCommandMax,
  leasesPerCommandMax,
} from '../../base/limits.ts';

/** See `base/limits.ts` for each. */
export const defaultPrimaryLimits = {
  leasesPerCommandMax,
  expireKeysPerCommandMax,
  expireCommandsInFlightMax,
  clearCommandsInFlightMax,
  checkpointLeasesPerSecondMax,
};

export type PrimaryLimits = Readonly<typeof defaultPrimaryLimits>;
