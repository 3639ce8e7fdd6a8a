/** Planted bugs in compaction and nested transactions. */
import { edit, type Mutant } from '../mutant.ts';

const hub = 'src/core/state/watch/hub.ts';
const reads = 'src/core/store/mvcc/reads.ts';
const compaction = 'src/core/store/mvcc/compaction.ts';

/** Removes the check that a watcher's next revision has not been compacted. */
const noCompactionCheck = edit(hub, 'if (oldest > watcher.nextRevision)', 'if (oldest < 0)');

export const compactionMutants: readonly Mutant[] = [
  {
    id: 'Z1',
    what: 'a watch that starts below the compacted revision is not cancelled',
    edits: [edit(hub, 'if (oldest > next)', 'if (oldest < 0)'), noCompactionCheck],
    caughtBy: ['W9', 'W3'],
    searches: ['sim:usual'],
    without: 'the compaction check at every pull',
  },
  {
    id: 'Z2',
    what: 'a sweep removes the version that a key had at the compacted revision',
    edits: [edit(compaction, 'return Math.min(replaced, ', 'return Math.min(visited, ')],
    caughtBy: ['D1', 'K6', 'K1', 'L5', 'L9', 'K2'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z3',
    what: 'a read of a compacted revision returns the remaining versions',
    edits: [edit(reads, 'range.revision < revisions.compacted || ', '')],
    caughtBy: ['K6', 'K1', 'K5'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z4',
    what: 'a nested txn is not validated before the outer one is executed',
    edits: [
      edit(
        'src/core/store/mvcc/txn.ts',
        "op.type === 'chosen'\n          ? yield* this.#validate(op, deleted, rangeOps)\n          : ",
        "op.type === 'chosen' ? undefined : ",
      ),
    ],
    caughtBy: ['K6', 'L9', 'K2'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z5',
    what: 'the sweep position is not restored from the backend',
    edits: [
      edit(
        'src/core/state/state-machine.ts',
        'if (!this.compaction.restore(meta.sweep)) return false;',
        'if (!this.compaction.restore(undefined)) return false;',
      ),
    ],
    caughtBy: ['D3', 'D1', 'R11', 'S1'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z6',
    what: 'a read at the compacted revision itself is rejected',
    edits: [edit(reads, 'range.revision < revisions.compacted || ', 'range.revision <= revisions.compacted || ')],
    caughtBy: ['K6', 'D1', 'L9'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z7',
    what: 'a watcher that compaction overtakes continues with the remaining events',
    edits: [noCompactionCheck],
    caughtBy: ['W9', 'W3', 'W6'],
    searches: ['sim:usual'],
  },
  {
    id: 'Z8',
    what: 'a watcher that resumes just before skipped revisions is cancelled',
    edits: [edit(hub, 'this.#history.roundUp(start - 1)', 'this.#history.roundUp(start)')],
    caughtBy: ['W9'],
    searches: ['sim:restored'],
  },
];
