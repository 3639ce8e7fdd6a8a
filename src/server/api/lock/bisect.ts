/** Binary search over indexes. */

/** Returns the first index in [from, to) that satisfies `isReached`, or `to`. All later indexes must satisfy it too. */
export function bisect(from: number, to: number, isReached: (index: number) => boolean): number {
  let [low, high] = [from, to];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
