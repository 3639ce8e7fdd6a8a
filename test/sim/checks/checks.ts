/**
 * The simulator's observer. It passes each event to the individual invariant checkers in dependency order, and checks
 * the complete history at the end of a run.
 */
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Diagnostic } from '../../../src/core/node/ports.ts';
import type { Entry, MemberId, WriteGroup } from '../../../src/core/raft/entry.ts';
import type { StateMachine } from '../../../src/core/state/state-machine.ts';
import { decodeCommand } from '../../../src/core/store/commands/codec.ts';
import type { AppliedCommand, Outcome } from '../../../src/core/store/commands/outcome.ts';
import type { EventView } from '../../../src/core/store/mvcc/events.ts';
import { type CallRecord, type LockRecord, offeredIds, type WatchRecord } from '../history.ts';
import type { ObservedMember, Observer, RunContext } from '../observer.ts';
import { CallChecks } from './call-checks.ts';
import { fail } from './fail.ts';
import { ExpiryChecks } from './lease/expiry-checks.ts';
import { FreezeChecks } from './lease/freeze-checks.ts';
import { Incarnations } from './lease/incarnations.ts';
import { LeaseChecks } from './lease/lease-checks.ts';
import { LeaseEndChecks } from './lease/lease-end-checks.ts';
import { LessorTimes } from './lease/lessor-time.ts';
import { PromotionDeadlines } from './lease/promotion-deadlines.ts';
import { Tenures } from './lease/tenures.ts';
import { checkHistory } from './linearizability/history-checks.ts';
import { LockChecks } from './lock-checks.ts';
import { MessageChecks } from './raft/message-checks.ts';
import { type ObservedRaftMember, RaftChecks } from './raft/raft-checks.ts';
import { type EntryRecord, isPrimaryCommand, StateChecks } from './state-checks.ts';
import { WatchChecks } from './watch-checks.ts';

/** A watcher that reads less often than this may not have caught up when the run ends. */
const lagMsMax = 1_000;

export class Checks implements Observer {
  readonly #context: RunContext;
  readonly #views = new Map<MemberId, ObservedRaftMember>();
  readonly #allViews: readonly ObservedRaftMember[];
  readonly raft: RaftChecks;
  readonly state = new StateChecks();
  readonly incarnations = new Incarnations();
  readonly leases: LeaseChecks;
  readonly #messages: MessageChecks;
  readonly #times = new LessorTimes();
  readonly #freeze = new FreezeChecks();
  readonly #promotionDeadlines: PromotionDeadlines;
  readonly #tenures: Tenures;
  readonly #expiry: ExpiryChecks;
  readonly #calls: CallChecks;
  readonly #watchChecks: WatchChecks;
  readonly #locks: LockChecks;
  readonly #leaseEnds = new LeaseEndChecks();
  readonly #records: CallRecord[] = [];
  /** Responses to lease queries that are not checked yet, each with the highest commit index at its time. */
  readonly #unchecked: { readonly record: CallRecord; readonly committed: number }[] = [];
  readonly #watches = new Set<WatchRecord>();

