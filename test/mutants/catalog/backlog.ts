/** Planted bugs in renewals that overtake unapplied entries: they wait needlessly, or not long enough. */
import { edit, type Mutant } from '../mutant.ts';

const gate = 'src/core/lessor/primary/renewal-gate.ts';

export const backlogMutants: readonly Mutant[] = [
  {
    id: 'BL1',
    what: 'every renewal waits for the read index',
    edits: [
      edit(
        gate,
        '    const { kind, id } = query;\n',
        "    const { kind, id } = query;\n    if (kind === 'keepAlive') return true;\n",
      ),
    ],
    caughtBy: ['L19'],
    searches: ['scenario:renewed-during-long-command'],
  },
  {
    id: 'BL2',
    what: 'a follower forwards no renewal during a long command',
    edits: [
      edit(
        'src/core/node/proposer.ts',
        'if (leaderTasks.leaderTerm === undefined) this.#forwardQueries(nowMs);',
        'if (leaderTasks.leaderTerm === undefined) return;',
      ),
    ],
    caughtBy: ['L19'],
    searches: ['scenario:renewed-during-long-command'],
  },
  {
    id: 'BL3',
    what: 'a clear counts only when it is applied',
    edits: [edit(gate, "'committedClear') return undefined;", "'committedClear') return 'decision';")],
    caughtBy: ['L19'],
    searches: ['scenario:renewed-during-long-command'],
  },
  {
    id: 'BL4',
    what: 'a clear waits until the checkpoint before it is applied',
    edits: [
      edit(
        'src/core/lessor/primary/decisions.ts',
        '(this.#codes.get(slot) & ~CODES.checkpoint) === NONE',
        '!this.has(slot)',
      ),
      edit(gate, "pending === 'expire' || ", "pending === 'checkpoint' || pending === 'expire' || "),
    ],
    caughtBy: ['L19'],
    searches: ['scenario:renewed-behind-checkpoint'],
  },
  {
    id: 'BL5',
    what: 'a clear counts before it is committed',
    edits: [edit('src/core/lessor/primary/clears.ts', ' || next.index > index', '')],
    caughtBy: ['L1', 'L6'],
    searches: ['scenario:model-5', 'sim:backlog'],
  },
  {
    id: 'BL6',
    what: 'a renewal overtakes the write that removes the last key of its lease',
    edits: [edit(gate, 'this.#writes.mayWrite(key)', "key === ''")],
    caughtBy: ['L2'],
    searches: ['scenario:follower-applies-first'],
  },
  {
    id: 'BL7',
    what: 'pending writes inside a transaction are not tracked',
    edits: [
      edit(
        'src/core/lessor/primary/pending-writes.ts',
        'for (const inner of op.success) this.onProposed(inner, index);',
        '',
      ),
    ],
    caughtBy: ['L2'],
    searches: ['scenario:follower-applies-first'],
  },
  {
    id: 'BL8',
    what: 'a renewal overtakes a revoke that a follower has applied',
    edits: [edit('src/core/lessor/primary/primary.ts', 'this.onRevokeProposed(command.id, term);', 'return;')],
    caughtBy: ['L2'],
    searches: ['scenario:follower-applies-first'],
  },
];
