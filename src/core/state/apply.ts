/**
 * Dispatches each command to the part of the state that applies it, and defines error precedence: permissions, then
 * alarms, then a recovery's wait, then the command's own checks. Commands that may touch many keys return `Steps`.
 * `core/store/commands/command.ts` describes the commands that etcd lacks, such as `sweep`, `skip` and `freeze`.
 * Invariants: A2 (unauthorized commands change nothing).
 */

import { unreachable } from '../../base/assert.ts';
import { extrasDataFormat, skipDataFormat, waitDataFormat } from '../../base/data-format.ts';
import type { Steps } from '../../base/steps.ts';
import {
  applyCheckpoint,
  applyClear,
  applyExpire,
  applyGrant,
  applyRevoke,
  type LeaseObserver,
} from '../lessor/apply.ts';
import { applyFreeze, applyFreezeCheckpoint, isFrozen } from '../lessor/freeze.ts';
import type { Lessor } from '../lessor/lessor.ts';
import { revokeEmptiedLeases, TxnLeases } from '../lessor/txn-leases.ts';
import type { Term } from '../raft/entry.ts';
import type { AuthChange } from '../store/commands/auth-change.ts';
import type { Command, DeleteRange, OriginatedCommand } from '../store/commands/command.ts';
import type { AppliedCommand, DoneResult, Outcome, Result } from '../store/commands/outcome.ts';
import { applyBump } from '../store/mvcc/bump.ts';
import { type KvStore, type Rejection, rejectWith } from '../store/mvcc/kv-store.ts';
import type { OpenRead } from '../store/mvcc/open-read.ts';
import { checkResponseSize } from '../store/mvcc/reads.ts';
import { LATEST_REVISION, type Position } from '../store/mvcc/revision.ts';
import { applySkip } from '../store/mvcc/skip.ts';
import { applyTxn } from '../store/mvcc/txn.ts';
import { recoveries, type Scalars } from '../store/scalars.ts';
import type { Alarms } from './alarms.ts';
import type { Authorizer } from './auth/authorizer.ts';
import type { AuthStore } from './auth/store.ts';
import type { MemberAttributes } from './member-attributes.ts';
import { applyBeginWait, applyShortenWait, checkWait } from './recovery-wait.ts';

/** The parts of the state that commands change. */
export interface StateParts {
  readonly lessor: Lessor;
  readonly kv: KvStore;
  readonly members: MemberAttributes;
  readonly alarms: Alarms;
  readonly users: AuthStore;
  readonly authorizer: Authorizer;
  readonly scalars: Scalars;
  readonly openReads: ReadonlySet<OpenRead<unknown>>;
}

/** Applies the commands of one entry, whose term is `term`. `observer` is told of each change to a lease. */
export function* applyCommands(
  parts: StateParts,
  commands: readonly OriginatedCommand[],
  term: Term,
  observer: LeaseObserver | undefined,
): Steps<AppliedCommand[]> {
  const { index, changesPerStep } = parts.kv;
  const applied: AppliedCommand[] = [];
  let pausedAt = index.work;
  for (const proposal of commands) {
    // `index.work` grows with each key read or written. Add one per command, so that commands without keys also lead to
    // a pause.
    index.work += 1;
    if (index.work - pausedAt > changesPerStep) {
      pausedAt = index.work;
      yield;
    }
    const result = parts.authorizer.enabled
      ? applyWithAuth(parts, proposal, term, observer)
      : dispatch(parts, proposal.command, term, observer);
    // A command returns either its result, which has a `type`, or the steps that compute it.
    const outcome = finishCommand(parts, 'type' in result ? result : yield* result, observer);
    applied.push({ origin: proposal.origin, command: proposal.command, outcome });
  }
  return applied;
}

/**
 * Applies one command. Some of the newer ones first raise the state's data format (`base/data-format.ts`). In a `done`
 * result, `touched` counts what has changed.
 */
