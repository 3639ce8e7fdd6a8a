/** Planted bugs in rarely exercised paths, from an independent review of the checkers. */
import { edit, type Mutant } from '../mutant.ts';

export const rareMutants: readonly Mutant[] = [
  {
    id: 'X1',
    what: 'a follower acknowledges its whole log instead of the appended entries',
    edits: [
      edit(
        'src/core/raft/follower.ts',
        'acceptAppend(raft, message.from, Math.max(lastNew, raft.commit), message.round);',
        'acceptAppend(raft, message.from, Math.max(lastNew, log.lastIndex), message.round);',
      ),
    ],
    caughtBy: ['R9', 'R7', 'R5', 'R4', 'R10'],
    searches: ['scenario:shorter-append', 'sim:usual'],
  },
  {
    id: 'X2',
    what: 'installing a snapshot keeps a log suffix that does not match it',
    edits: [
      edit(
        'src/core/raft/log.ts',
        'const kept = this.term(base.index) === base.term ? this.#entries.slice(base.index - this.#base.index) : [];',
        'const kept = base.index > 0 ? this.#entries.slice(base.index - this.#base.index) : [];',
      ),
    ],
    caughtBy: ['R6', 'R3', 'R11'],
    searches: ['scenario:overtaken-by-a-snapshot', 'raft', 'sim:snapshots'],
  },
  {
    id: 'X3',
    what: 'the log after a snapshot is compacted while the snapshot is being sent',
    edits: [
      edit(
        'src/core/node/backend-writer.ts',
        '    for (const pinned of this.#snapshotsSending.values()) upTo = Math.min(upTo, pinned);\n',
        '    if (this.#snapshotsSending.size > upTo) upTo = 0;\n',
      ),
    ],
    caughtBy: ['V4'],
    searches: ['sim:snapshots', 'sim:usual'],
  },
  {
    id: 'X4',
    what: 'the stored vote is not restored at startup',
    edits: [edit('src/core/raft/raft-state.ts', 'this.vote = restored.hardState.vote;', 'this.vote = NO_MEMBER;')],
    caughtBy: ['R1'],
    searches: ['sim:usual'],
  },
  {
    id: 'X5',
    what: 'keep-alives stay blocked after a revoke and block the next lease in the slot',
    edits: [
      edit(
        'src/core/lessor/primary/primary.ts',
        '    if (deadlineMs !== undefined) this.#expiredDeadlinesMs.push(deadlineMs);\n    this.#gate.unblock(slot);',
        '    if (deadlineMs !== undefined) this.#expiredDeadlinesMs.push(deadlineMs);',
      ),
    ],
    caughtBy: ['V1'],
    searches: ['sim:usual'],
  },
  {
    id: 'X6',
    what: 'a response to a query of an earlier boot is accepted',
    edits: [
      edit(
        'src/core/node/requests/client-requests.ts',
        '    if (message.boot !== this.#boot) return;\n',
        "    if (message.boot !== this.#boot && message.type === 'forwardRejection') return;\n",
      ),
    ],
    caughtBy: ['L2-mirror', 'L2', 'L1', 'L11'],
    searches: ['scenario:requests-from-two-boots'],
  },
  {
    id: 'X7',
    what: 'alarms loaded from the backend are counted twice once they change',
    edits: [
      edit(
        'src/core/state/alarms.ts',
        '    this.#raised = raised;\n    this.#hasRecord = true;\n    this.records.addToSum',
        '    this.#raised = raised;\n    this.records.addToSum',
      ),
    ],
    caughtBy: ['D1', 'D3'],
    searches: ['scenario:alarm-changes-after-restart'],
  },
  {
    id: 'X8',
    what: 'the log after a snapshot is retained forever if sending failed',
    edits: [
      edit(
        'src/core/node/backend-writer.ts',
        '    this.#snapshotsSending.delete(member);',
        '    if (ok) this.#snapshotsSending.delete(member);',
      ),
    ],
    caughtBy: ['V6'],
    searches: ['scenario:abandoned-snapshot', 'sim:usual'],
  },
  {
    id: 'X9',
    what: 'a sweep that was lost in an earlier term blocks the next sweep of the same leader',
    edits: [edit('src/core/node/leader/sweep-scheduler.ts', '    if (term !== this.#term) this.reset();\n', '')],
    caughtBy: ['V6'],
    searches: ['scenario:sweep-from-lost-term'],
  },
  {
    id: 'X10',
    what: 'a lagging watcher misses the events in an installed snapshot',
    edits: [
      edit(
        'src/core/state/watch/hub.ts',
        '      if (watcher.isUnsynced) {\n        watcher.lastRevision = this.#revision;\n        continue;\n      }\n',
        '      if (watcher.isUnsynced) continue;\n',
      ),
    ],
    caughtBy: ['W3', 'W6', 'W9', 'W11'],
    searches: ['scenario:snapshot-under-watches', 'sim:snapshots'],
  },
  {
    id: 'X11',
    what: 'a candidate mistakes a later key with the same name for its own',
    edits: [
      edit(
        'src/core/state/lock/queue.ts',
        'if (readFirst(state, defaultRange(key))?.createRevision !== createRevision)',
        'if (readFirst(state, defaultRange(key)) === undefined)',
      ),
    ],
    caughtBy: ['F3'],
    searches: ['scenario:rejoin-while-waiting', 'sim:usual'],
  },
];
