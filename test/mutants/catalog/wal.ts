/** Planted bugs that expose WAL pages to torn writes at a power failure. */
import { edit, type Mutant } from '../mutant.ts';

const tail = 'src/storage/format/wal-tail.ts';

export const walMutants: readonly Mutant[] = [
  {
    id: 'M48',
    what: 'a WAL write begins in the last page of the previous write',
    edits: [
      edit(tail, '      filled: !seal,\n', '      filled: false,\n'),
      edit(
        tail,
        "    assert(state.position === SECTOR_BYTES || state.position % PAGE_BYTES === 0, 'S1: writes must not share a page');\n",
        '',
      ),
    ],
    caughtBy: ['R13', 'S1', 'R6', 'R4', 'R7'],
    searches: ['scenario:power-fails-during-writes', 'sim:disks', 'sim:usual'],
  },
  {
    id: 'M49',
    what: 'replay overwrites the last WAL pages without saving their contents',
    edits: [
      edit(
        'src/storage/format/wal-repair.ts',
        "  return { type: 'create', segment: JOURNAL_SEGMENT, sizeBytes: file.length, header: file };\n",
        "  return { type: 'create', segment: JOURNAL_SEGMENT, sizeBytes: 1, header: Buffer.alloc(1) };\n",
      ),
    ],
    caughtBy: ['R13', 'S1', 'R6', 'R4', 'R7'],
    searches: ['scenario:power-fails-during-writes', 'sim:disks', 'sim:usual'],
  },
];
