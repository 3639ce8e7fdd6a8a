/** Shows the table of `leasectl locks`, with the first waiters of each lock. */
import { formatHeld, formatParticipant, lockRows } from '../../../client/listing/format.ts';
import type { LockInfo } from '../../../client/listing/read.ts';
import { formatCount, formatTtl, truncate } from '../format.ts';
import { type FoundLock, findLocks, holdersShownMax, readLocks } from '../locks.ts';
import { Listing } from './listing.ts';
import type { TableRow } from './table.ts';

const waitersShownMax = 3;
const participantLengthMax = 120;

export const lockListing = new Listing<FoundLock>({
  sectionId: 'lock-list',
  tableId: 'locks',
  find: findLocks,
  needsAttention: ({ isContended }) => isContended,
  attentionText: 'with waiters',
  readRows: async (locks, isLocal) => (await readLocks(locks, isLocal)).flatMap(toRows),
});

/** Returns a row for each of the first holders. The first row has the waiters. */
function toRows(lock: LockInfo): readonly TableRow[] {
  const { name, holders, waiters } = lock;
  const more = (count: number, noun: string): string[] => (count > 0 ? [`and ${formatCount(count)} more ${noun}`] : []);
  const waiting = [
    ...waiters.slice(0, waitersShownMax).map((each) => truncate(formatParticipant(each), participantLengthMax)),
    ...more(waiters.length - waitersShownMax, 'waiting'),
  ];
  const rows = lockRows(lock, formatTtl).slice(0, holdersShownMax);
  return rows.map(([, kind = '', token = '', remaining = '', , holder = ''], index) => {
    const others = index === rows.length - 1 ? more(holders.length - rows.length, 'holding') : [];
    const waitersCell = index === 0 && waiting.length > 0 ? waiting : '-';
    const holderCell = [truncate(holder, participantLengthMax), ...others];
    return {
      lock: name,
      name,
      cells: [kind, holderCell, formatHeld(holders[index] ?? {}), waitersCell, token, remaining],
    };
  });
}
