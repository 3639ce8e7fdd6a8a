/** Edits shared by several mutants. */
import { edit } from '../mutant.ts';

const gate = 'src/core/lessor/primary/renewal-gate.ts';
const leaseApply = 'src/core/lessor/apply.ts';
const leaderTasks = 'src/core/node/leader/leader-tasks.ts';
const forwards = 'src/core/node/leader/forward-queue.ts';

/** Applies an `expire` of an older term. */
export const noTermCheck = edit(
  'src/core/state/apply.ts',
  "return command.term === term ? applyExpire(lessor, kv, command, observer) : rejectWith('wrongTerm');",
  'return applyExpire(lessor, kv, command, observer);',
);

/** Makes the leader accept forwarded commands of any term and type. */
export const acceptAllForwards = [
  edit(
    forwards,
    'if (leaderTerm === undefined || message.term !== leaderTerm) return',
    'if (leaderTerm === undefined) return',
  ),
  edit(
    forwards,
    'if (!isFromSender || isLeaderOnly(command)) continue;',
    'if (!isFromSender && !isLeaderOnly(command)) continue;',
  ),
];

/** Applies an `expire` without comparing stamps. */
export const unstampedExpire = [
  edit(
    leaseApply,
    '    const slot = findStampedSlot(lessor, lease);\n    if (slot === NO_SLOT) continue;\n',
    '    const slot = lessor.slotOf(lease.id);\n    if (slot === NO_SLOT) continue;\n',
  ),
];

/** Treats every query as confirmed by a quorum on arrival. */
export const noRound = edit(
  gate,
  '    this.#queries.push(query);\n',
  "    this.#queries.push(query);\n    if (query.kind === 'keepAlive') this.#queries.confirmRound(query.ticket, this.#applied);\n",
);

/**
 * A member is demoted once when it loses leadership, and promoted whenever the first entry of the term it had won is
 * applied.
 */
export const promotedLate = [
  edit(leaderTasks, '  #mayDecide = false;\n', '  #mayDecide = false;\n  #wonTerm = 0;\n  #demotedTerm = 0;\n'),
  edit(
    leaderTasks,
    '  demoteIfDeposed(): readonly QueryKey[] {\n',
    '  demoteIfDeposed(): readonly QueryKey[] {\n    if (this.leaderTerm !== undefined) this.#wonTerm = this.leaderTerm;\n    else if (this.#demotedTerm >= this.#wonTerm) return this.#unticketed.splice(0).map((query) => query.key);\n    else this.#demotedTerm = this.#wonTerm;\n',
  ),
  edit(
    leaderTasks,
    "if (entry.term !== this.leaderTerm || this.#phase() === 'primary')",
    'if (this.#wonTerm === 0 || entry.term !== this.#wonTerm || this.primary.term === entry.term)',
  ),
];

/** A pending checkpoint does not make a renewal wait. */
export const ignorePendingCheckpoint = [edit(gate, "pending === 'checkpoint' || ", '')];
