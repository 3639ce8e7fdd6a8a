/** Planted bugs in the isolation of reads and commands that run in steps. */
import { edit, type Mutant } from '../mutant.ts';

export const stepMutants: readonly Mutant[] = [
  {
    id: 'M64',
    what: 'a read between two steps of a command sees part of its effects',
    edits: [
      edit(
        'src/core/store/mvcc/reads.ts',
        'const result = yield* readKeys(kv, range, kv.revisions.current);',
        'const result = yield* readKeys(kv, range, 0);',
      ),
    ],
    caughtBy: ['K4', 'K1', 'K2', 'K5'],
    searches: ['sim:usual'],
  },
  {
    id: 'M65',
    what: 'a sweep removes versions that an open read still needs',
    edits: [
      edit(
        'src/core/state/apply.ts',
        '  for (const read of openReads) if (read.revision < kv.revisions.compacted) yield* read.drain();\n',
        '',
      ),
    ],
    caughtBy: ['K4', 'K1', 'K5', 'K6'],
    searches: ['sim:usual'],
  },
];