  constructor(context: RunContext) {
    const { members, first, electionTimeoutMs, tickMs, clocksInSpec } = context;
    this.#context = context;
    this.#allViews = members.map((member) => new RaftMemberView(member));
    for (const view of this.#allViews) this.#views.set(view.id, view);
    this.raft = new RaftChecks(first);
    this.#messages = new MessageChecks(this.raft, electionTimeoutMs);
    this.leases = new LeaseChecks(this.incarnations, { electionTimeoutMs, clocksInSpec });
    const graceMs = electionTimeoutMs / 2;
    this.#promotionDeadlines = new PromotionDeadlines(this.#times);
    this.#tenures = new Tenures(this.#times, this.#promotionDeadlines, graceMs);
    this.#expiry = new ExpiryChecks({ graceMs, tickMs }, this.#times, this.incarnations, this.#tenures);
    this.#calls = new CallChecks(this.raft, this.#messages.rounds, this.state);
    this.#watchChecks = new WatchChecks(this.state.model);
    this.#locks = new LockChecks(this.state.model);
  }

  /** Leases that expired. */
  get expiries(): number {
    return this.leases.expiries;
  }

  // ── members ──

  booted(member: ObservedMember): void {
    const view = this.#view(member);
    this.#times.booted(member.id, () => member.monoMs);
    this.#trackFreeze(member);
    this.state.booted(member.id);
    this.raft.booted(view);
    this.#messages.booted(view);
  }

  crashed(): void {
    // The member's state is checked when it restarts.
  }

  restored({ id, node }: ObservedMember): void {
    // At boot, this precedes the first turn, with which a member's clock starts.
    if (this.#times.hasStarted(id)) this.#times.turn(id);
    this.#promotionDeadlines.restored(id);
    if (node !== undefined) this.state.restored({ id, machine: node.machine });
  }

  diagnosticReported(finding: Diagnostic, { id, isMemoryCorrupt }: ObservedMember): void {
    if (finding.type === 'memoryCorrupt' && !isMemoryCorrupt) {
      fail('D6', `member ${id} falsely reports memory corruption`);
    }
    if (finding.type === 'historyDiverged') fail('R17', `member ${id} reports a diverged history: ${finding.reason}`);
    this.state.found(finding);
  }

  afterTurn(member: ObservedMember): void {
    const { node, id, nowMs } = member;
    if (node === undefined) return;
    const view = this.#view(member);
    this.#times.turn(id);
    this.raft.after(view, this.#allViews);
    this.#messages.after(view, nowMs);
    this.#trackFreeze(member);
    if (!node.machine.isBetweenEntries) {
      this.#promotionDeadlines.applying(id);
      this.state.applying(node.machine, nowMs);
    }
    this.#trackPrimary(member);
  }

  #trackFreeze({ id, node }: ObservedMember): void {
    if (node !== undefined) this.#times.setFrozen(id, node.machine.scalars.get('frozenMs') > 0);
  }

  sent(message: PeerMessage, member: ObservedMember): void {
    switch (message.type) {
      case 'forwardCommands':
        for (const encoded of message.commands) {
          const decoded = decodeCommand(encoded);
          if (!(decoded instanceof Error) && isPrimaryCommand(decoded.command)) {
            fail('L13', `member ${member.id} forwards a ${decoded.command.type}`);
          }
        }
        return;
      case 'forwardReplies':
        this.#messages.rounds.repliesSent(message, this.#view(member));
        return;
      case 'forwardQueries':
      case 'forwardRejection':
      case 'health':
      case 'digestRequest':
      case 'digestResponse':
      case 'digestMismatch':
      case 'ttlTransfer':
        return;
      default:
        // Record the commit now, because the leader may crash before the turn ends.
        if ('commit' in message && message.commit > this.raft.committed) {
          this.raft.after(this.#view(member), this.#allViews);
        }
        this.#messages.sent(message, this.#view(member));
    }
  }

  beforeMessage(message: PeerMessage, member: ObservedMember): undefined {
    const { node, id, nowMs } = member;
    if (node === undefined) return;
    switch (message.type) {
      case 'forwardQueries':
        this.#messages.rounds.queriesReceived(message, id, node.raft);
        for (const query of message.queries) {
          if (query.kind === 'keepAlive') this.#expiry.keepAliveArrived(query.id, message.term);
        }
        return;
      case 'health':
        this.#messages.healthReported(message, id);
        return;
      case 'forwardCommands':
      case 'forwardReplies':
      case 'forwardRejection':
      case 'digestRequest':
      case 'digestResponse':
      case 'digestMismatch':
        return;
      case 'ttlTransfer':
        this.#times.turn(id);
        if (node.primaryTerm === undefined) {
          this.#promotionDeadlines.transferReceived(message, id, (lease) => node.machine.lessor.slotOf(lease) >= 0);
        }
        return;
      default:
        this.#messages.stepping(message, this.#view(member), nowMs);
    }
  }

  linkLost(peer: MemberId, { id }: ObservedMember): void {
    this.#messages.linkLost(peer, id);
  }

  written({ entries }: WriteGroup, member: ObservedMember): void {
    this.raft.written(entries, this.#view(member));
  }

  synced(): void {
    // The checks read `durable` instead.
  }

  applied(entry: Entry, commands: readonly AppliedCommand[], member: ObservedMember): void {
    const { node, id, nowMs, isMemoryCorrupt } = member;
    if (node === undefined) return;
    this.#times.turn(id);
    // A leader applies in the same turn in which it commits, before the end of the turn is reported.
    if (entry.index > this.raft.committed) this.raft.after(this.#view(member), this.#allViews);
    this.raft.applied(entry);
    const { machine, primaryTerm } = node;
    const leader = this.raft.leaderOf(entry.term);
    const record = this.state.appliedOn({ id, machine, isMemoryCorrupt }, entry, commands, nowMs, leader);
    if (primaryTerm !== undefined) this.#trackPrimary(member);
    this.#tenures.appliedBy(id, entry.index, entry.term);
    if (record !== undefined) this.#onFirstApply(record, nowMs, machine.alarms.has('corrupt'));
    this.#promotionDeadlines.appliedBy(id, entry.index);
    if (primaryTerm === entry.term) this.#trackGrants(primaryTerm, entry, commands);
    if (isMemoryCorrupt) this.#leaseEnds.skip(node.leaseHistory);
    else this.#leaseEnds.appliedBy(`member ${id}`, node.leaseHistory, entry, machine.revision);
  }

  /** Called when an entry is applied for the first time on any member. */
  #onFirstApply(record: EntryRecord, nowMs: number, hasCorruptAlarm: boolean): void {
    const { entry } = record;
    const before = this.state.log.at(-2);
    if (entry.term > (before?.entry.term ?? 0)) {
      this.#tenures.termOpened(entry.term, this.incarnations.alive, entry.index - 1, before?.entry.term ?? 0);
    }
    const events = this.incarnations.applied(record);
    this.#promotionDeadlines.checkpointed(entry.index, events.checkpointed);
    this.#tenures.applied(entry.index, entry.term);
    this.leases.applied(events, nowMs);
    this.#leaseEnds.applied(entry.index, events.ended);
    this.#expiry.applied(record, events);
    const wasFrozen = this.#freeze.isFrozen;
    this.#freeze.applied(record);
    const isFrozen = wasFrozen || this.#freeze.isFrozen;
    if (isFrozen) this.#tenures.frozenAt(entry.index, entry.term);
    if (isFrozen || hasCorruptAlarm) this.#expiry.suspendedAt(entry.index);
    this.#checkLeaseResponses();
  }

  #trackGrants(term: number, entry: Entry, commands: readonly AppliedCommand[]): void {
    const tenure = this.#tenures.of(term);
    if (tenure === undefined) return;
    for (const id of commands.flatMap(({ command }) => offeredIds(command))) {
      const incarnation = this.incarnations.alive.get(id);
      if (incarnation?.grantIndex === entry.index) this.#expiry.grantedOnPrimary(incarnation, tenure);
    }
  }

  #trackPrimary({ id, node, nowMs }: ObservedMember): void {
    if (node === undefined) return;
    const { raft, primaryTerm, machine } = node;
    this.#tenures.turned({ id, raft, primaryTerm, appliedTerm: machine.appliedTerm }, nowMs);
  }

  #view({ id }: ObservedMember): ObservedRaftMember {
    return this.#views.get(id) as ObservedRaftMember;
  }

  // ── clients ──

  callSent(record: CallRecord): void {
    this.#records.push(record);
    this.leases.called(record);
    this.#calls.called(record, this.#context.members[record.member] as ObservedMember);
    if (record.call.type === 'keepAlive') this.#expiry.keepAliveSent(record.number, record.call.id);
  }

  callReceived({ call }: CallRecord): void {
    if (call.type === 'keepAlive') this.#expiry.keepAlivePending(call.id);
  }

  callSettled({ call, member }: CallRecord): void {
    if (call.type !== 'keepAlive') return;
    const raft = this.#context.members[member]?.node?.raft;
    this.#expiry.keepAliveSettled(call.id, raft?.role === 'leader' ? raft.term : 0);
  }

  callEnded(record: CallRecord): void {
    this.#calls.responded(record, this.#context.members[record.member] as ObservedMember);
    if (record.call.type !== 'keepAlive' && record.call.type !== 'timeToLive') return;
    this.#unchecked.push({ record, committed: this.raft.committed });
    this.#checkLeaseResponses();
  }

  /**
   * A response may depend on a committed clear or a partly applied entry (L19), so it is checked only once that entry
   * is applied.
   */
  #checkLeaseResponses(): void {
    const count = this.#unchecked.findLastIndex(({ committed }) => committed <= this.state.applied) + 1;
    for (const { record } of this.#unchecked.splice(0, count)) {
      const incarnation = this.leases.responded(record);
      if (record.call.type === 'keepAlive') this.#expiry.keepAliveEnded(record.number, record.call.id, incarnation);
    }
  }

