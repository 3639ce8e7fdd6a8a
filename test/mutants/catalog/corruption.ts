/** Planted bugs in corruption detection (D6). */
import { edit, type Mutant } from '../mutant.ts';

const comparison = 'src/core/node/corruption/digest-comparison.ts';
const checker = 'src/core/node/corruption/checker.ts';

export const corruptionMutants: readonly Mutant[] = [
  {
    id: 'Q1',
    what: 'the leader counts as agreeing with every digest',
    edits: [
      edit(
        comparison,
        'comparison.digests.set(member, digest);',
        'comparison.digests.set(member, digest);\n    Object.assign(comparison, { leader: this.#raft.id });',
      ),
      edit(
        'src/core/node/corruption/comparison.ts',
        'this.digests.get(voter) === digest)) return digest;',
        "voter === Reflect.get(this, 'leader') || this.digests.get(voter) === digest)) return digest;",
      ),
    ],
    caughtBy: ['D6'],
    searches: ['sim:states'],
  },
  {
    id: 'Q2',
    what: 'a member past the requested index reports its current digest',
    edits: [
      edit(checker, 'if (index > request.index || term', 'if (term'),
      edit(checker, 'const report = { index, entryTerm,', 'const report = { index: request.index, entryTerm,'),
    ],
    // A false CORRUPT alarm suspends expiry, which L4 can notice first.
    caughtBy: ['D6', 'L4'],
    searches: ['sim:states', 'sim:usual'],
  },
  {
    id: 'Q3',
    what: 'a corrupt member rejects clients but keeps its state',
    edits: [edit(checker, '    this.#raft.discardState();\n', '')],
    caughtBy: ['D6', 'V1', 'V2'],
    searches: ['sim:states'],
  },
  {
    id: 'Q4',
    what: 'a leader compares once in its term',
    edits: [edit(comparison, ' || nowMs - last.startMs >= this.#intervalAfterMs(last);', ';')],
    caughtBy: ['D6'],
    searches: ['sim:states'],
  },
  {
    id: 'Q5',
    what: 'a member that discarded its state accepts a snapshot below its applied index',
    edits: [
      edit('src/core/raft/snapshot.ts', '  if (raft.needsSnapshot && index < raft.applying) return undefined;\n', ''),
    ],
    caughtBy: ['R11', 'R5'],
    searches: ['sim:states'],
  },
  {
    id: 'Q6',
    what: 'the memory check is not notified of swept versions',
    edits: [edit('src/core/store/mvcc/kv-store.ts', '      this.memoryCheck?.onSwept(version);\n', '')],
    caughtBy: ['D6'],
    searches: ['sim:states', 'sim:usual'],
  },
  {
    id: 'Q7',
    what: 'a leader whose backend fails verification does not check its memory',
    edits: [
      edit(
        'src/core/node/node.ts',
        '        if (input.damaged === true) this.corruptionChecker.scheduleMemoryCheck();\n',
        '',
      ),
    ],
    caughtBy: ['V2'],
    searches: ['scenario:corrupt-snapshot-sender'],
  },
];
