/** Quantiles of measurements, shared by the benchmarks in `scripts/` and the fault tests in `cluster/`. */

/** The quantile `q` (0 to 1) of values in any order, without interpolation; 0 if there are none. */
export function quantile(values: ArrayLike<number>, q: number): number {
  return Float64Array.from(values).sort()[Math.min(values.length - 1, Math.floor(values.length * q))] ?? 0;
}

export function median(values: ArrayLike<number>): number {
  return quantile(values, 0.5);
}
