/** Mutants of reads and commands in steps: what is half done shows, or what is still needed goes. */
import { edit, type Mutant } from './mutant.ts';

export const stepMutants: readonly Mutant[] = [
  {
    id: 'M64',
    what: 'a read between two steps of a command shows half of it',
    edits: [
      edit(
        'src/state/reads.ts',
        'const result = yield* readingKeys(kv, range, kv.revisions.current);',
        'const result = yield* readingKeys(kv, range, 0);',
      ),
    ],
    caughtBy: ['K4', 'K1', 'K2', 'K5'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M65',
    what: 'a sweep takes what an open read has still to show',
    edits: [
      edit(
        'src/state/execute.ts',
        '  for (const read of openReads) if (read.revision < kv.revisions.compacted) yield* read.settling();\n',
        '',
      ),
    ],
    caughtBy: ['K4', 'K1', 'K5', 'K6'],
    hunts: ['sim:usual'],
  },
];
