/**
 * Checks each member's diagnostic record of expired and revoked leases against the log (L16). It must list exactly the
 * leases that each entry removed, in order, with the right cause and revision.
 */
import type { LeaseHistory } from '../../../../src/core/node/lease-history.ts';
import type { Entry, Index } from '../../../../src/core/raft/entry.ts';
import { fail } from '../fail.ts';
import type { Incarnation } from './incarnations.ts';

const causes = { expired: 'expire', revoked: 'revoke', emptied: 'emptied' } as const;

export class LeaseEndChecks {
  readonly #ended = new Map<Index, readonly Incarnation[]>();
  /** Number of records already checked, per boot of a member. */
  readonly #checkedCounts = new WeakMap<LeaseHistory, number>();

  /** Called on an entry's first application. */
  applied(index: Index, ended: readonly Incarnation[]): void {
    if (ended.length > 0) this.#ended.set(index, ended);
  }

  /**
   * Skips the records of a member with injected memory corruption, so that they are not checked even after it recovers.
   */
  skip(history: LeaseHistory): void {
    this.#checkedCounts.set(history, history.count);
  }

  /** Checks the records that a member added for an entry. `revision` is its revision afterwards. */
  appliedBy(member: string, history: LeaseHistory, { index }: Entry, revision: number): void {
    const from = this.#checkedCounts.get(history) ?? 0;
    this.#checkedCounts.set(history, history.count);
    const expected = (this.#ended.get(index) ?? []).map(({ id, cause }) => `${id} ${cause}`);
    const recorded = [];
    let last = 0;
    for (let number = from; number < history.count; number++) {
      const end = history.revocationAt(number);
      if (end === undefined) continue;
      recorded.push(`${end.id} ${causes[end.cause]}`);
      if (end.keyCount > 0 !== end.revision > last || end.revision > revision) {
        fail('L16', `${member} recorded revision ${end.revision} for the removal of lease ${end.id} by entry ${index}`);
      }
      last = Math.max(last, end.revision);
    }
    if (normalize(recorded) !== normalize(expected)) {
      fail('L16', `${member} recorded for entry ${index}: ${recorded.join()}; expected: ${expected.join()}`);
    }
  }
}

/** Sorts leases that lost their last keys together, because their order is unspecified. */
function normalize(ends: readonly string[]): string {
  const runs: string[][] = [[]];
  for (const end of ends) {
    if (end.endsWith('emptied')) runs.at(-1)?.push(end);
    else runs.push([end], []);
  }
  return runs.flatMap((run) => run.sort()).join();
}
