/** The comparison of states broken one guard at a time (D6). */
import { edit, type Mutant } from './mutant.ts';

const comparison = 'src/node/comparison.ts';
const agreement = 'src/node/agreement.ts';

export const compareMutants: readonly Mutant[] = [
  {
    id: 'Q1',
    what: 'whoever differs from the leader is wrong, whatever the others say',
    edits: [
      edit(
        comparison,
        'digests.get(voter) === digest)) return digest;',
        'voter === this.#raft.id || digests.get(voter) === digest)) return digest;',
      ),
    ],
    caughtBy: ['D6'],
    hunts: ['sim:states'],
  },
  {
    id: 'Q2',
    what: 'a member that has gone on tells the digest of now for the index that was asked for',
    edits: [
      edit(agreement, 'if (index > wanted.index || term', 'if (term'),
      edit(agreement, 'const told = { index, entryTerm,', 'const told = { index: wanted.index, entryTerm,'),
    ],
    caughtBy: ['D6'],
    hunts: ['sim:states', 'sim:usual'],
  },
  {
    id: 'Q3',
    what: 'a member that is wrong refuses its clients, and keeps its state',
    edits: [edit(agreement, '    this.#raft.loseState();\n', '')],
    caughtBy: ['D6', 'V1', 'V2'],
    hunts: ['sim:states'],
  },
  {
    id: 'Q4',
    what: 'a leader compares once in its term',
    edits: [edit(comparison, ' && nowMs - reign.askedMs < this.#pauseMs(lastIndex))', ')')],
    caughtBy: ['D6'],
    hunts: ['sim:states'],
  },
  {
    id: 'Q5',
    what: 'a member that gave its state up takes an image older than what it had applied',
    edits: [edit('src/raft/install.ts', '  if (core.needsSnapshot && index < core.handedOut) return undefined;\n', '')],
    caughtBy: ['R11', 'R5'],
    hunts: ['sim:states'],
  },
  {
    id: 'Q6',
    what: 'a member that goes over its memory does not hear of versions that are swept meanwhile',
    edits: [edit('src/state/kv.ts', '      this.recount?.swept(version);\n', '')],
    caughtBy: ['D6'],
    hunts: ['sim:states', 'sim:usual'],
  },
  {
    id: 'Q7',
    what: 'a leader whose image does not verify does not look at its memory',
    edits: [edit('src/node/node.ts', '        if (input.damaged === true) this.agreement.imageDamaged();\n', '')],
    caughtBy: ['V2'],
    hunts: ['scenario:flip-in-a-leader-that-must-lend'],
  },
];
