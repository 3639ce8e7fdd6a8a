/** Planted bugs in the wait queues of locks and elections. */
import { edit, type Mutant } from '../mutant.ts';

const queue = 'src/core/state/lock/queue.ts';
const acquireCall = 'src/server/api/lock/acquire-call.ts';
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
  {
    id: 'Y6',
    what: 'the cleanup of a failed Lock call deletes the key whoever wrote it last',
    edits: [
      edit(
        queue,
        "{ ...createdAt(key, writeRevision), target: 'mod' }",
        "{ ...createdAt(key, writeRevision + 1), result: 'less' }",
      ),
    ],
    caughtBy: ['F3', 'F10'],
    searches: ['api'],
  },
  {
    id: 'Y7',
    what: 'a Lock call whose join fails deletes any key that was created after the call began',
    edits: [
      edit(
        queue,
        "{ ...createdAt(key, writeRevision), target: 'mod' }",
        "writeRevision > 2 ** 40 ? { ...createdAt(key, writeRevision - 2 ** 40), result: 'greater' } : { ...createdAt(key, writeRevision), target: 'mod' }",
      ),
      edit(
        acquireCall,
        '    for (;;) {\n',
        '    for (;;) {\n      this.#writeRevision = 2 ** 40 + this.#member.state.revision;\n',
      ),
      edit(
        acquireCall,
        '      this.#joinRevision = revision;\n',
        '      this.#joinRevision = revision;\n      this.#writeRevision = 0;\n',
      ),
    ],
    caughtBy: ['F3', 'F10'],
    searches: ['api'],
  },
  {
    id: 'Y8',
    what: 'a Lock call that reaches the front succeeds although another call wrote its key last',
    edits: [edit(acquireCall, '!== this.#writeRevision)', '=== undefined)')],
    caughtBy: ['F3', 'F10'],
    searches: ['api'],
  },
  {
    id: 'Y9',
    what: 'a member that refuses requests forwards renewals, but not releases',
    edits: [
      edit('src/server/api/interceptors/catch-up.ts', '&& isReleaseRequest(txn)', '&& isReleaseRequest(txn) && false'),
    ],
    caughtBy: ['V14'],
    searches: ['scenario:locks-on-full-disk'],
  },
  {
    id: 'Y10',
    what: 'a Lock call keeps waiting on a member that is cut off',
    edits: [edit(acquireCall, "if (this.#memberLags) throw rpcError('memberLags');", '')],
    caughtBy: ['V14'],
    searches: ['scenario:locks-on-isolated-member'],
  },
];
