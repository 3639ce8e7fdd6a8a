/** Planted bugs in the wait queues of locks and elections. */
import { edit, type Mutant } from '../mutant.ts';

const queue = 'src/state/lock/queue.ts';
const lockInvariants = ['F3', 'F1', 'F2', 'F4'];

export const lockMutants: readonly Mutant[] = [
  {
    id: 'M39',
    what: 'a woken candidate does not check that its own key still exists',
    edits: [
      edit(
        queue,
        "    if (readFirst(state, defaultRange(key))?.createRevision !== createRevision) return 'gone';\n",
        '',
      ),
    ],
    caughtBy: lockInvariants,
    searches: ['sim:usual'],
  },
  {
    id: 'Y1',
    what: 'every new candidate acquires the lock immediately',
    edits: [
      edit(
        queue,
        'first: isFirstAfter(result, createRevision),',
        'first: own === undefined || isFirstAfter(result, createRevision),',
      ),
    ],
    caughtBy: lockInvariants,
    searches: ['sim:usual'],
  },
  {
    id: 'Y2',
    what: 'a candidate deletes its key without comparing the create revision',
    edits: [
      edit(
        queue,
        'return conditionalTxn(createdAt(key, createRevision), deleteCommand(key));',
        "return { type: 'txn', compares: [], success: [deleteCommand(key)], failure: [] };",
      ),
    ],
    caughtBy: ['F2'],
    searches: ['sim:usual'],
  },
  {
    id: 'Y3',
    what: 'a leader proclaims whether or not it still leads',
    edits: [
      edit(
        queue,
        'return conditionalTxn(createdAt(key, createRevision), putCommand(key, value, lease));',
        "return { type: 'txn', compares: [], success: [putCommand(key, value, lease)], failure: [] };",
      ),
    ],
    caughtBy: ['F2'],
    searches: ['sim:usual'],
  },
  {
    id: 'Y4',
    what: 'a candidate is not woken when its own key is deleted',
    edits: [edit(queue, 'this.#watch(key);', '')],
    caughtBy: ['V3'],
    searches: ['sim:usual'],
  },
  {
    id: 'Y5',
    what: 'a candidate is not woken when the preceding key is deleted',
    edits: [edit(queue, 'this.#watch(older.key);', '')],
    caughtBy: ['V3'],
    searches: ['sim:usual'],
  },
];
