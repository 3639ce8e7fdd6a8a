/** What a disk may do to us, M17–M21, and what other releases left on it, M54 and M56. */
import { edit, type Mutant } from './mutant.ts';

const machine = 'src/state/machine.ts';
const memoryWal = 'src/store/memory-wal.ts';
const fsWal = 'src/disk/fs-wal.ts';

/** The record of the applied index goes out with the batch after the one whose data it describes. */
const lateMeta = [
  edit(
    machine,
    '  #taken = { index: 0, revision: 1 };\n',
    '  #taken = { index: 0, revision: 1 };\n  #lateMeta: ReturnType<typeof sealed> | undefined;\n',
  ),
  edit(
    machine,
    'partOf([meta])]);\n',
    `partOf([this.#lateMeta ?? meta])]);
    this.#lateMeta = meta;
`,
  ),
];

export const storageMutants: readonly Mutant[] = [
  {
    id: 'M17',
    what: 'a restored image forgets which keys are attached to which lease',
    edits: [edit('src/state/key-loader.ts', '      this.#lessor.move(key, slot);\n', '')],
    caughtBy: ['D1', 'D3', 'L5', 'R11'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M18',
    what: 'an error of a sync is ignored: the write counts as done',
    edits: [
      edit(memoryWal, '    this.#failed = error;\n    done(error);', '    done();'),
      edit(
        fsWal,
        '      if (error) this.#fail(done, error);\n',
        '      if (error) this.#carryOut(steps, at + 1, done);\n',
      ),
    ],
    caughtBy: ['S4', 'S1', 'R6', 'R7', 'R13'],
    hunts: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M19',
    what: 'a damaged group in the middle of the log is taken for its end',
    edits: [
      edit(
        'src/store/wal-recovery.ts',
        'if (behind.laterGroup !== undefined) {',
        'if (behind.laterGroup !== undefined && behind.dirtyEnd < 0) {',
      ),
    ],
    caughtBy: ['R13', 'S1', 'R4', 'R7', 'R5'],
    hunts: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M20',
    what: 'the applied index is saved in another batch than the data it describes',
    edits: lateMeta,
    caughtBy: ['V4', 'V2', 'D3', 'D1'],
    hunts: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M20b',
    what: 'as M20, and an image is believed without comparing its digest',
    edits: [
      ...lateMeta,
      edit('src/state/image-verifier.ts', 'if (digest !== meta.digest)', "if (digest === '')"),
      edit(
        'src/state/machine-loader.ts',
        "assert(machine.digest() === meta.digest, 'D3: a restored state has the digest of its image');",
        '',
      ),
      edit('src/state/kv.ts', '    if (!this.history.isWhole) return false;\n', ''),
    ],
    caughtBy: ['V4', 'D3', 'D1', 'R11'],
    hunts: ['sim:disks', 'sim:usual'],
    without: 'the digest of the image',
  },
  {
    id: 'M21',
    what: 'a new segment of the log is used before its name is on disk',
    edits: [
      edit(
        memoryWal,
        "  if (step.type === 'create') files.syncNames();\n  else files.sync(",
        "  if (step.type !== 'create') files.sync(",
      ),
      edit('src/disk/segment-files.ts', '      await this.syncNames();\n      return fd;', '      return fd;'),
    ],
    caughtBy: ['S1', 'R13', 'R6', 'R7'],
    hunts: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M54',
    what: 'an image format that is not known counts as damage',
    edits: [
      edit(
        'src/state/image-meta.ts',
        "return { type: 'unknown', what: unknownFormatText('image format', format, IMAGE_FORMAT) };",
        "return unknownFormatText('image format', format, IMAGE_FORMAT);",
      ),
    ],
    caughtBy: ['S7'],
    hunts: ['scenario:later-image-stays'],
  },
  {
    id: 'M56',
    what: 'the seal comes after the write: IDENTITY names a data format when it is on the disk already',
    edits: [
      edit(
        'src/disk/member-disks.ts',
        '    if (dataFormat <= this.#identity.dataFormat) {\n      this.#ownership.ifOurs(write, failed);\n      return;\n    }\n',
        '    write();\n    if (dataFormat <= this.#identity.dataFormat) return;\n',
      ),
      edit('src/disk/member-disks.ts', 'this.#sealing.then(write, ', 'this.#sealing.then(() => undefined, '),
    ],
    caughtBy: ['D5'],
    hunts: ['scenario:seal-comes-first'],
  },
];
