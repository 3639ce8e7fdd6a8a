/** Combines the voters' sizes into the cluster's limits. `LocalSpace` defines the three capacities. */
import type { SpaceStatus } from '../peer-message.ts';

export interface ClusterLimits {
  /** The quota for commands. A write needs only a majority, so this is the largest that a majority allows. */
  readonly writeQuotaBytes: number;
  /** The space that teams share: until a majority reaches its quota or has a shortage. */
  readonly sharedBytes: number;
  /** Every member stores the history, so it must fit the smallest quota. */
  readonly historyQuotaBytes: number;
  /** History must fit every voter's disk, but only a majority's free space, which other programs can take. */
  readonly historyCapacityBytes: number;
}

/** `reports` has the last report of each voter, including this member, or undefined if it has never sent one. */
export function clusterLimits(
  own: SpaceStatus,
  reports: readonly (SpaceStatus | undefined)[],
  isOwnDiskFull: boolean,
): ClusterLimits {
  // A compaction cannot be undone, so an unknown voter is assumed to be like this member, with unlimited free space.
  const voters = reports.map((report) => report ?? { ...own, capacityBytes: Infinity, safeCapacityBytes: Infinity });
  const quotas = voters.map(({ quotaBytes }) => quotaBytes);
  // Only the leader's limits lead to a compaction. If another program has filled its disk completely, that would lose
  // history without freeing anything, so free space then sets no limit.
  const safeBytes = isOwnDiskFull ? Infinity : majorityValue(voters.map(({ safeCapacityBytes }) => safeCapacityBytes));
  return {
    writeQuotaBytes: majorityValue(quotas),
    sharedBytes: Math.min(majorityValue(quotas), majorityValue(voters.map(({ capacityBytes }) => capacityBytes))),
    historyQuotaBytes: Math.min(...quotas),
    historyCapacityBytes: Math.min(safeBytes, ...voters.map(({ diskCapacityBytes }) => diskCapacityBytes)),
  };
}

/** The highest value that a majority has or exceeds. */
function majorityValue(values: readonly number[]): number {
  return values.toSorted((a, b) => b - a)[Math.floor(values.length / 2)] ?? Infinity;
}
