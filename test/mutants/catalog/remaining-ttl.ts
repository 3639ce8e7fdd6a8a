/** Planted bugs in carrying remaining TTLs across a leader change. */
import { edit, type Mutant } from '../mutant.ts';

const leaderTasks = 'src/core/node/leader/leader-tasks.ts';
const remainingTtls = 'src/core/lessor/primary/remaining-ttls.ts';
const primary = 'src/core/lessor/primary/primary.ts';

export const remainingTtlMutants: readonly Mutant[] = [
  {
    id: 'T1',
    what: 'a leader acknowledges renewals after it has transferred the TTLs',
    edits: [edit(leaderTasks, '    if (this.ttlHandover.pausesResponses) return [];\n', '')],
    caughtBy: ['L1', 'L6', 'L3'],
    searches: ['scenario:renewed-during-transfer', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'T2',
    what: 'transferred TTLs are used even if the log has changed since',
    edits: [
      edit(
        remainingTtls,
        'if (this.#transferEnd?.index !== before.index || this.#transferEnd.term !== before.term)',
        'if (before.index < 0)',
      ),
    ],
    caughtBy: ['L1', 'L3'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'T3',
    what: 'a transferred TTL is used for a lease with a different stamp',
    edits: [
      edit(
        remainingTtls,
        'if (this.#transferEnd === undefined || this.#transferStamps.get(slot) !== this.#table.stampAt(slot))',
        'if (this.#transferEnd === undefined || this.#transferStamps.get(slot) === 0)',
      ),
    ],
    caughtBy: ['L1', 'L3'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'T4',
    what: 'a new leader ignores the time that has passed since a checkpoint',
    edits: [
      edit(
        remainingTtls,
        'this.#checkpointedAtMs.get(slot) || this.#loadedAtMs, this',
        'Math.max(leaseMs, this.#checkpointedAtMs.get(slot)), this',
      ),
      edit(
        remainingTtls,
        'checkpointDeadlineMs(slot: number): LeaseTime {',
        'checkpointDeadlineMs(slot: number, leaseMs: LeaseTime): LeaseTime {',
      ),
      edit(
        primary,
        'this.remainingTtls.checkpointDeadlineMs(slot)',
        'this.remainingTtls.checkpointDeadlineMs(slot, leaseMs)',
      ),
    ],
    caughtBy: ['L4', 'L7'],
    searches: ['sim:leases', 'sim:usual'],
  },
];
