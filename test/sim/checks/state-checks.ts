/**
 * Records the committed log and checks the state machine against it. When an entry is first applied, its outcomes,
 * events and leases must match an independent `Model` (K2, K6, L5, L6, L8, L9, L10, L13, L18), and no command may
 * appear twice (K3). Every later application, on any member and after any restart or snapshot, must have the same
 * result (R5, D1, D3, R11). At the end, nothing may be missing (S1).
 */
import type { Diagnostic } from '../../../src/core/node/ports.ts';
import type { Entry, Index, MemberId, Term } from '../../../src/core/raft/entry.ts';
import type { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Caller } from '../../../src/core/store/commands/caller.ts';
import type { Command, LeaseId } from '../../../src/core/store/commands/command.ts';
import type { AppliedCommand } from '../../../src/core/store/commands/outcome.ts';
import { isDenial } from '../../core/state/auth/auth-model.ts';
import { unpackCommands } from '../../core/state/support/at-once.ts';
import { Model, type ModelEvent, type TxnLeaseChanges } from '../../core/state/support/model.ts';
import { toModelOutcome } from '../../core/state/support/model-format.ts';
import { type CommittedEntry, offeredIds } from '../history.ts';
import { isEqual, show } from './equal.ts';
import { fail } from './fail.ts';
import { diffEvents, diffLease, diffState, type LeaseView, leaseView, wrongCause } from './state-diff.ts';

/** A log entry and the state that every member must have after it. */
export interface EntryRecord extends CommittedEntry {
  readonly revisionBefore: number;
  /** The compacted revision after the entry. */
  readonly compacted: number;
  /** Undefined while only members with injected memory corruption have applied the entry. */
  digest: string | undefined;
  readonly counts: Counts;
  /** The leases that the entry affected, in their resulting state. */
  readonly touched: readonly LeaseView[];
  /** One element per command. */
  readonly txnLeases: readonly TxnLeaseChanges[];
}

interface Counts {
  readonly leases: number;
  readonly keys: number;
  readonly attached: number;
}

export interface ObservedState {
  readonly id: MemberId;
  readonly machine: StateMachine;
  /** Whether the simulator has corrupted the member's memory. */
  readonly isMemoryCorrupt?: boolean;
}

interface MemberProgress {
  machine: StateMachine;
  applied: Index;
}

export class StateChecks {
  readonly model = new Model();
  /** By index - 1. */
  readonly log: EntryRecord[] = [];
  readonly #progress = new Map<MemberId, MemberProgress>();
  readonly #origins = new Set<string>();
  #attached = 0;
  /** When any member first started applying the next entry. */
  #beganMs: number | undefined;

  /** The highest index applied anywhere. */
  get applied(): Index {
    return this.log.length;
  }

  /** Forgets the member's previous position. */
  booted(id: MemberId): void {
    this.#progress.delete(id);
  }

  /** Checks a state loaded from the backend at boot (D3) or from a snapshot (R11). */
  restored({ id, machine }: ObservedState): void {
    const progress = this.#progress.get(id);
    // If the new state is already applying an entry, `appliedOn` checks it instead.
    if (progress?.machine === machine || !machine.isBetweenEntries) return;
    const invariant = progress === undefined ? 'D3' : 'R11';
    const { appliedIndex } = machine;
    if (progress !== undefined && appliedIndex < progress.applied) {
      fail('R11', `a snapshot took member ${id} from ${progress.applied} back to ${appliedIndex}`);
    }
    if (appliedIndex > this.applied) {
      fail(invariant, `member ${id} begins at ${appliedIndex}, which nobody has applied`);
    }
    const record = this.log[appliedIndex - 1];
    if (record !== undefined) this.#checkState(machine, record, invariant, `restored on member ${id}`);
    this.#progress.set(id, { machine, applied: appliedIndex });
  }

  /** A turn has ended in the middle of an entry. */
  applying({ appliedIndex }: StateMachine, nowMs: number): void {
    if (appliedIndex === this.applied) this.#beganMs ??= nowMs;
  }

