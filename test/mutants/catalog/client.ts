/**
 * Planted bugs in the client library, most of which let a client believe that it holds a lost lease or lock. The
 * simulation in `test/client/faults` finds them, and `test/sim/api/unused-locks` those that leave a lock unused.
 */
import { edit, type Mutant } from '../mutant.ts';

const cleanup = 'src/client/lock/cleanup.ts';
const clock = 'src/client/clock.ts';
const lease = 'src/client/lease/lease.ts';
const renewer = 'src/client/lease/renewer.ts';
const staleHolderInvariants = ['F6', 'F7'];
const searches = ['holders'] as const;

export const clientMutants: readonly Mutant[] = [
  {
    id: 'H1',
    what: 'the client subtracts no safety margin from the TTL',
    edits: [
      edit(
        'src/client/lease/timing.ts',
        'return Math.ceil(ttlMs / 250) + Math.min(50, Math.ceil(ttlMs / 20));',
        'return 0 * ttlMs;',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H2',
    what: 'a renewal counts from the arrival of its response',
    edits: [
      edit(
        renewer,
        'this.#extend(lease, batch.sent, ttlMs);',
        'this.#extend(lease, readClocks(this.#core.clock), ttlMs);',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H3',
    what: 'only the monotonic clock counts',
    edits: [
      edit(
        clock,
        'return Math.max(clock.monotonicMs() - since.monotonicMs, clock.wallMs() - since.wallMs);',
        'return clock.monotonicMs() - since.monotonicMs;',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H4',
    what: 'held() relies on timers and does not read the clock',
    edits: [
      edit(
        renewer,
        "if (!lease.removed && lease.remainingMs(this.#core.clock) <= 0) this.#markLost(lease, 'unreachable');\n    return",
        'return',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H5',
    what: 'the signal getter does not read the clock',
    edits: [edit(lease, '    this.held();\n    if (this.#abort === undefined)', '    if (this.#abort === undefined)')],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H6',
    what: 'a grant counts from the arrival of its response',
    edits: [
      edit(
        'src/client/lease/lease-calls.ts',
        'sent: sent ?? readClocks(this.#core.clock) };',
        'sent: readClocks(this.#core.clock) };',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H7',
    what: 'no timer reports the loss of a lease',
    edits: [
      edit(
        renewer,
        "this.#schedule.takeExpired(nowMs, (lease) => this.#markLost(lease, 'unreachable'));",
        'this.#schedule.takeExpired(nowMs, () => {});',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H8',
    what: 'the deadline timer is not reset after the machine was suspended',
    edits: [edit(renewer, 'if (this.held(lease)) this.#schedule.scheduleDeadlineCheck(lease);', 'this.held(lease);')],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H9',
    what: 'a guard is returned without reading the clock',
    edits: [
      edit(
        lease,
        '    if (!this.held()) throw this.#error();',
        '    if (this.#loss !== undefined) throw this.#error();',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H10',
    what: 'a woken waiter assumes that it is first in the queue',
    edits: [
      edit(
        'src/client/lock/queue.ts',
        'position.revision, signal);\n',
        'position.revision, signal);\n        return position;\n',
      ),
    ],
    caughtBy: ['F3', 'F6', 'F7', 'F8', 'F9'],
    searches,
  },
  {
    id: 'H11',
    what: 'a retry delay continues after the client is closed',
    edits: [edit(clock, '    if (signal !== undefined) unsubscribe = onAbort(signal, end);\n', '')],
    caughtBy: ['V10', 'V9'],
    searches,
  },
  {
    id: 'H12',
    what: 'a semaphore admits one waiter too many',
    edits: [
      edit(
        'src/client/lock/mode.ts',
        'sameMode.length >= capacity)',
        'sameMode.length >= capacity + Number(capacity > 1))',
      ),
    ],
    caughtBy: ['F8'],
    searches,
  },
  {
    id: 'H13',
    what: 'a full semaphore admits a new request at once',
    edits: [edit('src/client/lock/queue-txns.ts', 'count(2) <= capacity', 'count(2) <= capacity + 1')],
    caughtBy: ['F8'],
    searches,
  },
  {
    id: 'H14',
    what: 'a reader does not wait for an earlier writer',
    edits: [
      edit(
        'src/client/lock/mode.ts',
        'if (otherMode !== undefined)',
        'if (otherMode !== undefined && Number.isFinite(capacity))',
      ),
    ],
    caughtBy: ['F9'],
    searches,
  },
  {
    id: 'H15',
    what: 'a writer ignores earlier readers',
    edits: [
      edit(
        'src/client/lock/queue-txns.ts',
        'sameMode: ranges.flat()',
        'sameMode: ranges.flat().filter(({ key }) => !decodeUtf8(key).includes("shared:"))',
      ),
    ],
    caughtBy: ['F3'],
    searches,
  },
  {
    id: 'H16',
    what: 'a waiter that cannot read its queue keeps its key and renews its lease',
    edits: [edit('src/client/lock/queue.ts', ', this.#givenUp.signal]', ']')],
    caughtBy: ['V14'],
    searches: ['scenario:locks-on-full-disk'],
  },
  {
    id: 'H17',
    what: 'a key is left in its queue after a permanent error, although another lock keeps its lease alive',
    edits: [edit(cleanup, '    let retriesLeft =', '    if (!isTransient(failure)) return;\n    let retriesLeft =')],
    caughtBy: ['V14'],
    searches: ['scenario:locks-in-corrupt-alarm'],
  },
  {
    id: 'H18',
    what: 'a failed release ends the lease, although another lock needs it',
    edits: [edit(cleanup, 'void handle.release();', 'void handle.session.close();')],
    caughtBy: ['V13'],
    searches: ['scenario:locks-on-full-disk'],
  },
];
