/** Planted bugs in the replicated lease state and in checkpoints. */
import { edit, type Mutant } from '../mutant.ts';

const checkpoints = 'src/core/lessor/primary/checkpoints.ts';
const leaseApply = 'src/core/lessor/apply.ts';
/** A checkpoint that is skipped is not scheduled again. */
const noRescheduleAfterSkip = [
  edit(
    checkpoints,
    '      this.#wheel.set(slot, addMs(asLeaseTime(dueMs), checkpointIntervalMs(grantedMs)));\n',
    '      this.#wheel.take(slot);\n',
  ),
  edit(
    checkpoints,
    "      this.#decisions.add(slot, 'checkpoint', stamp);\n",
    "      this.#decisions.add(slot, 'checkpoint', stamp);\n      this.#wheel.set(slot, addMs(asLeaseTime(dueMs), checkpointIntervalMs(grantedMs)));\n",
  ),
];

export const leaseStateMutants: readonly Mutant[] = [
  {
    id: 'M28',
    what: 'a revoke deletes its keys one revision each',
    edits: [
      edit(
        leaseApply,
        '  for (const key of keys) kv.delete(key, deleteCauses[cause], id);',
        '  for (const key of keys) {\n    kv.delete(key);\n    kv.revisions.commit();\n  }',
      ),
    ],
    caughtBy: ['L5', 'W4', 'K2'],
    searches: ['sim:usual'],
  },
  {
    id: 'M28b',
    what: 'as M28, with its assertion removed',
    edits: [
      edit(
        leaseApply,
        '  for (const key of keys) kv.delete(key, deleteCauses[cause], id);',
        '  for (const key of keys) {\n    kv.delete(key);\n    kv.revisions.commit();\n  }',
      ),
      edit(
        leaseApply,
        "  assert(kv.revisions.current === revision, 'L5: a revoke must create one revision, or none without keys');\n",
        "  assert(kv.revisions.current >= revision, 'K2: revisions grow');\n",
      ),
    ],
    caughtBy: ['L5', 'W4', 'K2', 'K1', 'D1'],
    searches: ['sim:usual'],
    without: 'the assert that one revoke is one revision',
  },
  {
    id: 'M29',
    what: 'a put that names another lease does not detach the key from the first',
    edits: [
      edit(
        'src/core/store/mvcc/kv-store.ts',
        '    if (leaseSlot === NO_SLOT) this.#lessor.detach(version.slot);\n    else this.#lessor.attach(version.slot, leaseSlot);',
        '    if (leaseSlot !== NO_SLOT && previous?.hasLease !== true) this.#lessor.attach(version.slot, leaseSlot);',
      ),
    ],
    caughtBy: ['L9', 'L5', 'D1', 'K1'],
    searches: ['sim:usual'],
  },
  {
    id: 'M30',
    what: "a revoke deletes its keys in the order of the lease's list, not of their bytes",
    edits: [
      edit(
        'src/core/lessor/attached-keys.ts',
        'return found.length < 2 ? found : yield* sortInSteps(found, (a, b) => (a.key < b.key ? -1 : 1), newVersionList);',
        'return found;',
      ),
    ],
    caughtBy: ['D1', 'W5', 'L5', 'R11', 'L9'],
    searches: ['sim:usual'],
  },
  {
    id: 'M31',
    what: 'a checkpoint is not stored',
    edits: [
      edit(
        leaseApply,
        '    lessor.checkpoint(slot, remainingMs);\n    observer?.onCheckpointed(slot);\n',
        '    if (observer === undefined) return true;\n',
      ),
    ],
    caughtBy: ['L7', 'L6'],
    searches: ['scenario:frequent-leader-changes', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M38',
    what: 'a checkpoint that is skipped once is never scheduled again',
    edits: noRescheduleAfterSkip,
    caughtBy: ['L7'],
    searches: ['sim:leases'],
    equivalent: {
      because:
        'a checkpoint is skipped only when it is not lower than the one known (each renewal schedules anew), while a clear is in flight (the renewal that wanted it schedules anew) or when the lease is due anyway',
      pair: 'M38b',
    },
  },
  {
    id: 'M38b',
    what: 'as M38, checkpoints are compared in whole seconds (as in etcd), and a renewal does not reschedule them',
    edits: [
      ...noRescheduleAfterSkip,
      edit(
        checkpoints,
        'if (remainingMs >= knownMs) continue;',
        'if (Math.ceil(remainingMs / 1_000) * 1_000 >= knownMs) continue;',
      ),
      edit(
        checkpoints,
        '    this.#schedule(slot, addMs(receiptMs, firstCheckpointDelayMs(this.#table.grantedMsAt(slot))));\n',
        '    if (this.#wheel.dueAt(slot) === 0) this.#schedule(slot, addMs(receiptMs, firstCheckpointDelayMs(this.#table.grantedMsAt(slot))));\n',
      ),
      edit(
        checkpoints,
        'this.#wheel.postpone(slot, addMs(receiptMs, firstCheckpointDelayMs(this.#table.grantedMsAt(slot))));',
        'if (receiptMs < 0) this.#wheel.postpone(slot, receiptMs);',
      ),
    ],
    caughtBy: ['L7'],
    searches: ['scenario:renewed-in-the-last-second', 'sim:leases'],
    without: 'millisecond checkpoints, and rescheduling at each renewal',
  },
  {
    id: 'M46',
    what: 'a checkpoint is applied without comparing the stamp',
    edits: [
      edit(
        leaseApply,
        '    const slot = findStampedSlot(lessor, lease);\n    if (slot !== NO_SLOT && update',
        "    const slot = 'remainingMs' in lease ? lessor.slotOf(lease.id) : findStampedSlot(lessor, lease);\n    if (slot !== NO_SLOT && update",
      ),
    ],
    caughtBy: ['L6', 'L8', 'L1'],
    searches: ['scenario:model-16.5', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M75',
    what: 'lease ids are compared as signed numbers',
    edits: [
      edit(
        'src/core/lessor/search.ts',
        'const unsignedId = BigInt.asUintN(64, id);',
        'const unsignedId = BigInt.asIntN(64, id);',
      ),
    ],
    caughtBy: ['L15'],
    searches: ['scenario:lease-listing'],
  },
  {
    id: 'M68',
    what: 'a page of leases begins with the last one of the page before',
    edits: [
      edit('src/core/lessor/search.ts', 'return unsignedId > this.#after &&', 'return unsignedId >= this.#after &&'),
    ],
    caughtBy: ['L15'],
    searches: ['scenario:lease-listing'],
  },
  {
    id: 'M72',
    what: 'only the leader knows of a freeze',
    edits: [
      edit(
        'src/core/node/node.ts',
        "this.#clock.advance(monoMs, this.#machine.scalars.get('frozenMs'))",
        "this.#clock.advance(monoMs, this.raft.role === 'leader' ? this.#machine.scalars.get('frozenMs') : 0)",
      ),
    ],
    caughtBy: ['L17'],
    searches: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M73',
    what: 'a new leader restarts the freeze',
    edits: [
      edit(
        'src/core/node/leader/maintenance-commands.ts',
        'if (leftMs > 0 && beforeMs - leftMs < freezeCheckpointIntervalMs) return undefined;',
        'if (leftMs > 0) return undefined;',
      ),
    ],
    caughtBy: ['L17'],
    searches: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M74',
    what: 'an expire that follows a freeze in the log takes effect',
    edits: [edit('src/core/state/apply.ts', "      if (isFrozen(scalars)) return { type: 'done', touched: 0 };\n", '')],
    caughtBy: ['L17'],
    searches: ['scenario:frozen-across-leaders'],
  },
  {
    id: 'M84',
    what: 'a txn also grants the leases of the branch that was not chosen',
    edits: [
      edit(
        'src/core/lessor/txn-leases.ts',
        'for (const { id, ttlMs } of this.#referenced) {',
        'for (const { id, ttlMs } of this.#declared.values()) {\n      if (this.#lessor.slotOf(id) !== NO_SLOT) continue;',
      ),
    ],
    caughtBy: ['L18'],
    searches: ['scenario:leased-txns', 'sim:beyond'],
  },
  {
    id: 'M85',
    what: 'a key-bound lease is revoked although the txn gave it another key',
    edits: [edit('src/core/lessor/txn-leases.ts', ' || lessor.keyCountAt(slot) > 0) continue;', ') continue;')],
    caughtBy: ['L5', 'L18'],
    searches: ['scenario:leased-txns', 'sim:beyond'],
  },
  {
    id: 'M86',
    what: 'a key-bound lease is revoked in the middle of a command',
    edits: [edit('src/core/lessor/lessor.ts', 'this.#emptied.push(this.idAt(slot));', 'this.revoke(slot);')],
    caughtBy: ['L9', 'L18'],
    searches: ['scenario:leased-txns'],
  },
  {
    id: 'M87',
    what: 'an expired key-bound lease is reported as revoked twice',
    edits: [
      edit(
        'src/core/lessor/apply.ts',
        '  observer?.onRevoked(slot, revocation);\n',
        "  observer?.onRevoked(slot, revocation);\n  if (revocation.cause === 'expired' && lessor.isKeyBoundAt(slot)) observer?.onRevoked(slot, { cause: 'emptied', keyCount: 0, revision: 0 });\n",
      ),
    ],
    caughtBy: ['L16'],
    searches: ['sim:beyond'],
  },
  {
    id: 'M88',
    what: 'the lease of a txn outlives its last key',
    edits: [edit('src/core/lessor/txn-leases.ts', 'grant(id, ttlMs, true)', 'grant(id, ttlMs)')],
    caughtBy: ['L18'],
    searches: ['sim:beyond'],
  },
  {
    id: 'M89',
    what: 'the lease of a txn gets no deadline',
    edits: [edit('src/core/lessor/txn-leases.ts', 'this.#observer?.onGranted(slot);', '')],
    caughtBy: ['L4'],
    searches: ['sim:beyond'],
  },
  {
    id: 'M90',
    what: 'a txn that takes several turns renews an existing lease whose id it declares',
    edits: [edit('src/core/node/leader/leader-tasks.ts', ' && this.#machine.lessor.stampAt(slot) > stampBefore', '')],
    caughtBy: ['L4', 'L6'],
    searches: ['sim:beyond'],
  },
];
