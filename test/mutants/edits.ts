/** Edits that several mutants are made of. */
import { edit } from './mutant.ts';

const primary = 'src/primary/primary.ts';
const lease = 'src/state/lease.ts';
const duty = 'src/node/leader-duties.ts';
const forwards = 'src/node/forwards.ts';

/** An `expire` of an older term is applied all the same. */
export const noTermCheck = edit(
  'src/state/execute.ts',
  "return command.term === term ? applyingExpire(lessor, kv, command, observer) : refused('wrongTerm');",
  'return applyingExpire(lessor, kv, command, observer);',
);

/** A leader takes forwarded commands of any term and any kind. */
export const takeForwards = [
  edit(forwards, 'if (leading === undefined || message.term !== leading) return', 'if (leading === undefined) return'),
  edit(forwards, 'if (!own || isDuty(command)) continue;', 'if (!own && !isDuty(command)) continue;'),
];

/** An `expire` ends whatever life of its lease there is. */
export const unstampedExpire = [
  edit(
    lease,
    '    const slot = slotOf(lessor, lease);\n    if (slot === NO_SLOT) continue;\n',
    '    const slot = lessor.slotOf(lease.id);\n    if (slot === NO_SLOT) continue;\n',
  ),
];

/** Every question counts as covered by a round the moment it is asked. */
export const noRound = edit(
  primary,
  '    this.#queries.ask(question);\n    const reign = this.#reign;\n',
  '    this.#queries.ask(question);\n    this.#queries.roundAnswered(question.ticket, this.#applied);\n    const reign = this.#reign;\n',
);

/** A member is demoted once when it loses leadership, and promoted whenever the first entry of the term it had won is applied. */
export const promotedLate = [
  edit(
    duty,
    '  #slicesLeft = false;\n  readonly observer',
    '  #slicesLeft = false;\n  #wonTerm = 0;\n  #demotedTerm = 0;\n  readonly observer',
  ),
  edit(
    duty,
    '  follow(): readonly QueryKey[] {\n',
    '  follow(): readonly QueryKey[] {\n    if (this.leading !== undefined) this.#wonTerm = this.leading;\n    else if (this.#demotedTerm >= this.#wonTerm) return this.#inbox.splice(0).map((asked) => asked.key);\n    else this.#demotedTerm = this.#wonTerm;\n',
  ),
  edit(
    duty,
    'if (this.leading === undefined || entry.term !== this.leading || this.primary.term === this.leading) return;',
    'if (this.#wonTerm === 0 || entry.term !== this.#wonTerm || this.primary.term === entry.term) return;',
  ),
];

/** A pending checkpoint does not make a renewal wait. */
export const onlyEndsCount = [
  edit(
    primary,
    '!reign.decisions.has(slot) && this.#table.remainingMsAt(slot) === 0',
    'this.#table.remainingMsAt(slot) === 0',
  ),
];
