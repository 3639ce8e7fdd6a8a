/**
 * Planted bugs in what follows a restore or an absence: large revisions, diverged histories (R17) and catching up (K5).
 */
import { edit, type Mutant } from '../mutant.ts';

const conflict = 'src/core/raft/conflict.ts';
const catchUp = 'src/server/api/catch-up.ts';
const interceptor = 'src/server/api/interceptors/catch-up.ts';

export const recoveryMutants: readonly Mutant[] = [
  {
    id: 'N1',
    what: 'the create revision of a rewritten key is kept in 32 bits',
    edits: [
      edit('src/core/store/mvcc/memory/version-writer.ts', 'Math.floor(fields.createRevision / TWO_POW_32)', '0'),
    ],
    caughtBy: ['K2', 'K6', 'L9'],
    searches: ['sim:restored'],
  },
  {
    id: 'N2',
    what: 'the backend records the compacted revision in 32 bits',
    edits: [
      edit(
        'src/core/store/records/meta-record.ts',
        'BigInt(meta.compactRevision)',
        'BigInt(meta.compactRevision % 2 ** 32)',
      ),
    ],
    caughtBy: ['D3', 'K6', 'R11', 'V1', 'V2'],
    searches: ['sim:restored'],
  },
  {
    id: 'N3',
    what: 'replacing an uncommitted entry counts as a diverged history',
    edits: [
      edit(conflict, 'Math.max(index, log.base.index), commit)', 'Math.max(index, log.base.index), log.lastIndex)'),
    ],
    caughtBy: ['R17'],
    searches: ['sim:figure8'],
  },
  {
    id: 'N4',
    what: 'entries with the same index and term count as equal, whatever they contain',
    edits: [edit(conflict, 'compareBytes(a.payload, b.payload) === 0', 'true')],
    caughtBy: ['R17'],
    searches: ['scenario:conflicting-appends'],
  },
  {
    id: 'N5',
    what: 'any term is accepted at a compacted index',
    edits: [edit(conflict, '(index < nearest && term < ours)', 'index < nearest')],
    caughtBy: ['R17'],
    searches: ['scenario:conflicting-appends'],
  },
  {
    id: 'N6',
    what: 'a member counts as caught up when its read barrier times out',
    edits: [edit(catchUp, 'isReached && !this.#hasPassed(timeoutsMax.barrier, startMs)', 'true')],
    caughtBy: ['K5'],
    searches: ['scenario:restarted-member'],
  },
  {
    id: 'N7',
    what: 'a member that is behind requests no further read barrier after a timeout',
    edits: [edit(catchUp, '        if (this.isInProgress) this.#requestBarrier();\n', '')],
    caughtBy: ['V1'],
    searches: ['scenario:restarted-member'],
  },
  {
    id: 'N8',
    what: 'the requests that waited are served when the member turns out to be behind',
    edits: [edit(interceptor, 'else refuse(call, member.catchUp);', 'else call.run();')],
    caughtBy: ['K5'],
    searches: ['scenario:restarted-member'],
  },
];