  /**
   * Checks an applied entry, and returns its record if this was the first application. `leader` is the leader of its
   * term.
   */
  appliedOn(
    member: ObservedState,
    entry: Entry,
    commands: readonly AppliedCommand[],
    nowMs: number,
    leader: MemberId | undefined,
  ): EntryRecord | undefined {
    const { id, machine, isMemoryCorrupt = false } = member;
    let progress = this.#progress.get(id);
    if (progress?.machine !== machine) {
      // A snapshot replaced the state machine earlier in this turn.
      if (progress !== undefined && entry.index <= progress.applied) {
        fail('R11', `member ${id} applies ${entry.index} again`);
      }
      progress = { machine, applied: entry.index - 1 };
      this.#progress.set(id, progress);
    }
    if (entry.index !== progress.applied + 1) {
      fail('R5', `member ${id} applies ${entry.index} after ${progress.applied}`);
    }
    progress.applied = entry.index;
    if (entry.index > this.applied + 1) fail('R5', `member ${id} applies ${entry.index}, the one before is unknown`);
    const known = this.log[entry.index - 1];
    if (known === undefined) return this.#checkFirstApply(machine, isMemoryCorrupt, entry, commands, nowMs, leader);
    this.#checkSameOutcomes(known, entry, commands, id);
    if (!isMemoryCorrupt) known.digest ??= machine.digest();
    this.#checkState(machine, known, 'D1', `on member ${id}`, isMemoryCorrupt);
    return undefined;
  }

  /** D6: a member reported as diverged must really differ from the correct state. */
  found(finding: Diagnostic): void {
    if (finding.type !== 'peerMismatch' && finding.type !== 'localMismatch') return;
    const { member, index, digest, majority } = finding;
    const expected = this.log[index - 1]?.digest;
    if (expected !== majority || expected === digest) {
      fail(
        'D6',
        `member ${member} is reported as diverged at ${index}: ${digest} against ${majority}; the correct digest is ${expected}`,
      );
    }
  }

  /** Checks that the members have reached the end of the log (S1, V2) and match the model completely. */
  finished(members: readonly ObservedState[], mustConverge: boolean): void {
    for (const { id, machine } of members) {
      if (machine.appliedIndex !== this.applied) {
        if (mustConverge) fail('V2', `member ${id} ends at ${machine.appliedIndex}, ${this.applied} was applied`);
        continue;
      }
      const difference = diffState(machine, this.model);
      if (difference !== undefined) fail('D1', `at the end, member ${id}: ${difference}`);
    }
  }

  // ── the first time ──

