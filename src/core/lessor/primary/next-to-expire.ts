/** Finds the leases that will expire first, for display to operators. */
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import type { LeaseTable } from './lease-table.ts';

/** The scan yields to other work after this many slots, which take about 0.1 ms. */
const slotsPerStep = 8_192;

/**
 * Returns up to `countMax` leases in deadline order. Those without a known deadline come last, by checkpointed or else
 * granted TTL.
 */
export function* findNextToExpire(
  table: LeaseTable,
  primary: { deadlineMsOf(slot: number): number },
  countMax: number,
): Steps<LeaseId[]> {
  const pauses = new PauseCounter(slotsPerStep);
  const found: { readonly id: LeaseId; readonly order: number }[] = [];
  let cutoff = Number.POSITIVE_INFINITY;
  for (let slot = 0; slot < table.slotCount; slot++) {
    if (pauses.due()) yield;
    if (!table.isLive(slot)) continue;
    const order =
      primary.deadlineMsOf(slot) || unknownDeadlineBase + (table.remainingMsAt(slot) || table.grantedMsAt(slot));
    if (order >= cutoff) continue;
    found.splice(upperBound(order, found), 0, { id: table.idAt(slot), order });
    if (found.length > countMax) found.pop();
    if (found.length === countMax) cutoff = found.at(-1)?.order ?? 0;
  }
  return found.map(({ id }) => id);
}

/** Greater than every deadline, and still exact when the largest TTL is added. */
const unknownDeadlineBase = 2 ** 52;

/** Returns the position after all elements whose order is at most `order`. */
function upperBound(order: number, sorted: readonly { readonly order: number }[]): number {
  let [from, to] = [0, sorted.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((sorted[middle]?.order ?? 0) <= order) from = middle + 1;
    else to = middle;
  }
  return from;
}
