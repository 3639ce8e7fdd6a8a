/**
 * Decides whether a member's resources grew during a soak run. The samples are split into thirds. The first is the
 * warm-up, in which caches fill. The other two are compared by their medians, which a repair or a burst of connections
 * does not move.
 */
import { median } from '../../../src/base/quantile.ts';

const resources = {
  /**
   * After a full garbage collection, and without compiled code, which grows for a long time. The tail of the Raft log
   * may still be filling after the warm-up, by up to 1.1 MiB in a third.
   */
  heapKiB: { description: 'KiB of heap', growthMax: 2_048 },
  /** Clients and peers open connections on demand. */
  openFiles: { description: 'open files', growthMax: 8 },
  /** WAL segments and the backend's tables come and go. */
  dataFiles: { description: 'files in the data directory', growthMax: 8 },
  /** A histogram appears with its first observation, and has about 20 series. */
  metricSeries: { description: 'metric series', growthMax: 40 },
} as const;

type Resource = keyof typeof resources;
const resourceNames = Object.keys(resources) as Resource[];
export type Usage = Readonly<Record<Resource, number>>;

export interface Trend {
  readonly resource: Resource;
  /** The median of each third of the samples. */
  readonly medians: readonly [number, number, number];
}

/** Each third must span a round of the six operations. */
const samplesMin = 18;

/** Returns the trend of each resource, and a violation for each that grew. Too few samples are a violation too. */
export function checkGrowth(samples: readonly Usage[]): {
  readonly trends: readonly Trend[];
  readonly violations: readonly string[];
} {
  if (samples.length < samplesMin) {
    const text = `growth is unchecked: the run had ${samples.length} operations, and needs ${samplesMin}; raise --minutes`;
    return { trends: [], violations: [text] };
  }
  const trends = resourceNames.map((resource): Trend => {
    const values = samples.map((sample) => sample[resource]);
    const third = (n: number): number => median(values.slice((n * values.length) / 3, ((n + 1) * values.length) / 3));
    return { resource, medians: [third(0), third(1), third(2)] };
  });
  const violations = trends.flatMap((trend) => {
    const { growthMax } = resources[trend.resource];
    const growth = trend.medians[2] - trend.medians[1];
    return growth > growthMax ? [`growth of ${growth}, above the limit of ${growthMax}: ${describeTrend(trend)}`] : [];
  });
  return { trends, violations };
}

export function describeTrend({ resource, medians }: Trend): string {
  return `${medians.join(', ')} ${resources[resource].description}, by third of the run`;
}

export function describeUsage(usage: Usage): string {
  return resourceNames.map((resource) => `${usage[resource]} ${resources[resource].description}`).join(', ');
}
