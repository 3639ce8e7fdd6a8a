/** Planted bugs in the conditions for acknowledging a keep-alive. */

import { edit, type Mutant } from '../mutant.ts';
import { ignorePendingCheckpoint, noRound } from './edits.ts';

const gate = 'src/core/lessor/primary/renewal-gate.ts';
const primary = 'src/core/lessor/primary/primary.ts';
const expiry = 'src/core/lessor/primary/expiry.ts';
const queryQueue = 'src/core/lessor/primary/query-queue.ts';
const proposer = 'src/core/node/proposer.ts';
/** Allows a deadline to decrease. */
const decreasingDeadline = [
  edit(
    expiry,
    'if (this.#wheel.has(slot)) this.#wheel.postpone(slot, deadlineMs);\n    else this.#wheel.set(slot, laterOf(deadlineMs, this.#wheel.dueAt(slot)));',
    'this.#wheel.set(slot, deadlineMs);',
  ),
];
/** A renewal that waits does not move the deadline. */
const noPostpone = edit(
  primary,
  '    leaderState.expiry.extendProvisionally(slot, renewalDeadlineMs(query.receiptMs, grantedMs));\n    leaderState.checkpoints.onRenewalReceived(slot, query.receiptMs);\n',
  '',
);
/** Acknowledges a renewal once its clear is applied, without checking the conditions again. */
const noRecheckAfterClear = [
  edit(gate, '  #applied: Index = 0;\n', '  #applied: Index = 0;\n  readonly permitted = new Set<number>();\n'),
  edit(
    primary,
    "    assert(this.#table.remainingMsAt(slot) === 0, 'L6: a cleared lease must have no checkpoint');\n",
    '    if (this.term !== undefined) this.#gate.permitted.add(slot);\n',
  ),
  edit(
    gate,
    "if (query.kind === 'timeToLive') return undefined;",
    "if (query.kind === 'timeToLive' || this.permitted.delete(slot)) return undefined;",
  ),
];

export const renewalMutants: readonly Mutant[] = [
  {
    id: 'M22',
    what: 'a keep-alive is acknowledged without a quorum round',
    edits: [noRound],
    caughtBy: ['L1', 'R12', 'L2'],
    searches: ['scenario:peers-cut', 'scenario:model-1', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M23',
    what: 'a keep-alive is acknowledged without waiting for its clear (as in etcd)',
    edits: [edit(gate, "return 'checkpoint';", 'return undefined;')],
    caughtBy: ['L1', 'L6'],
    searches: ['scenario:cut-at-every-stage', 'scenario:model-5', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M35',
    what: 'a keep-alive is acknowledged while a checkpoint of its lease is in flight',
    edits: ignorePendingCheckpoint,
    caughtBy: ['L6', 'L1'],
    searches: ['scenario:checkpoint-in-flight', 'scenario:model-4', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M40',
    what: 'a deadline can decrease',
    edits: decreasingDeadline,
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'M40b',
    what: 'two keep-alives are acknowledged out of order, and the older one shortens the deadline',
    edits: [
      ...decreasingDeadline,
      edit(
        queryQueue,
        'const ready = reexamined.concat(deferred, this.#confirmed.slice(this.#start, end));',
        'const ready = reexamined.concat(deferred, this.#confirmed.slice(this.#start, end)).reverse();',
      ),
    ],
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['scenario:model-12', 'sim:leases', 'sim:usual'],
    without: 'the order of responses per lease',
  },
  {
    id: 'M41',
    what: 'the first renewal after a clear is applied is not checked again',
    edits: noRecheckAfterClear,
    caughtBy: ['L1', 'L2', 'L6'],
    searches: ['scenario:renewed-after-each-checkpoint', 'sim:leases'],
  },
  {
    id: 'M41b',
    what: 'as M41, and a renewal that waits raises no deadline',
    edits: [...noRecheckAfterClear, noPostpone],
    caughtBy: ['L1', 'L2', 'L6'],
    searches: ['scenario:model-6', 'sim:leases', 'sim:usual'],
    without: 'the deadline raised by a renewal that waits',
  },
  {
    id: 'M44',
    what: 'an expire that is decided and waits to be proposed does not count as in flight',
    edits: [
      edit(
        proposer,
        '  #batch = 0;\n',
        '  #batch = 0;\n  #waiting: { readonly command: Command; readonly encoded: Uint8Array }[] = [];\n',
      ),
      edit(
        proposer,
        '    const proposed = this.#proposeAll(items, leaderTasks, leaderEntryBytesMax);\n    for (const { command } of items.slice(proposed)) leaderTasks.onProposalDropped(command);\n',
        `    const proposed = items.length;
    this.#waiting.push(...items);
    this.#waiting = this.#waiting.slice(this.#proposeAll(this.#waiting, leaderTasks));
    leaderTasks.primary.waiting = new Set(
      this.#waiting.flatMap(({ command }) => (command.type === 'expire' ? command.leases.map(({ id }) => id) : [])),
    );
`,
      ),
      edit(
        proposer,
        '    const to = this.#raft.leader;\n    if (to === NO_MEMBER) return;\n    const envelope',
        '    const to = this.#raft.leader;\n    this.#waiting = [];\n    if (to === NO_MEMBER) return;\n    const envelope',
      ),
      edit(
        primary,
        '  readonly #gate:',
        '  set waiting(ids: Set<LeaseId>) {\n    this.#gate.waiting = ids;\n  }\n  readonly #gate:',
      ),
      edit(gate, '  #applied: Index = 0;\n', '  #applied: Index = 0;\n  waiting: Set<LeaseId> = new Set();\n'),
      edit(gate, "return 'decision';", "return this.waiting.has(query.id) ? undefined : 'decision';"),
    ],
    caughtBy: ['L1', 'L2', 'L11'],
    searches: ['scenario:model-8', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M47',
    what: 'a lease is reported gone before the read index is applied',
    edits: [edit(gate, '    if (slot === NO_SLOT) return true;\n', '')],
    caughtBy: ['L2-mirror'],
    searches: ['scenario:model-18', 'sim:usual'],
  },
];
