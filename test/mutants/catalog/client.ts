/**
 * Planted bugs in the client library, most of which let a client believe that it holds a lost lease or lock. The
 * simulation in `test/client/faults` finds them, and `test/sim/api/unused-locks` those that leave a lock unused.
 */
import { edit, type Mutant } from '../mutant.ts';

const cleanup = 'src/client/lock/cleanup.ts';
const clock = 'src/client/clock.ts';
const knownKeys = 'src/client/lock/known-keys.ts';
const lease = 'src/client/lease/lease.ts';
const lockKey = 'src/proto/lock-key.ts';
const monitor = 'src/client/lock/queue-monitor.ts';
const sessions = 'src/client/lock/implicit-sessions.ts';
const renewer = 'src/client/lease/renewer.ts';
const staleHolderInvariants = ['F6', 'F7'];
const searches = ['holders'] as const;
const busySearches = ['busy-holders'] as const;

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
        'this.#extend(lease, readClocks(this.#context.clock), ttlMs);',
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
        "if (!lease.removed && lease.remainingMs(this.#context.clock) <= 0) this.#markLost(lease, 'unreachable');\n    return",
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
    edits: [edit('src/client/lease/lease-calls.ts', 'ttlMs, sent };', 'ttlMs, sent: readClocks(clock) };')],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H7',
    what: 'no timer reports the loss of a lease',
    edits: [
      edit(
        renewer,
        "this.#deadlines.takeExpired(nowMs, (lease) => this.#markLost(lease, 'unreachable'));",
        'this.#deadlines.takeExpired(nowMs, () => {});',
      ),
    ],
    caughtBy: staleHolderInvariants,
    searches,
  },
  {
    id: 'H8',
    what: 'the deadline timer is not reset after the machine was suspended',
    edits: [edit(renewer, 'if (this.checkHeld(lease)) this.#deadlines.schedule(lease);', 'this.checkHeld(lease);')],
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
        monitor,
        'this.known.delete(id);',
        'this.known.delete(id);\n        this.#handOver(nearWaiter, { ...nearWaiter, ...event, modRevision: nearWaiter.token });',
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
    what: 'a semaphore is handed over to one waiter too many',
    edits: [edit(knownKeys, 'holderCount < capacity)', 'holderCount < capacity + Number(capacity > 1))')],
    caughtBy: ['F8'],
    searches,
  },
  {
    id: 'H13',
    what: 'a new request acquires a full semaphore at once',
    edits: [edit('src/client/lock/queue-txns.ts', 'count <= capacity', 'count <= capacity + Number(capacity > 1)')],
    caughtBy: ['F8'],
    searches,
  },
  {
    id: 'H14',
    what: 'a reader does not wait for an earlier writer',
    edits: [edit(knownKeys, 'tag === holdersTag &&', '(tag === holdersTag || !Number.isFinite(capacity)) &&')],
    caughtBy: ['F9'],
    searches,
  },
  {
    id: 'H15',
    what: 'a writer ignores earlier readers',
    edits: [
      edit(knownKeys, 'holderCount === 0 ||', "holderCount === 0 || (tag === '' && holdersTag === 'shared:') ||"),
    ],
    caughtBy: ['F3'],
    searches,
  },
  {
    id: 'H16',
    what: 'a waiter that cannot read its queue keeps its key and renews its lease',
    edits: [edit('src/client/lock/queue.ts', 'this.#stop.abort(new LeaseError', 'void (new LeaseError')],
    caughtBy: ['V14'],
    searches: ['scenario:locks-on-full-disk'],
  },
  {
    id: 'H17',
    what: 'a key is left in its queue after a permanent error, although another lock keeps its lease alive',
    edits: [
      edit(cleanup, '    let retriesLeft =', '    if (!isWorthRetrying(failure)) return;\n    let retriesLeft ='),
    ],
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
  {
    id: 'H19',
    what: 'the status of a failed batch is reported for each of its calls',
    edits: [
      edit(
        'src/client/transport/batch.ts',
        'call.reject(toUnknownOutcome(failure))',
        'call.reject(failure ?? toUnknownOutcome(failure))',
      ),
    ],
    caughtBy: ['K7'],
    searches: busySearches,
  },
  {
    id: 'H20',
    what: 'the results of a batch are matched with its calls by their order',
    edits: [
      edit(
        'src/client/transport/batch.ts',
        "for (const { index, code, error, response } of decode('BatchResponse', bytes).results) {",
        "for (const { code, error, response } of decode('BatchResponse', bytes).results) {\n        const [index = 0] = this.#pending.keys();",
      ),
    ],
    caughtBy: ['K7', 'F1', 'F3', 'F8', 'F9'],
    searches: busySearches,
  },
  {
    id: 'H21',
    what: 'a batch without any result is taken as not sent',
    edits: [
      edit('src/client/transport/batch.ts', "failure.sent ? 'inDoubt' : 'unsent'", "'unsent'"),
      edit(
        'src/client/transport/batch.ts',
        "failure === undefined) return 'inDoubt';",
        "failure === undefined) return stream.hasResponded ? 'inDoubt' : 'unsent';",
      ),
    ],
    caughtBy: ['K7', 'V14'],
    searches: busySearches,
  },
  {
    id: 'H22',
    what: 'a waiter gets the lock before all deletions of a revision are applied',
    edits: [
      edit(monitor, 'this.known.delete(id);', 'this.known.delete(id);\n        this.#handOverAtFront(event.revision);'),
    ],
    caughtBy: ['F3', 'F8', 'F9'],
    searches: busySearches,
  },
  {
    id: 'H23',
    what: 'a lease is kept for later locks although a key may still be created under it',
    edits: [edit(cleanup, '      removal.handle.discard();\n', '')],
    caughtBy: ['V9', 'V14'],
    searches: busySearches,
  },
  {
    id: 'H24',
    what: 'a reused lease begins the names of its keys anew',
    edits: [edit(sessions, 'const { session } = idle;', 'const session = new Session(idle.session.lease);')],
    caughtBy: ['F10'],
    searches: busySearches,
  },
  {
    id: 'H25',
    what: 'a reused lease counts its TTL from its reuse',
    edits: [
      edit(
        lease,
        'this.#track(this.lastConfirmation.sent,',
        'this.#track({ monotonicMs: this.#parts.context.clock.monotonicMs(), wallMs: this.#parts.context.clock.wallMs() },',
      ),
      edit(sessions, 'const freshTtlFraction = 0.01', 'const freshTtlFraction = 1'),
    ],
    caughtBy: staleHolderInvariants,
    searches,
    without: 'the renewal before a reused lease holds a lock',
  },
  {
    id: 'H26',
    what: 'a failed call keeps its place among the calls in flight',
    edits: [
      edit(
        'src/client/transport/calls.ts',
        '      limiter.release(weight, hasResponse);',
        '      if (hasResponse) limiter.release(weight, hasResponse);',
      ),
    ],
    caughtBy: ['V9', 'V14'],
    searches: busySearches,
  },
  {
    id: 'H27',
    what: 'a semaphore that reads its position counts one older key too few',
    edits: [
      edit(
        'src/client/lock/mode.ts',
        'sameMode.length >= capacity)',
        'sameMode.length >= capacity + Number(capacity > 1))',
      ),
    ],
    caughtBy: ['F8'],
    searches: busySearches,
  },
  {
    id: 'H28',
    what: 'a reader that is far from the front does not wait for an earlier writer',
    edits: [
      edit(
        'src/client/lock/mode.ts',
        'otherMode === undefined ?',
        'otherMode === undefined || !Number.isFinite(capacity) ?',
      ),
    ],
    caughtBy: ['F9'],
    searches: busySearches,
  },
  {
    id: 'H29',
    what: 'a stream is reused before every result of its last batch has arrived',
    edits: [edit('src/client/transport/batch.ts', 'if (this.#missingCount === 0)', 'if (this.#missingCount >= 0)')],
    caughtBy: ['K7'],
    searches: busySearches,
  },
  {
    id: 'H30',
    what: 'a lock waits for data and longer names',
    edits: [edit(lockKey, 'return key.lastIndexOf(', 'return true || key.lastIndexOf(')],
    caughtBy: ['V9'],
    searches,
  },
  {
    id: 'H31',
    what: "a lock ignores the key of Go's mutex",
    edits: [edit(lockKey, 'return lease !== 0n && (', 'return hasSerial && lease !== 0n && (')],
    caughtBy: ['F3', 'F8', 'F9'],
    searches,
  },
  {
    id: 'H32',
    what: 'a signal that was taken earlier does not check the clock',
    edits: [
      edit(
        'src/client/abort.ts',
        "readAfterCheck(this, 'aborted')",
        "Reflect.get(AbortSignal.prototype, 'aborted', this)",
      ),
    ],
    caughtBy: ['F7'],
    searches,
  },
];
