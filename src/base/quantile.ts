/** Quantiles of measurements. */

/** The nearest-rank quantile `q` (0 to 1) of values in any order; 0 if there are none. */
export function quantile(values: ArrayLike<number>, q: number): number {
  return Float64Array.from(values).sort()[Math.max(0, Math.ceil(values.length * q) - 1)] ?? 0;
}

export function median(values: ArrayLike<number>): number {
  return quantile(values, 0.5);
}
