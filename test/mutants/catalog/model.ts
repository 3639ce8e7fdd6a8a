/**
 * Removes guards that the model checker showed to be necessary and that no other mutant removes. The ids are the case
 * numbers in `test/sim/lease-model/cases.ts`.
 */
import { edit, type Mutant } from '../mutant.ts';

const gate = 'src/core/lessor/primary/renewal-gate.ts';
const leaderTasks = 'src/core/node/leader/leader-tasks.ts';

export const modelMutants: readonly Mutant[] = [
  {
    id: 'C2',
    what: 'a round confirms queries that arrived after it began',
    edits: [
      edit('src/core/lessor/primary/query-queue.ts', 'if (query.ticket > upTo) break;', 'if (upTo === 0) break;'),
    ],
    caughtBy: ['L1', 'R12', 'L2'],
    searches: ['scenario:model-2', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'C7',
    what: 'a keep-alive is acknowledged while an expire of its lease is in flight',
    edits: [
      edit(
        'src/core/lessor/primary/decisions.ts',
        '  has(slot: number',
        '  expires(slot: number): boolean {\n    return this.#codes.get(slot) === CODES.expire;\n  }\n\n  has(slot: number',
      ),
      edit(gate, "return 'decision';", "return decisions.expires(slot) ? undefined : 'decision';"),
    ],
    caughtBy: ['L1', 'L2'],
    searches: ['scenario:model-7', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'C14',
    what: 'the primary is promoted at the election, before an entry of its term is applied',
    edits: [
      edit(
        leaderTasks,
        '  demoteIfDeposed(): readonly QueryKey[] {\n',
        '  demoteIfDeposed(): readonly QueryKey[] {\n    if (this.leaderTerm !== undefined && this.primary.term === undefined) {\n      this.primary.promote(this.leaderTerm, { index: 0, term: 0 }, this.#clock.leaseMs, this.#clock.dueMs);\n      this.#isSettingDeadlines = true;\n    }\n',
      ),
    ],
    caughtBy: ['L1', 'L3', 'R12', 'L13'],
    searches: ['scenario:model-14', 'scenario:model-3', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'C17',
    what: 'a keep-alive is acknowledged while a revoke of its lease is in flight',
    edits: [edit(gate, "if (this.#revokes.precedes(query.id, query.arrivalNumber)) return 'revoke';", '')],
    caughtBy: ['L2'],
    searches: ['scenario:model-17', 'sim:leases', 'sim:usual'],
  },
];