function dispatch(
  { lessor, kv, members, alarms, users, scalars, openReads }: StateParts,
  command: Command,
  term: Term,
  observer: LeaseObserver | undefined,
): Result | Rejection | Steps<Result | Rejection> {
  const reason = alarms.checkCommand(command) ?? checkWait(scalars, command);
  if (reason !== undefined) return rejectWith(reason);
  switch (command.type) {
    case 'grant':
      return applyGrant(lessor, command, observer);
    case 'revoke':
      return applyRevoke(lessor, kv, command, observer);
    case 'put':
      if (kv.isLeaseMissing(command)) return rejectWith('leaseNotFound');
      return kv.isKeyMissing(command) ? rejectWith('keyNotFound') : kv.put(command);
    case 'deleteRange':
      return applyDeleteRange(kv, command);
    case 'txn':
      if (command.leases === undefined) return applyTxn(kv, command);
      raiseFormat(scalars, extrasDataFormat);
      return applyTxn(kv, command, new TxnLeases(lessor, command.leases, observer));
    case 'expire':
      // No lease may expire during a freeze, but the leader may have proposed this command before it applied the
      // freeze.
      if (isFrozen(scalars)) return { type: 'done', touched: 0 };
      // This and the next two commands rest on one leader's deadlines. In another term, a later leader may have
      // acknowledged a renewal since (L13).
      return command.term === term ? applyExpire(lessor, kv, command, observer) : rejectWith('wrongTerm');
    case 'checkpoint':
      return command.term === term ? applyCheckpoint(lessor, command, observer) : rejectWith('wrongTerm');
    case 'clear':
      return command.term === term ? applyClear(lessor, command, observer) : rejectWith('wrongTerm');
    case 'publish':
      members.publish(command);
      return { type: 'done', touched: 1 };
    case 'alarm':
      return alarms.apply(command);
    case 'compact':
      return kv.compact(command);
    case 'sweep':
      return applySweep(kv, command, openReads);
    case 'bump':
      return applyBump(kv, scalars, command, (to) => applySweep(kv, to, openReads));
    case 'skip':
      raiseFormat(scalars, skipDataFormat);
      return applySkip(kv, scalars, command);
    case 'recover':
      // This only notes the loss of history. The next leader then proposes `skip`, to a revision from its clock, and
      // `beginWait`. The scalar `origin`, which is unrelated to a proposal's, identifies a history in its backups.
      // That `skip` sets it anew.
      scalars.set('recovery', recoveries.toClock);
      scalars.set('origin', 0);
      return { type: 'done', touched: 1 };
    case 'beginWait':
      raiseFormat(scalars, waitDataFormat);
      return applyBeginWait({ lessor, scalars }, command, kv.revisions.current, observer);
    case 'shortenWait':
      return applyShortenWait(scalars, command.leftMs);
    case 'recordLockTtl':
      raiseFormat(scalars, waitDataFormat);
      scalars.set('lockTtlMs', Math.max(scalars.get('lockTtlMs'), command.ttlMs));
      return { type: 'done', touched: 1 };
    // A membership change takes effect only as a Raft configuration entry.
    case 'changeMember':
      return { type: 'done', touched: 0 };
    case 'authChange':
      return applyAuthChange(users, kv, command);
    case 'addTokenKey':
      raiseFormat(scalars, waitDataFormat);
      return users.addTokenKey(command.key);
    case 'raise':
      return { type: 'done', touched: Number(raiseFormat(scalars, command.format)) };
    case 'freeze':
      raiseFormat(scalars, extrasDataFormat);
      return applyFreeze(scalars, command);
    case 'frozen':
      return applyFreezeCheckpoint(scalars, command);
    default:
      return unreachable(command);
  }
}

/** Raises the state's data format to at least `format`. Returns whether it changed. */
function raiseFormat(scalars: Scalars, format: number): boolean {
  const isHigher = format > scalars.get('format');
  if (isHigher) scalars.set('format', format);
  return isHigher;
}

/** Permissions are checked first, so that an error reveals nothing about the state (A2). */
function* applyWithAuth(
  parts: StateParts,
  { caller, command }: OriginatedCommand,
  term: Term,
  observer: LeaseObserver | undefined,
): Steps<Result | Rejection> {
  const denial = yield* parts.authorizer.checkCommand(caller, command);
  if (denial !== undefined) return rejectWith(denial);
  const executed = dispatch(parts, command, term, observer);
  const result = 'type' in executed ? executed : yield* executed;
  parts.authorizer.onApplied(caller, command);
  return result;
}

/** Removes compacted versions up to `to`, after the reads in progress that still need them have finished. */
function* applySweep(kv: KvStore, to: Position, openReads: ReadonlySet<OpenRead<unknown>>): Steps<DoneResult> {
  for (const read of openReads) if (read.revision < kv.revisions.compacted) yield* read.drain();
  return { type: 'done', touched: yield* kv.compaction.sweep(to) };
}

function* applyDeleteRange(kv: KvStore, command: DeleteRange): Steps<Result | Rejection> {
  const reason = yield* checkResponseSize(kv, [command], LATEST_REVISION);
  return reason === undefined ? yield* kv.deleteRange(command) : rejectWith(reason);
}

/** Removes key-bound leases that have no keys left, commits the revision and builds the outcome. */
function finishCommand({ lessor, kv }: StateParts, result: Result | Rejection, observer?: LeaseObserver): Outcome {
  revokeEmptiedLeases(lessor, observer);
  kv.revisions.commit();
  const revision = kv.revisions.current;
  if (result.type === 'rejected') return { ok: false, revision, reason: result.reason };
  return { ok: true, revision, result };
}

/** A user's name tells its team, so adding or deleting one can change the teams for which space is counted. */
function* applyAuthChange(users: AuthStore, kv: KvStore, change: AuthChange): Steps<DoneResult | Rejection> {
  const result = users.apply(change);
  // This only matches the teams to whether the user exists now, so it is harmless after any other or rejected change.
  if (users.user(change.user) === undefined) kv.teamUsage.removeUser(change.user);
  else yield* kv.teamUsage.addUsers([change.user]);
  return result;
}
