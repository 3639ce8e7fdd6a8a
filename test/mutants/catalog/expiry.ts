/** Planted bugs in deadlines, promotion and expiry. */

import { edit, type Mutant } from '../mutant.ts';
import { acceptAllForwards, noTermCheck, promotedLate, unstampedExpire } from './edits.ts';

const primary = 'src/core/lessor/primary/primary.ts';
const expiry = 'src/core/lessor/primary/expiry.ts';
const clock = 'src/core/lessor/primary/clock.ts';
const deadlines = 'src/core/lessor/primary/deadlines.ts';
const leaderTasks = 'src/core/node/leader/leader-tasks.ts';
const proposer = 'src/core/node/proposer.ts';

/** Stops the expiry clock during a long command. */
const heldClock = [
  edit(clock, '  #dueMs: DueTime = TIME_ZERO;\n', '  #dueMs: DueTime = TIME_ZERO;\n  isHeld = false;\n'),
  edit(
    clock,
    'this.#dueMs = Math.max(this.#dueMs, this.#leaseMs - this.#uncountedStallsMs()) as DueTime;',
    'if (!this.isHeld) this.#dueMs = Math.min(this.#dueMs + 5 * elapsedMs, this.#leaseMs - this.#uncountedStallsMs()) as DueTime;',
  ),
  edit(
    'src/core/node/node.ts',
    '    const nowMs = this.#clock.advance(',
    '    this.#clock.isHeld = this.#applier.busy;\n    const nowMs = this.#clock.advance(',
  ),
];

