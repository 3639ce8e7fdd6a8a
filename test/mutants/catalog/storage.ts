/** Planted bugs in the handling of disk faults and of data written by other releases. */
import { edit, type Mutant } from '../mutant.ts';

const machine = 'src/core/state/state-machine.ts';
const memoryWal = 'src/storage/format/memory-wal.ts';
const fsWal = 'src/storage/wal/fs-wal.ts';

/** Writes the applied index one batch later than the data that it describes. */
const lateMeta = [
  edit(
    machine,
    '  #lastBatchIndex = 0;\n',
    '  #lastBatchIndex = 0;\n  #lateMeta: ReturnType<typeof sealRecord> | undefined;\n',
  ),
  edit(
    machine,
    'toOpsPart([meta])]);\n',
    `toOpsPart([this.#lateMeta ?? meta])]);
    this.#lateMeta = meta;
`,
  ),
];

export const storageMutants: readonly Mutant[] = [
  {
    id: 'M17',
    what: 'loading the backend does not attach keys to their leases',
    edits: [edit('src/core/store/load/key-loader.ts', '      this.#lessor.attach(keySlot, leaseSlot);\n', '')],
    caughtBy: ['D1', 'D3', 'L5', 'R11'],
    searches: ['sim:usual'],
  },
  {
    id: 'M18',
    what: 'an error of a sync is ignored: the write counts as done',
    edits: [
      edit(memoryWal, '    this.#failure = error;\n    done(error);', '    done();'),
      edit(
        fsWal,
        '      if (error) this.#fail(done, error);\n',
        '      if (error) this.#runSteps(steps, index + 1, done);\n',
      ),
    ],
    caughtBy: ['S4', 'S1', 'R6', 'R7', 'R13'],
    searches: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M19',
    what: 'a corrupt group in the middle of the WAL is treated as its end',
    edits: [
      edit(
        'src/storage/format/wal-chain.ts',
        'if (trailing.laterGroup !== undefined) {',
        'if (trailing.laterGroup !== undefined && trailing.dirtyEnd < 0) {',
      ),
    ],
    caughtBy: ['R13', 'S1', 'R4', 'R7', 'R5'],
    searches: ['scenario:corrupt-group-before-others', 'sim:disks', 'sim:usual'],
  },
  {
    id: 'M20',
    what: 'the applied index is saved in another batch than the data it describes',
    edits: lateMeta,
    caughtBy: ['V4', 'V2', 'D3', 'D1'],
    searches: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M20b',
    what: 'as M20, and the digest of the backend is not verified',
    edits: [
      ...lateMeta,
      edit('src/core/store/records/verifier.ts', 'if (digest !== meta.digest)', "if (digest === '')"),
      edit(
        'src/core/state/state-loader.ts',
        "assert(machine.digest() === meta.digest, 'D3: a restored state must match the stored digest');",
        '',
      ),
      edit('src/core/store/mvcc/kv-store.ts', '    if (!this.history.isComplete) return false;\n', ''),
    ],
    caughtBy: ['V4', 'D3', 'D1', 'R11'],
    searches: ['sim:disks', 'sim:usual'],
    without: 'the digest of the backend',
  },
  {
    id: 'M21',
    what: 'a new WAL segment is used before its directory is synced',
    edits: [
      edit(
        memoryWal,
        "  if (step.type === 'create') files.syncDirectory();\n  else files.sync(",
        "  if (step.type !== 'create') files.sync(",
      ),
      edit(
        'src/storage/wal/segment-files.ts',
        '      await this.syncDirectory();\n      return fd;',
        '      return fd;',
      ),
    ],
    caughtBy: ['S1', 'R13', 'R6', 'R7'],
    searches: ['sim:disks', 'sim:usual'],
  },
  {
    id: 'M54',
    what: 'an unknown backend format is treated as corruption',
    edits: [
      edit(
        'src/core/store/records/meta-record.ts',
        "return { type: 'unknown', message: unknownFormatMessage('image format', format, BACKEND_FORMAT) };",
        "return unknownFormatMessage('image format', format, BACKEND_FORMAT);",
      ),
    ],
    caughtBy: ['S7'],
    searches: ['scenario:newer-backend-preserved'],
  },
  {
    id: 'M56',
    what: 'data in a new format is written before IDENTITY records the format',
    edits: [
      edit(
        'src/storage/log-writer.ts',
        'this.#identityWriter.raiseFormat(dataFormat).then(this.#append, this.#fail);',
        'this.#generations.current.wal.write(this.#requireWrite().group, () => void this.#identityWriter.raiseFormat(dataFormat).then(this.#acknowledge, this.#fail));',
      ),
    ],
    caughtBy: ['D5'],
    searches: ['scenario:format-raised-first'],
  },
];