  #checkFirstApply(
    machine: StateMachine,
    isMemoryCorrupt: boolean,
    entry: Entry,
    commands: readonly AppliedCommand[],
    nowMs: number,
    leader: MemberId | undefined,
  ): EntryRecord {
    const { model } = this;
    const revisionBefore = model.revision;
    const ids = new Set<LeaseId>();
    const txnLeases: TxnLeaseChanges[] = [];
    const callers = this.#decodeCallers(entry, commands);
    for (const [i, applied] of commands.entries()) {
      const { origin, command, outcome } = applied;
      this.#checkUnique(applied, entry.index);
      if (isPrimaryCommand(command) && outcome.ok && leader !== undefined && origin.member !== leader) {
        fail(
          'L13',
          `a ${command.type} of member ${origin.member} takes effect in term ${entry.term}, led by ${leader}`,
        );
      }
      this.#checkCheckpoint(command, entry.term);
      const before = model.revision;
      const expected = model.apply(command, entry.term, callers[i]);
      const actual = toModelOutcome(outcome);
      if (!isEqual(actual, expected)) {
        fail(
          invariantOf(command, actual, expected),
          `${command.type} at ${entry.index}: ${show(actual)}, must be ${show(expected)}`,
        );
      }
      this.#collectLeases(command, before, ids);
      txnLeases.push(model.txnLeases);
    }
    if (machine.revision !== model.revision) {
      fail('K2', `revision ${machine.revision} after ${entry.index}, must be ${model.revision}`);
    }
    const record: EntryRecord = {
      entry,
      commands,
      startMs: this.#beganMs ?? nowMs,
      atMs: nowMs,
      revisionBefore,
      revisionAfter: model.revision,
      compacted: model.compacted,
      digest: isMemoryCorrupt ? undefined : machine.digest(),
      counts: { leases: model.leases.size, keys: model.keys.size, attached: this.#attached },
      touched: [...ids].map((id) => leaseView(model, id)),
      txnLeases,
    };
    this.#checkTxnLeases(machine, record);
    this.#checkState(machine, record, invariantOfState(commands), 'at its first application', isMemoryCorrupt);
    this.log.push(record);
    this.#beganMs = undefined;
    return record;
  }

  /** L18: exactly the same txn-granted leases exist as in the model. */
  #checkTxnLeases({ lessor }: StateMachine, { entry, commands, touched, txnLeases }: EntryRecord): void {
    const { leases } = this.model;
    const ids = [
      ...commands.flatMap(({ command }) => (command.type === 'txn' ? offeredIds(command) : [])),
      ...txnLeases.flatMap(({ emptied }) => emptied),
      ...touched.map(({ id }) => id).filter((id) => leases.get(id)?.isKeyBound),
    ];
    for (const id of ids) {
      if (lessor.slotOf(id) >= 0 !== leases.has(id)) {
        fail('L18', `after ${entry.index} lease ${id} must ${leases.has(id) ? 'live' : 'be gone'}`);
      }
    }
  }

  /** Decodes the callers of the commands if authentication may be enabled. */
  #decodeCallers({ kind, payload }: Entry, commands: readonly AppliedCommand[]): readonly (Caller | undefined)[] {
    const mayMatter = this.model.users.enabled || commands.some(({ command }) => command.type === 'authChange');
    return kind === 'commands' && mayMatter ? unpackCommands(payload).map(({ caller }) => caller) : [];
  }

  /** K3. */
  #checkUnique({ origin, command }: AppliedCommand, index: Index): void {
    if (origin.seq === 0) return;
    const name = `${origin.member}/${origin.boot}/${origin.seq}`;
    if (this.#origins.has(name)) fail('K3', `the ${command.type} ${name} is applied a second time at ${index}`);
    this.#origins.add(name);
  }

  /** L6: the checkpointed TTL never increases under one stamp. */
  #checkCheckpoint(command: Command, term: Term): void {
    if (command.type !== 'checkpoint' || command.term !== term) return;
    for (const { id, stamp, remainingMs } of command.leases) {
      const lease = this.model.leases.get(id);
      if (lease?.stamp !== stamp || lease.remaining === 0) continue;
      if (remainingMs > lease.remaining && remainingMs <= lease.granted) {
        fail(
          'L6',
          `the checkpoint of lease ${id} grows from ${lease.remaining} to ${remainingMs} ms without a renewal`,
        );
      }
    }
  }

  /** Collects the leases affected by a command. `before` is the revision before it. */
  #collectLeases(command: Command, before: number, ids: Set<LeaseId>): void {
    if (command.type === 'grant' || command.type === 'revoke') ids.add(command.id);
    else if (isPrimaryCommand(command)) for (const { id } of command.leases) ids.add(id);
    for (const revision of this.model.revisions(before)) {
      for (const { now, before: old } of this.model.events.get(revision) as ModelEvent[]) {
        if (old !== undefined && old.lease !== 0n) {
          ids.add(old.lease);
          this.#attached--;
        }
        if (now === undefined || now.lease === 0n) continue;
        ids.add(now.lease);
        this.#attached++;
      }
    }
  }

  // ── every time ──

  #checkSameOutcomes(known: EntryRecord, entry: Entry, commands: readonly AppliedCommand[], id: MemberId): void {
    const same =
      known.entry === entry ||
      (known.entry.term === entry.term &&
        known.entry.kind === entry.kind &&
        Buffer.compare(known.entry.payload, entry.payload) === 0);
    if (!same) fail('R5', `member ${id} applies another entry at ${entry.index}`);
    commands.forEach((applied, i) => {
      const first = known.commands[i] as AppliedCommand;
      if (!isEqual(applied.outcome, first.outcome)) {
        fail(
          'D1',
          `${applied.command.type} at ${entry.index} on member ${id}: ${show(applied.outcome)}, elsewhere ${show(first.outcome)}`,
        );
      }
    });
  }

  /** Checks the state directly after the entry of `record`. */
  #checkState(
    machine: StateMachine,
    record: EntryRecord,
    invariant: string,
    where: string,
    isMemoryCorrupt = false,
  ): void {
    const { revisionBefore, revisionAfter, compacted, counts, touched, digest } = record;
    const at = `index ${record.entry.index}, ${where}`;
    for (const revision of this.model.revisions(revisionBefore, revisionAfter)) {
      const difference = diffEvents(machine, revision, this.model.eventsOf(revision, compacted));
      if (difference === undefined) continue;
      fail(difference.startsWith(wrongCause) ? 'W13' : invariant, `${at}: revision ${revision}: ${difference}`);
    }
    for (const view of touched) {
      const difference = diffLease(machine, view);
      if (difference !== undefined) fail(invariant, `${at}: lease ${view.id}: ${difference}`);
    }
    const { lessor } = machine;
    if (machine.revision !== revisionAfter) fail('K2', `${at}: revision ${machine.revision}, must be ${revisionAfter}`);
    if (machine.compactRevision !== compacted) {
      fail('K6', `${at}: compacted is ${machine.compactRevision}, must be ${compacted}`);
    }
    if (lessor.count !== counts.leases) fail(invariant, `${at}: ${lessor.count} leases, must be ${counts.leases}`);
    if (machine.keyCount !== counts.keys) fail(invariant, `${at}: ${machine.keyCount} keys, must be ${counts.keys}`);
    if (lessor.attachedKeyCount !== counts.attached) {
      fail(invariant, `${at}: ${lessor.attachedKeyCount} keys on leases, must be ${counts.attached}`);
    }
    if (!isMemoryCorrupt && digest !== undefined && machine.digest() !== digest) {
      fail(invariant, `${at}: digest ${machine.digest()}, elsewhere ${digest}`);
    }
  }
}

