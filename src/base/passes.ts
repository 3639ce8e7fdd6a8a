/** Passes of a load over arrays of numbers, in steps: a member that installs a snapshot serves in between. */

/** Items of a step, and how many of them are as much work as a small record. */
export const itemsPerStep = 1_024;
export const itemsPerRecord = 32;
/** Numbers that are only copied or tested, in order: so many are as much work as an item. */
export const numbersPerItem = 8;

/** Visits the indexes in [from, to), a stretch at a time. Each step yields its work, counted in small records. `perItem`: indexes. */
export function* passing(
  from: number,
  to: number,
  visit: (start: number, end: number) => void,
  perItem = 1,
): Generator<number, void> {
  for (let start = from; start < to; start += perItem * itemsPerStep) {
    const end = Math.min(to, start + perItem * itemsPerStep);
    visit(start, end);
    yield (end - start) / (perItem * itemsPerRecord);
  }
}
