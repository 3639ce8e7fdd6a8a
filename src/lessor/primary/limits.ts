/** The limits on the lease commands that the leader proposes. They are a parameter so that tests can reach them with a few leases. */
import {
  checkpointLeasesPerSecondMax,
  clearCommandsInFlightMax,
  expireCommandsInFlightMax,
  expireKeysPerCommandMax,
  leasesPerCommandMax,
} from '../../base/limits.ts';

/** See `base/limits.ts` for each. */
export interface PrimaryLimits {
  readonly leasesPerCommandMax: number;
  readonly expireKeysPerCommandMax: number;
  readonly expireCommandsInFlightMax: number;
  readonly clearCommandsInFlightMax: number;
  readonly checkpointLeasesPerSecondMax: number;
}

export const defaultPrimaryLimits: PrimaryLimits = {
  leasesPerCommandMax,
  expireKeysPerCommandMax,
  expireCommandsInFlightMax,
  clearCommandsInFlightMax,
  checkpointLeasesPerSecondMax,
};
