/** Known lease bugs of etcd (O1 to O7, O14), reproduced in this code. */

import { edit, type Mutant } from '../mutant.ts';
import {
  acceptAllForwards,
  ignorePendingCheckpoint,
  noRound,
  noTermCheck,
  promotedLate,
  unstampedExpire,
} from './edits.ts';

const gate = 'src/core/lessor/primary/renewal-gate.ts';
const primary = 'src/core/lessor/primary/primary.ts';
const leaderTasks = 'src/core/node/leader/leader-tasks.ts';
const proposer = 'src/core/node/proposer.ts';

/** Delays expires by one turn. `onLoss` is the code that handles the queued ones after leadership is lost. */
const queuedExpires = (onLoss: string): ReturnType<typeof edit>[] => [
  edit(
    proposer,
    '  #batch = 0;\n',
    '  #batch = 0;\n  #late: { readonly command: Command; readonly encoded: Uint8Array }[] = [];\n',
  ),
  edit(
    proposer,
    '    const proposed = this.#proposeAll(items, leaderTasks, leaderEntryBytesMax);\n    for (const { command } of items.slice(proposed)) leaderTasks.onProposalDropped(command);\n',
    `    const now = items.filter(({ command }) => command.type !== 'expire');
    const proposed = this.#proposeAll(now, leaderTasks);
    for (const { command } of now.slice(proposed)) leaderTasks.onProposalDropped(command);
    this.#late = this.#late.slice(this.#proposeAll(this.#late, leaderTasks));
    this.#late.push(...items.filter(({ command }) => command.type === 'expire'));
`,
  ),
  ...(onLoss === ''
    ? []
    : [
        edit(
          proposer,
          '    while (this.#proposals.unsent().length > 0) {\n',
          `${onLoss}    while (this.#proposals.unsent().length > 0) {\n`,
        ),
      ]),
];

