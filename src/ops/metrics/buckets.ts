/** Bucket bounds of our histograms. */

/** etcd's bounds for WAL and backend latencies, in seconds. */
export const diskBuckets: number[] = powersOfTwo(0.001, 14);
/** Seconds between a lease's deadline and its expiry. */
export const lagBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60];
export const ratioBuckets = [0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9];
/** Seconds; the bounds of go-grpc-prometheus. */
export const handlingBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export function powersOfTwo(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, power) => first * 2 ** power);
}