export const expiryMutants: readonly Mutant[] = [
  {
    id: 'M24',
    what: 'a promotion takes the deadline from the wall clock: time of the grant plus TTL',
    edits: [
      edit(
        'src/core/lessor/lessor.ts',
        '  #lastStamp = 0;\n',
        '  #lastStamp = 0;\n  readonly wallMs: number[] = [];\n',
      ),
      edit(
        'src/core/lessor/lessor.ts',
        '    this.#fill(slot, this.#lastStamp, grantedMs, 0);\n',
        '    this.#fill(slot, this.#lastStamp, grantedMs, 0);\n    this.wallMs[slot] = Date.now();\n',
      ),
      edit(
        primary,
        '    expiry.scheduleNoEarlierThan(slot, transferredMs ?? this.#fallbackDeadlineMs(slot, leaseMs));\n',
        `    const grantedAtMs = (this.#table as unknown as { wallMs: number[] }).wallMs[slot] ?? Date.now();
    expiry.scheduleNoEarlierThan(slot, Math.max(1, this.#fallbackDeadlineMs(slot, leaseMs) + grantedAtMs - Date.now()));
`,
      ),
    ],
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'M25',
    what: 'one setTimeout per lease in place of the wheel',
    edits: [
      edit(
        expiry,
        '  #requeued: number[] = [];\n',
        '  #requeued: number[] = [];\n  readonly #timers = new Map<number, ReturnType<typeof setTimeout>>();\n',
      ),
      edit(
        expiry,
        'if (this.#wheel.has(slot)) this.#wheel.postpone(slot, deadlineMs);\n    else this.#wheel.set(slot, laterOf(deadlineMs, this.#wheel.dueAt(slot)));',
        `const dueMs = Math.max(deadlineMs, this.#wheel.dueAt(slot));
    this.#wheel.set(slot, Math.max(dueMs, 2 ** 46));
    clearTimeout(this.#timers.get(slot));
    this.#timers.set(
      slot,
      setTimeout(() => {
        if (this.#table.isLive(slot) && this.#wheel.has(slot)) this.#wheel.set(slot, 1);
      }, dueMs - this.#readMs),
    );`,
      ),
      edit(expiry, '  scheduleNoEarlierThan(slot: number', '  #readMs = 0;\n  scheduleNoEarlierThan(slot: number'),
      edit(expiry, '    this.#restoreRequeued();\n', '    this.#readMs = dueMs;\n    this.#restoreRequeued();\n'),
    ],
    caughtBy: ['L1', 'L11'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'M26',
    what: 'the primary is not demoted when leadership is lost',
    edits: [
      edit(
        leaderTasks,
        '    const waiting = this.primary.demote();\n',
        '    if (this.leaderTerm === undefined) return [];\n    const waiting = this.primary.demote();\n',
      ),
    ],
    caughtBy: ['L3', 'L13'],
    searches: ['sim:usual'],
  },
  {
    id: 'M27',
    what: 'expires that were in flight when leadership was lost are forwarded to the new leader',
    edits: [
      edit(
        proposer,
        '  #batch = 0;\n',
        '  #batch = 0;\n  #inFlight: { readonly command: Command; readonly encoded: Uint8Array }[] = [];\n',
      ),
      edit(
        proposer,
        '    const proposed = this.#proposeAll(items, leaderTasks, leaderEntryBytesMax);\n',
        `    const proposed = this.#proposeAll(items, leaderTasks, leaderEntryBytesMax);
    this.#inFlight.push(...items.slice(0, proposed).filter(({ command }) => command.type === 'expire'));
    this.#inFlight = this.#inFlight.slice(-20);
`,
      ),
      edit(
        proposer,
        '    while (this.#proposals.unsent().length > 0) {\n',
        `    if (this.#inFlight.length > 0) {
      const commands = this.#inFlight.map(({ encoded }) => encoded);
      this.#inFlight = [];
      this.#ports.peers.send(to, { ...envelope, type: 'forwardCommands', batch: ++this.#batch, commands });
    }
    while (this.#proposals.unsent().length > 0) {
`,
      ),
      ...acceptAllForwards,
      noTermCheck,
    ],
    caughtBy: ['L1', 'L13', 'L8'],
    searches: ['scenario:model-9', 'sim:leases', 'sim:usual'],
    without: 'the rejection of forwarded leader commands, and the term check at apply',
  },
  {
    id: 'M32',
    what: 'the expiry clock jumps ahead after a stall',
    edits: [edit(clock, 'this.#leaseMs - this.#uncountedStallsMs()', 'this.#leaseMs')],
    caughtBy: ['L12', 'L4', 'L11', 'L3'],
    searches: ['scenario:stalled-leader', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M36',
    what: 'an expire carries the id of a lease only, not its stamp',
    edits: unstampedExpire,
    caughtBy: ['L8', 'L1'],
    searches: ['scenario:model-16', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M37',
    what: 'a promotion may come after the demotion, when applies lag',
    edits: promotedLate,
    caughtBy: ['L3', 'L13'],
    searches: ['sim:usual'],
    without: 'the role and term check at the end of every turn',
  },
  {
    id: 'M42',
    what: 'a promotion dates deadlines from the beginning of the campaign',
    edits: [
      edit(leaderTasks, '  #mayDecide = false;\n', '  #mayDecide = false;\n  #campaignMs: number | undefined;\n'),
      edit(
        leaderTasks,
        '  demoteIfDeposed(): readonly QueryKey[] {\n',
        "  demoteIfDeposed(): readonly QueryKey[] {\n    if (this.#raft.role === 'follower' && this.#raft.leader !== 0n) this.#campaignMs = undefined;\n    if (this.#raft.role === 'preCandidate') this.#campaignMs ??= this.#clock.leaseMs;\n",
      ),
      edit(
        leaderTasks,
        'this.primary.continuePromotion(this.#clock.leaseMs);',
        'this.primary.continuePromotion(this.#campaignMs ?? this.#clock.leaseMs);',
      ),
    ],
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['scenario:model-13', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M43',
    what: 'deadlines have no margin for a clock that runs fast',
    edits: [
      edit(
        deadlines,
        'return ttlMs + Math.ceil(ttlMs / DRIFT_DIVISOR);',
        'return ttlMs + Math.ceil(ttlMs / DRIFT_DIVISOR / 1e9);',
      ),
    ],
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'M45',
    what: 'deadlines outlive a demotion and are used again at the next promotion of the same member',
    edits: [
      edit(
        primary,
        '  #dueMs: DueTime = TIME_ZERO;\n',
        '  #dueMs: DueTime = TIME_ZERO;\n  #kept: LeaderState | undefined;\n',
      ),
      edit(
        primary,
        '    this.#expiredDeadlinesMs = [];\n    this.#leaderState = undefined;\n',
        '    this.#expiredDeadlinesMs = [];\n    this.#kept = this.#leaderState ?? this.#kept;\n    this.#leaderState = undefined;\n',
      ),
      edit(
        primary,
        '    expiry.scheduleNoEarlierThan(slot, transferredMs ?? this.#fallbackDeadlineMs(slot, leaseMs));\n',
        '    expiry.scheduleNoEarlierThan(slot, this.#kept?.expiry.deadlineMsOf(slot) || (transferredMs ?? this.#fallbackDeadlineMs(slot, leaseMs)));\n',
      ),
    ],
    caughtBy: ['L1', 'L3', 'L11'],
    searches: ['scenario:model-15', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'M67',
    what: 'an expiry enters the lease history when it is decided, although it may be dropped',
    edits: [
      edit(
        leaderTasks,
        '    this.#leaseHistory.recordRevocation(',
        "    if (revocation.cause !== 'expired') this.#leaseHistory.recordRevocation(",
      ),
      edit(
        leaderTasks,
        '    const commands = this.primary.decide(leaseMs, dueMs, limits);\n',
        `    const commands = this.primary.decide(leaseMs, dueMs, limits);
    for (const command of commands)
      for (const { id } of command.type === 'expire' ? command.leases : [])
        this.#leaseHistory.recordRevocation(id, 1, { cause: 'expired', keyCount: 0, revision: 0 }, this.#raft.term, 1);
`,
      ),
    ],
    caughtBy: ['L16'],
    searches: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'E1',
    what: 'the expiry clock stops while a long command is applied, and then catches up gradually',
    edits: heldClock,
    caughtBy: ['L4'],
    searches: ['sim:backlog', 'scenario:abandoned-under-load'],
  },
  {
    id: 'E1b',
    what: 'as E1, seen only by clients of the API',
    edits: heldClock,
    caughtBy: ['L4'],
    searches: ['api'],
  },
  {
    id: 'E2',
    what: 'the commands that waited for a long command are proposed before an expiry that fell due meanwhile',
    edits: [
      edit(proposer, '    if (!this.#proposeLeaderCommands(leaderTasks.decide(), leaderTasks)) return;\n', ''),
      edit(
        proposer,
        'leaderTasks), leaderTerm);\n    }\n',
        'leaderTasks), leaderTerm);\n    }\n    this.#proposeLeaderCommands(leaderTasks.decide(), leaderTasks);\n',
      ),
    ],
    caughtBy: ['L4'],
    searches: ['sim:backlog', 'scenario:abandoned-under-load'],
  },
  {
    id: 'E3',
    what: 'an expiry waits until the checkpoint before it is applied',
    edits: [edit(expiry, '!this.#decisions.mayClearOrExpire(slot)', 'this.#decisions.has(slot)')],
    caughtBy: ['L4'],
    searches: ['sim:backlog'],
  },
  {
    id: 'E4',
    what: 'a lease expires while its renewal waits for an entry',
    edits: [edit(expiry, ' || this.#hasWaitingRenewal(slot)', '')],
    caughtBy: ['L12'],
    searches: ['scenario:renewal-outwaits-ttl'],
  },
  {
    id: 'E5',
    what: 'the TTL of a renewal that waited for an entry counts from its arrival',
    edits: [edit(primary, 'query.hasWaitedForEntry ? leaseMs : query.receiptMs', 'query.receiptMs')],
    caughtBy: ['L12'],
    searches: ['scenario:renewal-outwaits-ttl'],
  },
];
