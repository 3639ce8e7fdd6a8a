/** What is replicated of leases, and its checkpoints, broken one guard at a time. */
import { edit, type Mutant } from './mutant.ts';

const checkpoints = 'src/primary/checkpoints.ts';
const lease = 'src/state/lease.ts';
/** A checkpoint that is skipped is not scheduled again. */
const skippedForEver = [
  edit(checkpoints, '      this.#wheel.set(slot, nowMs + spacingMs(grantedMs));\n', '      this.#wheel.take(slot);\n'),
  edit(
    checkpoints,
    "      this.#decisions.make(slot, 'checkpoint', stamp);\n",
    "      this.#decisions.make(slot, 'checkpoint', stamp);\n      this.#wheel.set(slot, nowMs + spacingMs(grantedMs));\n",
  ),
];

export const leaseStateMutants: readonly Mutant[] = [
  {
    id: 'M28',
    what: 'a revoke deletes its keys one revision each',
    edits: [
      edit(
        lease,
        '  for (const key of keys) kv.delete(key, causes[cause], id);',
        '  for (const key of keys) {\n    kv.delete(key);\n    kv.revisions.close();\n  }',
      ),
    ],
    caughtBy: ['L5', 'W4', 'K2'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M28b',
    what: 'as M28, and the assert on it is gone',
    edits: [
      edit(
        lease,
        '  for (const key of keys) kv.delete(key, causes[cause], id);',
        '  for (const key of keys) {\n    kv.delete(key);\n    kv.revisions.close();\n  }',
      ),
      edit(
        lease,
        "  assert(kv.revisions.current === revision, 'L5: one revoke is one revision, or none');\n",
        "  assert(kv.revisions.current >= revision, 'K2: revisions grow');\n",
      ),
    ],
    caughtBy: ['L5', 'W4', 'K2', 'K1'],
    hunts: ['sim:usual'],
    without: 'the assert that one revoke is one revision',
  },
  {
    id: 'M29',
    what: 'a put that names another lease does not detach the key from the first',
    edits: [
      edit(
        'src/state/kv.ts',
        '    this.#lessor.move(version.slot, slot);\n    this.#record(version);',
        '    if (before?.hasLease !== true) this.#lessor.move(version.slot, slot);\n    this.#record(version);',
      ),
    ],
    caughtBy: ['L9', 'L5', 'D1', 'K1'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M30',
    what: "a revoke deletes its keys in the order of the lease's list, not of their bytes",
    edits: [
      edit(
        'src/state/lease-keys.ts',
        'return found.length < 2 ? found : yield* sorting(found, (a, b) => (a.key < b.key ? -1 : 1), newList);',
        'return found;',
      ),
    ],
    caughtBy: ['D1', 'W5', 'L5', 'R11', 'L9'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M31',
    what: 'a checkpoint is not kept: the next leader knows nothing of it',
    edits: [
      edit(
        lease,
        '    lessor.checkpoint(slot, remainingMs);\n    observer?.checkpointed(slot);\n',
        '    if (observer === undefined) return true;\n',
      ),
    ],
    caughtBy: ['L7', 'L6'],
    hunts: ['scenario:leaders-come-and-go', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M38',
    what: 'a checkpoint that is skipped once is never scheduled again',
    edits: skippedForEver,
    caughtBy: ['L7'],
    hunts: ['primary', 'sim:leases'],
    equivalent: {
      because:
        'a record is skipped only when it is not lower than the one known (each renewal schedules anew), while a clear is in flight (the renewal that wanted it schedules anew) or when the lease is due anyway',
      pair: 'M38b',
    },
  },
  {
    id: 'M38b',
    what: "as M38, the record is compared in whole seconds (etcd's rule), and a renewal neither puts it off nor schedules it",
    edits: [
      ...skippedForEver,
      edit(
        checkpoints,
        'if (remainingMs >= knownMs) continue;',
        'if (Math.ceil(remainingMs / 1_000) * 1_000 >= knownMs) continue;',
      ),
      edit(
        checkpoints,
        '    this.#schedule(slot, receiptMs + idleMs(this.#table.grantedMsAt(slot)));\n',
        '    if (this.#wheel.dueAt(slot) === 0) this.#schedule(slot, receiptMs + idleMs(this.#table.grantedMsAt(slot)));\n',
      ),
      edit(
        checkpoints,
        'if (this.#wheel.has(slot)) this.#wheel.raise(slot, receiptMs + idleMs(this.#table.grantedMsAt(slot)));',
        'if (receiptMs < 0) this.#wheel.raise(slot, receiptMs);',
      ),
    ],
    caughtBy: ['L7'],
    hunts: ['scenario:renewed-in-the-last-second', 'sim:leases'],
    without: 'records to the millisecond, and the schedule that a renewal makes',
  },
  {
    id: 'M46',
    what: 'a checkpoint is applied without comparing the stamp',
    edits: [
      edit(
        lease,
        '    const slot = slotOf(lessor, lease);\n    if (slot !== NO_SLOT && touch',
        "    const slot = 'remainingMs' in lease ? lessor.slotOf(lease.id) : slotOf(lessor, lease);\n    if (slot !== NO_SLOT && touch",
      ),
    ],
    caughtBy: ['L6', 'L8', 'L1'],
    hunts: ['scenario:model-16.5', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M75',
    what: 'ids of leases are listed by their sign',
    edits: [
      edit(
        'src/state/lease-search.ts',
        'const place = BigInt.asUintN(64, id);',
        'const place = BigInt.asIntN(64, id);',
      ),
    ],
    caughtBy: ['L15'],
    hunts: ['scenario:list-while-they-change'],
  },
  {
    id: 'M68',
    what: 'a page of leases begins with the last one of the page before',
    edits: [edit('src/state/lease-search.ts', 'if (place <= this.#after ||', 'if (place < this.#after ||')],
    caughtBy: ['L15'],
    hunts: ['scenario:list-while-they-change'],
  },
  {
    id: 'M72',
    what: 'only the leader knows of a freeze',
    edits: [
      edit(
        'src/node/node.ts',
        "this.#clock.advance(monoMs, renewalsWait, this.#machine.numbers.get('frozenMs'))",
        "this.#clock.advance(monoMs, renewalsWait, this.raft.role === 'leader' ? this.#machine.numbers.get('frozenMs') : 0)",
      ),
    ],
    caughtBy: ['L17'],
    hunts: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M73',
    what: 'a new leader begins the freeze anew',
    edits: [
      edit(
        'src/node/freeze.ts',
        'if (leftMs > 0 && beforeMs - leftMs < recordEveryMs) return undefined;',
        'if (leftMs > 0) return undefined;',
      ),
    ],
    caughtBy: ['L17'],
    hunts: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M74',
    what: 'an expire behind a freeze takes effect',
    edits: [edit('src/state/execute.ts', "      if (isFrozen(numbers)) return { type: 'done', touched: 0 };\n", '')],
    caughtBy: ['L17'],
    hunts: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M84',
    what: 'a txn makes the leases of the branch that was not chosen too',
    edits: [
      edit(
        'src/state/txn-leases.ts',
        'for (const { id, ttlMs } of this.#named) {',
        'for (const { id, ttlMs } of this.#offered.values()) {\n      if (this.#lessor.slotOf(id) !== NO_SLOT) continue;',
      ),
    ],
    caughtBy: ['L18'],
    hunts: ['scenario:leased-txns', 'sim:beyond'],
  },
  {
    id: 'M85',
    what: 'a lease that lost a key in a txn, and got another, ends with it',
    edits: [edit('src/state/txn-leases.ts', ' || lessor.keyCountAt(slot) > 0) continue;', ') continue;')],
    caughtBy: ['L5', 'L18'],
    hunts: ['scenario:leased-txns', 'sim:beyond'],
  },
  {
    id: 'M86',
    what: 'a lease ends with its last key in mid-command',
    edits: [edit('src/state/lessor.ts', 'this.#emptied.push(this.idAt(before));', 'this.end(before);')],
    caughtBy: ['L9', 'L18'],
    hunts: ['scenario:leased-txns'],
  },
  {
    id: 'M87',
    what: 'an expiry ends a lease twice: once more for its last key',
    edits: [
      edit(
        'src/state/lease.ts',
        '  observer?.ended(slot, end);\n',
        "  observer?.ended(slot, end);\n  if (end.cause === 'expired' && lessor.endsWithKeysAt(slot)) observer?.ended(slot, { cause: 'emptied', keyCount: 0, revision: 0 });\n",
      ),
    ],
    caughtBy: ['L16'],
    hunts: ['sim:beyond'],
  },
  {
    id: 'M88',
    what: 'the lease of a txn outlives its last key',
    edits: [edit('src/state/txn-leases.ts', 'grant(id, ttlMs, true)', 'grant(id, ttlMs)')],
    caughtBy: ['L18'],
    hunts: ['sim:beyond'],
  },
  {
    id: 'M89',
    what: 'the lease of a txn gets no deadline',
    edits: [edit('src/state/txn-leases.ts', 'this.#observer?.granted(slot);', '')],
    caughtBy: ['L4'],
    hunts: ['sim:beyond'],
  },
  {
    id: 'M90',
    what: 'a txn that takes several turns renews a living lease whose id it brings',
    edits: [edit('src/node/leader-duties.ts', ' && this.#machine.lessor.stampAt(slot) > this.#stampBefore', '')],
    caughtBy: ['L4', 'L6'],
    hunts: ['sim:beyond'],
  },
];