  watchOpened(watch: WatchRecord): void {
    this.#watches.add(watch);
    this.#watchChecks.opened(watch);
  }

  eventsDelivered(watch: WatchRecord, events: readonly EventView[], member: ObservedMember): void {
    const machine = member.node?.machine;
    const compacting = machine?.isBetweenEntries === false ? machine.compactRevision : -1;
    this.#watchChecks.watched(watch, events, machine?.revision ?? this.state.model.revision, compacting);
  }

  watchEnded(watch: WatchRecord): void {
    this.#watches.delete(watch);
    const compacting = this.#context.members.map(({ node }) =>
      node?.machine.isBetweenEntries === false ? node.machine.compactRevision : -1,
    );
    this.#watchChecks.ended(watch, Math.max(...compacting));
  }

  watchesDue(watches: readonly WatchRecord[], revision: number): void {
    for (const watch of watches) this.#watchChecks.due(watch, revision);
  }

  lockAcquired(lock: LockRecord): void {
    this.#locks.locked(lock);
  }

  guardedWriteEnded(lock: LockRecord, outcome: Outcome): void {
    this.#locks.guarded(lock, outcome);
  }

  resourceWritten(lock: LockRecord, accepted: boolean): void {
    this.#locks.fenced(lock, accepted);
  }

  // ── the end ──

  fault(): void {
    // The checks see the effects of faults through disks, messages and clocks.
  }

  healed(): void {
    // The run itself checks the liveness bounds.
  }

  finished(core: readonly ObservedMember[], revision: number): void {
    const running: { readonly id: MemberId; readonly machine: StateMachine }[] = [];
    for (const { id, node } of core) if (node !== undefined) running.push({ id, machine: node.machine });
    this.state.finished(running, this.#context.isDamageLimited);
    if (core.length > 0) this.#expiry.finished();
    for (const watch of this.#watches) {
      if (watch.connections.length > 0 && keepsUp(watch)) this.#watchChecks.complete(watch, revision);
    }
    checkHistory(this.#context, this.#records, this.state, this.incarnations);
  }
}

/**
 * Whether the client reads fast enough to see everything. A client that switches members after one or two reads does
 * not.
 */
function keepsUp({ slowMs, moveMs }: WatchRecord): boolean {
  return slowMs <= lagMsMax && (moveMs === 0 || moveMs >= 2 * slowMs);
}

/** A member as the Raft checks see it. */
class RaftMemberView implements ObservedRaftMember {
  readonly #member: ObservedMember;

  constructor(member: ObservedMember) {
    this.#member = member;
  }

  get id(): MemberId {
    return this.#member.id;
  }

  get raft(): ObservedRaftMember['raft'] {
    return this.#member.node?.raft;
  }

  get durable(): ObservedRaftMember['durable'] {
    return this.#member.durable;
  }
}
