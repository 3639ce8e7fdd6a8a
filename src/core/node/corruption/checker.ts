/**
 * Detects a member whose state differs from the others', and stops it from serving. There are three ways to find one:
 *
 * - The leader collects each member's *digest*, a hash of its state, and `DigestComparison` compares them. It notifies
 *   a member that differs from the majority, and raises its CORRUPT alarm, which an operator must disarm.
 * - Each member rehashes its own memory now and then (`#checkMemory`). A digest is only updated with each write, and
 *   never computed from the memory, so it would not show a bit that has flipped in an untouched value.
 * - Raft finds that the leader's log contradicts entries that this member has committed.
 *
 * Service is then *suspended*: the member neither serves nor leads. Corrupt memory waits until a peer has the state.
 * Invariants: D6 (diverged members stop serving), R17 (conflicting histories are kept apart), S9 (no unauthenticated
 * peer stops a member).
 */

import { digestCompareEveryMs, mismatchLogEveryMs } from '../../../base/limits.ts';
import { type ActiveTime, DISTANT_PAST } from '../../lessor/primary/time.ts';
import type { Index, MemberId, Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { InvalidKind } from '../../raft/types.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { internalCaller } from '../../store/commands/caller.ts';
import type { BackendWriter } from '../backend-writer.ts';
import type { DigestMessage, DigestMismatch, DigestRequest } from '../peer-message.ts';
import type { Diagnostic, Ports } from '../ports.ts';
import type { ClientRequests } from '../requests/client-requests.ts';
import type { ProposalResponse } from '../requests/response.ts';
import type { Mismatch } from './comparison.ts';
import { DigestComparison, type DigestReport } from './digest-comparison.ts';
import { type MemoryCheckOptions, MemoryCheckScheduler } from './memory-check-scheduler.ts';

/** The error that clients get while service is suspended. `noLeader` is the one on which they try another member. */
export type SuspendReason = 'corrupt' | 'noLeader';

/**
 * - `wrong`: a digest or the memory check has failed. The state is invalid until a snapshot replaces it.
 * - `missing`: the state was lost, or freed for memory, until a snapshot. `wrongThenMissing` if it was wrong before.
 * - `diverged`: the member has *halted* for good with a valid state, which may be the only copy of acknowledged writes.
 *   A halt raises no alarm, and leaves any other suspended condition as it is, so only `raft.isHalted` always shows it.
 */
type Condition = 'serving' | 'wrong' | 'missing' | 'wrongThenMissing' | 'diverged';

export class CorruptionChecker {
  /** Called synchronously when service is suspended. It must not call back into the node. */
  onSuspended: () => void = () => undefined;
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'peers' | 'report'>;
  readonly #clients: ClientRequests;
  readonly #backendWriter: BackendWriter;
  readonly #comparison: DigestComparison;
  /** The leader's request for this member's digest, until its index is applied. */
  #request: Omit<DigestRequest, 'type' | 'to'> | undefined;
  /** The digest that this member reported last. A notice of a mismatch counts only if it is about this one. */
  #lastReport: (DigestReport & { readonly term: Term }) | undefined;
  /**
   * The leader's own digest, which it sends to nobody. It may be taken while an entry is applied, and a mismatch
   * would discard the state. So only the next `tick`, which runs between entries, adds it to the comparison.
   */
  #ownReport: DigestReport | undefined;
  #condition: Condition = 'serving';
  readonly #memoryCheck: MemoryCheckScheduler;
  /** Set from a failed check of the memory until a snapshot replaces the state. */
  #isMemoryCorrupt = false;
  /** The members whose CORRUPT alarm has yet to be raised. */
  readonly #alarms = new Map<MemberId, 'wanted' | 'inFlight'>();
  #disputeLoggedAtMs: ActiveTime = DISTANT_PAST;
  readonly #invalidLoggedAtMs = new Map<InvalidKind, ActiveTime>();

  constructor(
    raft: Raft,
    ports: Pick<Ports, 'peers' | 'report'>,
    clients: ClientRequests,
    backendWriter: BackendWriter,
    checkOptions?: MemoryCheckOptions,
  ) {
    this.#raft = raft;
    this.#ports = ports;
    this.#clients = clients;
    this.#backendWriter = backendWriter;
    this.#comparison = new DigestComparison(raft);
    this.#memoryCheck = new MemoryCheckScheduler(checkOptions);
  }

  get suspendReason(): SuspendReason | undefined {
    if (this.#condition === 'serving') return undefined;
    return this.#condition === 'missing' || this.#condition === 'wrongThenMissing' ? 'noLeader' : 'corrupt';
  }

  tick(machine: StateMachine, nowMs: ActiveTime): void {
    if (this.#ownReport !== undefined) this.#handleMismatches(this.#comparison.record(this.#raft.id, this.#ownReport));
    this.#ownReport = undefined;
    this.#raiseAlarms(machine, nowMs);
    if (this.#condition !== 'serving') return;
    this.#checkMemory(machine, nowMs);
    this.#handleDispute(nowMs);
    const index = this.#comparison.maybeBegin(nowMs);
    if (index !== undefined) this.#requestDigests(index, machine);
  }

  #requestDigests(index: Index, machine: StateMachine): void {
    const { id: from, term, configuration } = this.#raft;
    for (const to of [...configuration.voters, ...configuration.learners]) {
      if (to !== from) this.#ports.peers.send(to, { type: 'digestRequest', from, to, term, index });
    }
    this.#request = { index, term, from };
    this.#maybeReportDigest(machine);
  }

  receive(message: DigestMessage, machine: StateMachine): void {
    const { type, from, term } = message;
    if (term !== this.#raft.term || this.#condition !== 'serving') return;
    if (type === 'digestResponse') {
      if (this.#raft.role === 'leader') this.#handleMismatches(this.#comparison.record(from, message));
      return;
    }
    if (this.#raft.leader !== from) return;
    if (type === 'digestRequest') {
      this.#request = message;
      this.#maybeReportDigest(machine);
    } else this.#verifyOwnMismatch(message);
  }

  /**
   * Reports the messages that Raft has dropped, and halts if one proves that our history has diverged. Call it after
   * the inputs of a turn, before any read is confirmed or snapshot installed.
   */
  handleInvalidMessages(nowMs: ActiveTime): void {
    for (let invalid = this.#raft.takeInvalid(); invalid !== undefined; invalid = this.#raft.takeInvalid()) {
      const { kind, from, reason } = invalid;
      if (this.#raft.isHalted) continue;
      if (kind === 'conflict') {
        this.halt();
        this.#ports.report({ type: 'historyDiverged', leader: from, reason });
      } else if (nowMs - (this.#invalidLoggedAtMs.get(kind) ?? Number.NEGATIVE_INFINITY) >= mismatchLogEveryMs) {
        this.#invalidLoggedAtMs.set(kind, nowMs);
        this.#ports.report({ type: 'invalidMessage', ...invalid, kind });
      }
    }
  }

  /** Stops serving and replicating for good, and keeps the state and the log. */
  halt(): void {
    this.#raft.halt();
    // A missing state must remain known as such. The API would otherwise authenticate callers against an empty state,
    // in which authentication is disabled.
    this.#suspendService(this.#condition === 'serving' ? 'diverged' : this.#condition);
  }

  /** Whether this member's state may be sent as a snapshot. Even a leader that serves waits for the others' digests. */
  maySendSnapshot(nowMs: ActiveTime): boolean {
    return this.#condition === 'serving' && this.#comparison.maySendSnapshot(nowMs);
  }

  /** Call it when the backend fails verification, because it may have been written from corrupt memory. */
  scheduleMemoryCheck(): void {
    this.#memoryCheck.scheduleNow();
  }

  /** Call after every applied entry. */
  onEntryApplied(machine: StateMachine): void {
    this.#pruneRaisedAlarms(machine);
    if (this.#request !== undefined) this.#maybeReportDigest(machine);
  }

  /** Discards the digests of the replaced state, and resumes service. */
  onSnapshotInstalled(machine: StateMachine): void {
    this.#pruneRaisedAlarms(machine);
    this.#request = undefined;
    this.#lastReport = undefined;
    this.#ownReport = undefined;
    this.#isMemoryCorrupt = false;
    this.#memoryCheck.cancel();
    if (this.#condition === 'serving' || this.#raft.isHalted) return;
    if (this.#wasWrong()) this.#ports.report({ type: 'repaired' });
    this.#condition = 'serving';
    this.#clients.resume();
  }

  /** Answers the leader's request once exactly the requested entry is applied. */
  #maybeReportDigest(machine: StateMachine): void {
    const { appliedIndex: index, appliedTerm: entryTerm } = machine;
    const request = this.#request;
    if (request === undefined || index < request.index) return;
    this.#request = undefined;
    const { from: to, term } = request;
    // The digest is unavailable if the request arrived after a later entry was applied.
    if (index > request.index || term !== this.#raft.term || this.#condition !== 'serving') return;
    const report = { index, entryTerm, digest: machine.digest() };
    this.#lastReport = { ...report, term };
    if (to === this.#raft.id) this.#ownReport = report;
    else this.#ports.peers.send(to, { type: 'digestResponse', from: this.#raft.id, to, term, ...report });
  }

  /**
   * Handles the leader's notice that our digest differs. If it is `agreed`, a majority has the other digest, so our
   * state is wrong. Otherwise either side may be right, and only a check of our memory can tell more.
   */
  #verifyOwnMismatch({ term, index, digest: other, agreed }: DigestMismatch): void {
    const report = this.#lastReport;
    if (report === undefined || report.term !== term || report.index !== index || report.digest === other) return;
    const mismatch = { member: this.#raft.id, index, digest: report.digest, majority: other };
    if (agreed) this.#onStateWrong({ type: 'localMismatch', ...mismatch });
    else this.#memoryCheck.scheduleNow();
  }

  #handleMismatches(mismatches: readonly Mismatch[]): void {
    const { id: from, term } = this.#raft;
    for (const mismatch of mismatches) {
      const { member: to, index, majority: digest } = mismatch;
      if (!this.#alarms.has(to)) this.#alarms.set(to, 'wanted');
      if (to === from) this.#onStateWrong({ type: 'localMismatch', ...mismatch });
      else {
        this.#ports.report({ type: 'peerMismatch', ...mismatch });
        this.#ports.peers.send(to, { type: 'digestMismatch', from, to, term, index, digest, agreed: true });
      }
    }
  }

  /**
   * Continues the check of this member's memory. A failure proves a local fault without a comparison, and raises no
   * alarm. Until another member can replace the state, it is the only copy, and this member keeps serving.
   */
  #checkMemory(machine: StateMachine, nowMs: ActiveTime): void {
    const isNewFault = !this.#isMemoryCorrupt && !this.#memoryCheck.step(machine, nowMs);
    if (isNewFault) this.#isMemoryCorrupt = true;
    if (!this.#isMemoryCorrupt) return;
    if (this.#raft.peerHasState) this.#onStateWrong({ type: 'memoryCorrupt', stateDiscarded: true });
    else if (isNewFault) this.#ports.report({ type: 'memoryCorrupt', stateDiscarded: false });
  }

  #onStateWrong(diagnostic: Diagnostic): void {
    this.#backendWriter.invalidate();
    this.#ports.report(diagnostic);
    this.#awaitSnapshot('wrong');
  }

  suspendForMissingState(): void {
    this.#awaitSnapshot(this.#wasWrong() ? 'wrongThenMissing' : 'missing');
  }

  #wasWrong(): boolean {
    return this.#condition === 'wrong' || this.#condition === 'wrongThenMissing';
  }

  /** Stops serving, leading and applying until a snapshot is installed. */
  #awaitSnapshot(condition: Condition): void {
    this.#raft.discardState();
    this.#suspendService(condition);
  }

  #suspendService(condition: Condition): void {
    this.#condition = condition;
    // A mismatch found later would discard a state that a halt must keep, or hide that the state is missing.
    this.#ownReport = undefined;
    this.#clients.rejectAll(this.suspendReason as SuspendReason);
    this.onSuspended();
  }

  /**
   * Stops retrying the alarms that are raised. This runs after every entry, because the next entry may disarm one. We
   * would then never see that it was raised, and raise it again.
   */
  #pruneRaisedAlarms(machine: StateMachine): void {
    if (this.#alarms.size === 0) return;
    for (const member of this.#alarms.keys()) {
      if (machine.alarms.hasForMember(member, 'corrupt')) this.#alarms.delete(member);
    }
  }

  /** Proposes the alarms through the current leader; retries until each is raised. */
  #raiseAlarms(machine: StateMachine, nowMs: ActiveTime): void {
    this.#pruneRaisedAlarms(machine);
    for (const [member, state] of this.#alarms) {
      if (state === 'inFlight') continue;
      this.#alarms.set(member, 'inFlight');
      const onResponse = ({ type }: ProposalResponse): void => {
        if (type === 'outcome') this.#alarms.delete(member);
        else if (this.#alarms.has(member)) this.#alarms.set(member, 'wanted');
      };
      const alarm = { type: 'alarm', action: 'activate', member, kind: 'corrupt' } as const;
      const caller = machine.authorizer.proposalCaller(internalCaller);
      const timeoutMs = digestCompareEveryMs;
      this.#clients.proposals.submit(alarm, timeoutMs, onResponse, nowMs, caller);
    }
  }

  /** Handles a comparison in which the digests differ and none has a majority. */
  #handleDispute(nowMs: ActiveTime): void {
    const dispute = this.#comparison.takeDispute(nowMs);
    if (dispute === undefined) return;
    const { index, digests } = dispute;
    if (nowMs - this.#disputeLoggedAtMs >= mismatchLogEveryMs) {
      this.#disputeLoggedAtMs = nowMs;
      this.#ports.report({ type: 'disputed', index, digests });
    }
    // Without a majority the corrupt member is unknown, so each side verifies its own memory against its checksums.
    this.#memoryCheck.scheduleNow();
    const { id: from, term } = this.#raft;
    const digest = digests.get(from);
    for (const [to, theirs] of digests) {
      if (digest !== undefined && theirs !== digest) {
        this.#ports.peers.send(to, { type: 'digestMismatch', from, to, term, index, digest, agreed: false });
      }
    }
  }
}
