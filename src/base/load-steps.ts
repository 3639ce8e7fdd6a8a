/**
 * Splits loops over large arrays into steps, so that a member keeps serving while it loads a snapshot. Each step yields
 * its cost in work units. One unit is the cost of loading one backend record of less than 512 bytes.
 */

/** An item is one array element that needs a little work, such as a key to compare. */
export const itemsPerStep = 1_024;
export const itemsPerWorkUnit = 32;

/** Visits [from, to) in subranges, and yields the work units of each. `perItem` indexes count as one item. */
export function* visitInSteps(
  from: number,
  to: number,
  visit: (start: number, end: number) => void,
  perItem = 1,
): Generator<number, void> {
  for (let start = from; start < to; start += perItem * itemsPerStep) {
    const end = Math.min(to, start + perItem * itemsPerStep);
    visit(start, end);
    yield (end - start) / (perItem * itemsPerWorkUnit);
  }
}
