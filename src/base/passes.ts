/** Passes of a load over arrays of numbers, in steps: a member that installs a snapshot serves in between. */

/** Items of a step, and how many of them are as much work as a small record. */
export const itemsPerStep = 1_024;
export const itemsPerRecord = 32;

/** Visits the indexes in [from, to), a stretch at a time. Each step yields its work, counted in small records. */
export function* passing(
  from: number,
  to: number,
  visit: (start: number, end: number) => void,
): Generator<number, void> {
  for (let start = from; start < to; start += itemsPerStep) {
    const end = Math.min(to, start + itemsPerStep);
    visit(start, end);
    yield (end - start) / itemsPerRecord;
  }
}
