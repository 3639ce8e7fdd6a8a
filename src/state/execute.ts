/**
 * Executes commands on the state: finds who does, and which refusals come first. Commands that may concern many keys return steps.
 * `outcomeOf` closes the revision.
 */

import { unreachable } from '../base/assert.ts';
import { extrasDataFormat } from '../base/data-format.ts';
import type { Steps } from '../base/steps.ts';
import type { Term } from '../store/entry.ts';
import type { Alarms } from './alarms.ts';
import type { Permits } from './auth/permits.ts';
import type { Users } from './auth/users.ts';
import { applyingBump } from './bump.ts';
import type { Bump, Command, DeleteRange, OriginatedCommand } from './command.ts';
import { applyFreeze, applyFrozen, isFrozen } from './freeze.ts';
import { type Kv, type Refused, refused } from './kv.ts';
import { applyCheckpoint, applyClear, applyGrant, applyingExpire, applyRevoke, type LeaseObserver } from './lease.ts';
import type { Lessor } from './lessor.ts';
import type { Members } from './members.ts';
import type { Numbers } from './numbers.ts';
import type { OpenRead } from './open-read.ts';
import type { AppliedCommand, DoneResult, Outcome, Result } from './outcome.ts';
import { refusingAnswer } from './reads.ts';
import type { Position } from './revision.ts';
import { applyingTxn } from './txn.ts';
import { endWithoutKeys, TxnLeases } from './txn-leases.ts';

/** The parts of the state that commands change. */
export interface StateParts {
  readonly lessor: Lessor;
  readonly kv: Kv;
  readonly members: Members;
  readonly alarms: Alarms;
  readonly users: Users;
  readonly permits: Permits;
  readonly numbers: Numbers;
  readonly openReads: ReadonlySet<OpenRead<unknown>>;
}

/** Executes the commands of an entry, in order. */
export function* executingAll(
  parts: StateParts,
  commands: readonly OriginatedCommand[],
  term: Term,
  observer: LeaseObserver | undefined,
): Steps<AppliedCommand[]> {
  const { index, changesPerStep } = parts.kv;
  const applied: AppliedCommand[] = [];
  let pausedAt = index.work;
  for (const each of commands) {
    // Commands that do not concern keys are work too.
    if (++index.work - pausedAt > changesPerStep) {
      pausedAt = index.work;
      yield true;
    }
    const result = executeFor(parts, each, term, observer);
    const outcome = outcomeOf(parts, 'type' in result ? result : yield* result, observer);
    applied.push({ origin: each.origin, command: each.command, outcome });
  }
  return applied;
}

function execute(
  { lessor, kv, members, alarms, users, numbers, openReads }: StateParts,
  command: Command,
  term: Term,
  observer: LeaseObserver | undefined,
): Result | Refused | Steps<Result | Refused> {
  const refusal = alarms.refusalOf(command);
  if (refusal !== undefined) return refused(refusal);
  switch (command.type) {
    case 'grant':
      return applyGrant(lessor, command, observer);
    case 'revoke':
      return applyRevoke(lessor, kv, command, observer);
    case 'put':
      if (kv.namesUnknownLease(command)) return refused('leaseNotFound');
      return kv.lacksKey(command) ? refused('keyNotFound') : kv.put(command);
    case 'deleteRange':
      return deleting(kv, command);
    case 'txn':
      if (command.leases === undefined) return applyingTxn(kv, command);
      raiseFormat(numbers, extrasDataFormat);
      return applyingTxn(kv, command, new TxnLeases(lessor, command.leases, observer));
    case 'expire':
      // Decided before a freeze, and behind it in the log.
      if (isFrozen(numbers)) return { type: 'done', touched: 0 };
      return command.term === term ? applyingExpire(lessor, kv, command, observer) : refused('wrongTerm');
    case 'checkpoint':
      return command.term === term ? applyCheckpoint(lessor, command, observer) : refused('wrongTerm');
    case 'clear':
      return command.term === term ? applyClear(lessor, command, observer) : refused('wrongTerm');
    case 'publish':
      members.publish(command);
      return { type: 'done', touched: 1 };
    case 'alarm':
      return alarms.apply(command);
    case 'compact':
      return kv.compact(command);
    case 'sweep':
      return sweeping(kv, command, openReads);
    case 'bump':
      return bumping(kv, numbers, command, openReads);
    case 'changeMember':
      return { type: 'done', touched: 0 };
    case 'authChange':
      return users.apply(command);
    case 'raise':
      return { type: 'done', touched: Number(raiseFormat(numbers, command.format)) };
    case 'freeze':
      raiseFormat(numbers, extrasDataFormat);
      return applyFreeze(numbers, command);
    case 'frozen':
      return applyFrozen(numbers, command);
    default:
      return unreachable(command);
  }
}

/** Whoever applies a command that needs a data format raises the state to it. Returns whether it stood below. */
function raiseFormat(numbers: Numbers, format: number): boolean {
  const isHigher = format > numbers.get('format');
  if (isHigher) numbers.set('format', format);
  return isHigher;
}

/** The same for somebody's command. Where users count the caller is judged first, so that a refusal tells nothing of the state (A2). */
function executeFor(
  parts: StateParts,
  asked: OriginatedCommand,
  term: Term,
  observer: LeaseObserver | undefined,
): Result | Refused | Steps<Result | Refused> {
  const { enabled } = parts.permits;
  return enabled ? executingFor(parts, asked, term, observer) : execute(parts, asked.command, term, observer);
}

function* executingFor(
  parts: StateParts,
  { caller, command }: OriginatedCommand,
  term: Term,
  observer: LeaseObserver | undefined,
): Steps<Result | Refused> {
  const denial = yield* parts.permits.judging(caller, command);
  if (denial !== undefined) return refused(denial);
  const executed = execute(parts, command, term, observer);
  const result = 'type' in executed ? executed : yield* executed;
  parts.permits.applied(caller, command);
  return result;
}

function* sweeping(kv: Kv, to: Position, openReads: ReadonlySet<OpenRead<unknown>>): Steps<DoneResult> {
  for (const read of openReads) if (read.revision < kv.revisions.compacted) yield* read.settling();
  return { type: 'done', touched: yield* kv.compaction.sweeping(to) };
}

function bumping(kv: Kv, numbers: Numbers, command: Bump, openReads: StateParts['openReads']): Steps<DoneResult> {
  return applyingBump(kv, numbers, command, (to) => sweeping(kv, to, openReads));
}

function* deleting(kv: Kv, command: DeleteRange): Steps<Result | Refused> {
  const refusal = yield* refusingAnswer(kv, [command], 0);
  return refusal === undefined ? yield* kv.deletingRange(command) : refused(refusal);
}

/** Completes a command that was executed. */
function outcomeOf({ lessor, kv }: StateParts, result: Result | Refused, observer?: LeaseObserver): Outcome {
  endWithoutKeys(lessor, observer);
  kv.revisions.close();
  const revision = kv.revisions.current;
  if (result.type === 'refused') return { ok: false, revision, refusal: result.refusal };
  return { ok: true, revision, result };
}