export const etcdMutants: readonly Mutant[] = [
  {
    id: 'O1',
    what: 'a leader that ticked recently skips the quorum round',
    edits: [
      edit(
        'src/core/node/node.ts',
        '    this.raft.tick();\n',
        '    this.raft.tick();\n    this.#leaderTasks.activeUntilMs = this.#clock.dueMs + 300;\n',
      ),
      edit(leaderTasks, '  #mayDecide = false;\n', '  #mayDecide = false;\n  activeUntilMs = 0;\n'),
      edit(
        leaderTasks,
        '      this.#passToPrimary(query);\n    }\n',
        '      this.#passToPrimary(query);\n    }\n    if (this.#clock.dueMs < this.activeUntilMs) this.primary.confirmRound(ticket, this.#raft.commit);\n',
      ),
    ],
    caughtBy: ['L1', 'R12', 'L2'],
    searches: ['scenario:peers-cut', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'O2',
    what: 'expires still queued when leadership is lost are forwarded to the new leader, which commits them',
    edits: [
      ...queuedExpires(`    if (this.#late.length > 0) {
      const commands = this.#late.map(({ encoded }) => encoded);
      this.#late = [];
      this.#ports.peers.send(to, { ...envelope, type: 'forwardCommands', batch: ++this.#batch, commands });
    }
`),
      ...acceptAllForwards,
      noTermCheck,
    ],
    caughtBy: ['L1', 'L13', 'L8'],
    searches: ['scenario:model-9', 'sim:leases', 'sim:usual'],
    without: 'the rejection of forwarded leader commands, and the term check at apply',
  },
  {
    id: 'O3',
    what: 'a promotion races a demotion: a follower stays promoted, and its expires are forwarded',
    edits: [
      ...promotedLate,
      edit(
        leaderTasks,
        "    if (this.#phase() !== 'primary') return [];\n    // As in etcd, a CORRUPT",
        "    if (this.#phase() === 'unpromoted') return [];\n    // As in etcd, a CORRUPT",
      ),
      edit(leaderTasks, 'decide(this.#raft.term)', 'decide(this.primary.term as Term)'),
      edit(
        'src/core/node/node.ts',
        'this.#proposer.forward(nowMs);',
        'this.#proposer.forward(nowMs, this.#leaderTasks);',
      ),
      edit(
        proposer,
        'forward(nowMs: ActiveTime): void {',
        'forward(nowMs: ActiveTime, leaderTasks: LeaderTasks): void {',
      ),
      edit(
        proposer,
        '    while (this.#proposals.unsent().length > 0) {\n',
        `    const origin = { member: this.#member, boot: this.#boot, seq: 0 };
    const commands = leaderTasks.decide().map((command) => encodeCommand({ origin, command }));
    if (commands.length > 0) this.#ports.peers.send(to, { ...envelope, type: 'forwardCommands', batch: ++this.#batch, commands });
    while (this.#proposals.unsent().length > 0) {
`,
      ),
      ...acceptAllForwards,
      noTermCheck,
    ],
    caughtBy: ['L3', 'L13', 'L1'],
    searches: ['sim:usual'],
    without: 'the role and term check, the rejection of forwarded leader commands, and the term check at apply',
  },
  {
    id: 'O4',
    what: 'expires queued before a demotion are proposed after the next promotion of the same member',
    edits: [...queuedExpires(''), noTermCheck],
    caughtBy: ['L1', 'L13', 'L8'],
    searches: ['scenario:model-15.5', 'sim:leases', 'sim:usual'],
    without: 'the term check at apply',
  },
  {
    id: 'O5',
    what: 'a leader acknowledges keep-alives until CheckQuorum fails, even across a transfer',
    edits: [
      noRound,
      edit(leaderTasks, '    if (this.ttlHandover.pausesResponses) return [];\n', ''),
      edit(
        'src/core/lessor/primary/primary.ts',
        'renewalDeadlineMs(addMs(leaseMs, this.#options.graceMs),',
        'renewalDeadlineMs(leaseMs + 0 * this.#options.graceMs,',
      ),
    ],
    caughtBy: ['L1', 'R12', 'L2'],
    searches: ['scenario:transfer-while-partitioned', 'scenario:model-1', 'sim:leases', 'sim:usual'],
    without: 'the pause after a TTL transfer, and the grace that a promotion gives every lease',
  },
  {
    id: 'O6',
    what: 'a keep-alive that waits for a clear is acknowledged when leadership is lost',
    edits: [
      edit(
        leaderTasks,
        '    const waiting = this.primary.demote();\n',
        `    const tookSeveralTurns = this.primary.blockedRenewals();
    const waiting = this.primary
      .demote()
      .filter((key) => !tookSeveralTurns.some((one) => one.key === key));
    this.#late.push(...tookSeveralTurns);
`,
      ),
      edit(
        leaderTasks,
        '  #mayDecide = false;\n',
        "  #mayDecide = false;\n  readonly #late: ReturnType<Primary<QueryKey>['takeResponses']> = [];\n",
      ),
      edit(
        leaderTasks,
        "    if (this.#phase() !== 'primary') return [];\n    if (this.ttlHandover.pausesResponses",
        "    if (this.#late.length > 0) return this.#late.splice(0);\n    if (this.#phase() !== 'primary') return [];\n    if (this.ttlHandover.pausesResponses",
      ),
      edit(
        primary,
        '  takeResponses(leaseMs',
        `  /** etcd's lessor.Renew, after the clear has failed. */
  blockedRenewals(): AddressedResponse<Key>[] {
    return this.#gate.blockedRenewals().map(({ key, id }) => {
      const grantedMs = this.#table.grantedMsAt(this.#table.slotOf(id));
      return { key, response: { type: 'alive', grantedMs, remainingMs: grantedMs } };
    });
  }

  takeResponses(leaseMs`,
      ),
      edit(gate, '  stats()', '  readonly blockedRenewals = () => this.#queries.blockedRenewals();\n\n  stats()'),
      edit(
        'src/core/lessor/primary/query-queue.ts',
        '  /** Removes and returns every query that waits. */\n',
        "  blockedRenewals(): ReceivedQuery<Key>[] {\n    return [...this.#blocked.values()].flat().filter(({ kind }) => kind === 'keepAlive');\n  }\n\n  /** Removes and returns every query that waits. */\n",
      ),
    ],
    caughtBy: ['L1', 'L6', 'L2', 'R12'],
    searches: ['scenario:demoted-during-clear', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'O7',
    what: 'a checkpoint decided before a renewal is applied after it',
    edits: [
      ...ignorePendingCheckpoint,
      edit(gate, "return 'checkpoint';", "return decisions.has(slot) ? undefined : 'checkpoint';"),
    ],
    caughtBy: ['L6', 'L1'],
    searches: ['scenario:checkpoint-in-flight', 'scenario:model-4', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'O14',
    what: 'a late expire revokes a new lease with the same id',
    edits: [...unstampedExpire, noTermCheck],
    caughtBy: ['L8', 'L1'],
    searches: ['scenario:model-16', 'sim:leases', 'sim:usual'],
    without: 'the term check at apply',
  },
];