export function isPrimaryCommand(
  command: Command,
): command is Extract<Command, { type: 'expire' | 'checkpoint' | 'clear' }> {
  return command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear';
}

/** Returns the invariant that a wrong outcome violates. */
function invariantOf(command: Command, actual: unknown, expected: unknown): string {
  if (isDenial(actual) || isDenial(expected)) return 'A1';
  const reasons = [actual, expected].map((outcome) => (outcome as { reason?: string }).reason);
  switch (command.type) {
    case 'grant':
      return 'L10';
    case 'revoke':
      return 'L5';
    case 'expire':
    case 'checkpoint':
    case 'clear':
      if (reasons.includes('wrongTerm')) return 'L13';
      if (isEqual((actual as { result: unknown }).result, (expected as { result: unknown }).result)) return 'L5';
      return 'L8';
    case 'put':
      return reasons.includes('leaseNotFound') ? 'L9' : 'K2';
    case 'compact':
      return 'K6';
    case 'sweep':
      return 'D1';
    case 'txn':
      if (reasons.includes('leaseExists')) return 'L18';
      return reasons.includes('leaseNotFound') ? 'L9' : 'K6';
    default:
      return 'K2';
  }
}

/** Returns the invariant that a wrong state violates, based on the commands that produced it. */
function invariantOfState(commands: readonly AppliedCommand[]): string {
  if (commands.length > 0 && commands.every(({ outcome }) => isDenial(outcome))) return 'A2';
  const types = new Set(commands.map(({ command }) => command.type));
  if (types.has('revoke') || types.has('expire')) return 'L5';
  if (types.has('checkpoint')) return 'L6';
  if (types.has('clear')) return 'L8';
  if (types.has('grant') && types.size === 1) return 'L10';
  return types.has('put') || types.has('txn') ? 'L9' : 'K2';
}
