/** Planted bugs in the wait queues of locks and elections. */
import { edit, type Mutant } from '../mutant.ts';

const queue = 'src/core/state/lock/queue.ts';
const acquireCall = 'src/server/api/lock/acquire-call.ts';
const queueKey = 'src/server/api/lock/queue-key.ts';
const httpAcquisition = 'src/server/api/lock/http/acquisition.ts';
const httpService = 'src/server/api/lock/http/service.ts';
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
        queueKey,
        '    for (;;) {\n',
        '    for (;;) {\n      this.#writeRevision = 2 ** 40 + this.#member.state.revision;\n',
      ),
      edit(
        queueKey,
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
    edits: [edit(acquireCall, 'if (!key.isLastWriter()) {', 'if (false) {')],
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
  {
    id: 'Y11',
    what: 'an HTTP lock counts as valid for a TTL from its grant to the waiter, without a renewal',
    edits: [
      edit(httpAcquisition, 'await this.#renewForHolder();', 'this.#renewedMs = this.#api.member.clock.nowMs();'),
    ],
    caughtBy: ['F6', 'L1'],
    searches: ['http-locks'],
  },
  {
    id: 'Y12',
    what: 'the renewal of an HTTP lock succeeds after its key was deleted',
    edits: [
      edit('src/core/lessor/txn-leases.ts', 'grant(id, ttlMs, true)', 'grant(id, ttlMs, false)'),
      edit(httpService, 'if (state.revision < token) return false;', 'if (token > 0) return false;'),
    ],
    caughtBy: ['L18'],
    searches: ['http-locks'],
    without: "the renewal's check of the key in the member's own state",
  },
  {
    id: 'Y13',
    what: 'the release of an HTTP lock deletes whichever key holds the name',
    edits: [
      edit(
        httpService,
        "write(member, leaveCommand(key, token), 'txn'",
        "write(member, ((prefix) => { const [kv] = (member.state.range({ ...defaultRange(prefix, Buffer.concat([prefix, Buffer.from('~')])), limit: 1, sortOrder: 'ascend', sortTarget: 'create' }) as any).kvs; return leaveCommand(kv?.key ?? key, kv?.createRevision ?? token); })(key.subarray(0, key.lastIndexOf(47) + 1)), 'txn'",
      ),
    ],
    caughtBy: ['F6', 'L1'],
    searches: ['http-locks'],
  },
  {
    id: 'Y14',
    what: 'a member goes on renewing an HTTP lock after its Acquire call has ended',
    edits: [edit(httpAcquisition, 'stopRenewing();', '')],
    caughtBy: ['V9', 'V14'],
    searches: ['http-locks'],
  },
  {
    id: 'Y15',
    what: 'a renewal of an HTTP lock whose outcome is unknown is acknowledged',
    edits: [
      edit(
        'src/server/api/lock/http/renewal.ts',
        'const ttlMs = unwrapTtl(',
        "const ttlMs = response.type === 'unavailable' ? 2_000 : unwrapTtl(",
      ),
    ],
    caughtBy: ['F1', 'F6', 'L1', 'L18'],
    searches: ['http-locks'],
  },
];
