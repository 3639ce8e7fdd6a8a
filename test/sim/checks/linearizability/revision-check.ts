/**
 * Checks a complete key-value history against the committed log, using revisions.
 *
 * K1: each response matches the model at its header revision, and the log order respects real time.
 * S1, K4: an acknowledged write is in the log, and was applied before the response.
 * K3: a write with an unknown outcome is applied at most once, and a definite failure never.
 * K5: a serializable read reflects a prefix of the log.
 * K6: revision errors are exact.
 */

import type { MemberId } from '../../../../src/core/raft/entry.ts';
import { encodeCommand } from '../../../../src/core/store/commands/codec.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { AppliedCommand } from '../../../../src/core/store/commands/outcome.ts';
import type { Model } from '../../../core/state/support/model.ts';
import { toModelResult } from '../../../core/state/support/model-format.ts';
import { type CallRecord, type CallResult, type CommittedEntry, hasEffect } from '../../history.ts';
import { isEqual, show } from '../equal.ts';
import { fail } from '../fail.ts';

/** A client's command in the log. */
export interface LoggedCommand {
  /** The zero-based position of its entry in the log. */
  readonly position: number;
  /** The command's position within its entry. */
  readonly commandIndex: number;
  /** A sort key that combines both positions. */
  readonly order: number;
  readonly atMs: number;
  readonly applied: AppliedCommand;
}

/** Maps call numbers to their commands in the log. It includes calls with an unknown outcome that took effect. */
export type CommandsByCall = ReadonlyMap<number, LoggedCommand>;

type WriteCall = CallRecord & { readonly call: { readonly type: 'command' } };
type ReadCall = CallRecord & { readonly call: { readonly type: 'range' } };

/** Throws on a violation. `model` must have applied all of `log`. `idOf` maps a member's number to its id. */
export function checkRevisions(
  calls: readonly CallRecord[],
  log: readonly CommittedEntry[],
  model: Model,
  idOf: (member: number) => MemberId,
): CommandsByCall {
  const matched = matchCommands(calls, log, idOf);
  const revisions = new Revisions(log, model);
  for (const record of calls) if (isRead(record)) checkRead(record, model, revisions);
  checkOrder(calls, matched, revisions);
  return matched;
}

// ── matching calls to commands ──

/** Matches every client command in the log to a call, and every completed write to a command. */
function matchCommands(
  calls: readonly CallRecord[],
  log: readonly CommittedEntry[],
  idOf: (member: number) => MemberId,
): Map<number, LoggedCommand> {
  const callsBySignature = new Map<string, WriteCall[]>();
  for (const record of calls) {
    if (!isWrite(record)) continue;
    const key = `${idOf(record.member)} ${signature(record.call.command)}`;
    const candidates = callsBySignature.get(key);
    if (candidates === undefined) callsBySignature.set(key, [record]);
    else candidates.push(record);
  }
  const matched = new Map<number, LoggedCommand>();
  log.forEach(({ commands, atMs }, position) => {
    for (const [commandIndex, applied] of commands.entries()) {
      const { origin, command } = applied;
      if (origin.seq === 0 || ['publish', 'alarm', 'authChange', 'freeze', 'bump'].includes(command.type)) continue;
      const item: LoggedCommand = { position, commandIndex, order: position + commandIndex / 10_000, atMs, applied };
      const candidates = callsBySignature.get(`${origin.member} ${signature(command)}`) ?? [];
      const record = findCall(item, candidates, matched);
      if (record === undefined) failUnmatchedCommand(item, candidates);
      else matched.set(record.number, item);
    }
  });
  for (const record of calls) {
    if (isWrite(record) && hasDefiniteOutcome(record) && !matched.has(record.number)) {
      failLostCommand(record, log, idOf);
    }
  }
  return matched;
}

/**
 * Picks the call that produced a command. Calls with a response are preferred, and among those the one that ended
 * first.
 */
function findCall(
  { atMs, applied }: LoggedCommand,
  candidates: readonly WriteCall[],
  matched: ReadonlyMap<number, LoggedCommand>,
): WriteCall | undefined {
  let found: WriteCall | undefined;
  for (const record of candidates) {
    if (matched.has(record.number) || record.sentMs > atMs || record.outcome === 'notDone') continue;
    if (hasDefiniteOutcome(record)) {
      if ((record.endedMs as number) < atMs || !isEqual(outcomeOf(record), applied.outcome)) continue;
      if (found === undefined || !hasDefiniteOutcome(found) || (record.endedMs as number) < (found.endedMs as number)) {
        found = record;
      }
    } else found ??= record;
  }
  return found;
}

function failUnmatchedCommand({ position, applied, atMs }: LoggedCommand, candidates: readonly WriteCall[]): never {
  const label = `the ${applied.command.type} at ${position + 1}, ${show(applied.command)},`;
  const early = candidates.find((record) => record.sentMs > atMs);
  if (candidates.some((record) => record.outcome === 'notDone' && record.sentMs <= atMs)) {
    fail('K3', `${label} took effect after its client got a definite failure`);
  }
  const completed = candidates.find((record) => hasDefiniteOutcome(record) && record.sentMs <= atMs);
  if (completed !== undefined) failWrongResponse(completed, label, applied, atMs);
  fail(
    'K3',
    early === undefined
      ? `${label} took effect without a call, or twice`
      : `${label} took effect at ${atMs}, before it was sent`,
  );
}

function failLostCommand(record: WriteCall, log: readonly CommittedEntry[], idOf: (member: number) => MemberId): never {
  const { call, member } = record;
  const own = signature(call.command);
  for (const { commands, atMs } of log) {
    for (const applied of commands) {
      if (applied.origin.member === idOf(member) && applied.origin.seq !== 0 && signature(applied.command) === own) {
        failWrongResponse(record, `#${record.number}, ${show(call.command)},`, applied, atMs);
      }
    }
  }
  return fail('S1', `#${record.number}, ${show(call.command)}, returned ${show(record.result)}, but is not in the log`);
}

/** Reports a response that is inconsistent with its command in the log. */
function failWrongResponse(record: WriteCall, label: string, { outcome }: AppliedCommand, atMs: number): never {
  const reported = outcomeOf(record);
  if (!isEqual(reported, outcome)) {
    const revisionOnly = isEqual({ ...(reported as object), revision: 0 }, { ...outcome, revision: 0 });
    fail(
      revisionOnly ? 'K2' : 'K1',
      `${label} had the outcome ${show(outcome)}, but its client received ${show(reported)}`,
    );
  }
  if ((record.endedMs as number) < atMs) {
    fail('K4', `${label} was acknowledged at ${record.endedMs}, but not applied until ${atMs}`);
  }
  return fail('K3', `${label} was applied at ${atMs}, the call was sent at ${record.sentMs}; or it took effect twice`);
}

// ── reads ──

function checkRead(record: ReadCall, model: Model, revisions: Revisions): void {
  const { result, call, number } = record;
  if (result?.type !== 'range' && result?.type !== 'rangeRejected') return;
  const { range, serializable } = call;
  const { revision } = result;
  const first = revisions.firstOf(revision);
  if (first === undefined) fail('K4', `read #${number} returned revision ${revision}, which never existed`);
  if (first.atMs > (record.endedMs as number)) {
    fail(
      'K4',
      `read #${number} returned revision ${revision} at ${record.endedMs}, but that was not applied until ${first.atMs}`,
    );
  }
  const future = range.revision > revision;
  const { sentMs, endedMs } = record;
  if (result.type === 'rangeRejected') {
    const compacted = revisions.isCompacted(range.revision, endedMs as number) || model.isSkipped(range.revision);
    if (result.reason === 'compacted' ? !compacted : !future) {
      fail('K6', `read #${number} of revision ${range.revision} at ${revision} was rejected: ${result.reason}`);
    }
    return;
  }
  if (future) fail('K6', `read #${number} of future revision ${range.revision} succeeded at ${revision}`);
  // A serializable read may go to a member that has not applied the compaction yet.
  if (!serializable && revisions.isCompacted(range.revision, sentMs, true)) {
    fail('K6', `read #${number} of revision ${range.revision} succeeded, but that was already compacted`);
  }
  const expected = model.rangeUnchecked(range.revision > 0 ? range : { ...range, revision });
  const actual = toModelResult(result.result);
  if (!isEqual(actual, expected)) {
    fail(serializable ? 'K5' : 'K1', `read #${number} at ${revision}: ${show(actual)}, must be ${show(expected)}`);
  }
}

// ── order ──

/** K1: a call that completed before another was sent precedes it in the log. */
function checkOrder(
  calls: readonly CallRecord[],
  matched: ReadonlyMap<number, LoggedCommand>,
  revisions: Revisions,
): void {
  const ends: { readonly atMs: number; readonly position: number; readonly number: number }[] = [];
  for (const record of calls) {
    if (!hasDefiniteOutcome(record)) continue;
    // Even a stale serializable read proves that its revision had been applied.
    const position = isWrite(record)
      ? matched.get(record.number)?.position
      : revisions.firstOf(revisionOf(record.result))?.position;
    if (position !== undefined) ends.push({ atMs: record.endedMs as number, position, number: record.number });
  }
  ends.sort((a, b) => a.atMs - b.atMs);
  const sent = calls.toSorted((a, b) => a.sentMs - b.sentMs);
  let at = 0;
  let floor = { position: -1, number: -1 };
  for (const record of sent) {
    for (; at < ends.length && (ends[at] as { atMs: number }).atMs < record.sentMs; at++) {
      const end = ends[at] as { position: number; number: number };
      if (end.position > floor.position) floor = end;
    }
    const after = `after #${floor.number} ended at ${floor.position + 1} of the log`;
    if (isWrite(record)) {
      const position = matched.get(record.number)?.position;
      if (position !== undefined && position < floor.position) {
        fail('K1', `#${record.number}, sent ${after}, is at index ${position + 1}`);
      }
    } else if (isRead(record) && !record.call.serializable && hasDefiniteOutcome(record)) {
      const revision = revisionOf(record.result);
      const last = revisions.lastOf(revision);
      if (last < floor.position) {
        fail(
          'K1',
          `read #${record.number}, sent ${after}, returned revision ${revision}, which was last current at index ${last + 1}`,
        );
      }
    }
  }
}

/** Where in the log each revision begins and ends. */
class Revisions {
  readonly #first = new Map<number, { readonly position: number; readonly atMs: number }>();
  readonly #last = new Map<number, number>();
  readonly #compactions: { readonly revision: number; readonly beganMs: number; readonly atMs: number }[] = [];

  constructor(log: readonly CommittedEntry[], model: Model) {
    this.#first.set(1, { position: -1, atMs: 0 });
    this.#last.set(1, -1);
    let before = 1;
    log.forEach(({ revisionAfter, startMs, atMs, commands }, position) => {
      for (const { command, outcome } of commands) {
        if ((command.type === 'compact' || command.type === 'bump') && hasEffect(outcome)) {
          this.#compactions.push({ revision: model.nextRevision(command.revision - 1), beganMs: startMs, atMs });
        }
      }
      for (const revision of model.revisions(before, revisionAfter)) {
        this.#first.set(revision, { position, atMs: startMs });
      }
      this.#last.set(revisionAfter, position);
      before = revisionAfter;
    });
  }

  /**
   * Whether `revision` was removed by a compaction that had started by `atMs`, or had finished before it if `strictly`
   * is set.
   */
  isCompacted(revision: number, atMs: number, strictly = false): boolean {
    if (revision <= 0) return false;
    return this.#compactions.some(
      (one) => one.revision > revision && (strictly ? one.atMs < atMs : one.beganMs <= atMs),
    );
  }

  firstOf(revision: number): { readonly position: number; readonly atMs: number } | undefined {
    return this.#first.get(revision);
  }

  /** Returns the last log position at which `revision` was current, or -1 if it never existed. */
  lastOf(revision: number): number {
    return this.#last.get(revision) ?? this.#first.get(revision)?.position ?? -1;
  }
}

function isWrite(record: CallRecord): record is WriteCall {
  return record.call.type === 'command';
}

function isRead(record: CallRecord): record is ReadCall {
  return record.call.type === 'range';
}

function hasDefiniteOutcome({ outcome }: CallRecord): boolean {
  return outcome === 'ok' || outcome === 'refused';
}

function outcomeOf({ result }: CallRecord): unknown {
  return result?.type === 'outcome' ? result.outcome : undefined;
}

/** Returns the header revision of a key-value response. Lease responses may carry a stale one and are ignored. */
function revisionOf(result: CallResult | undefined): number {
  if (result?.type === 'outcome') return result.outcome.revision;
  return result?.type === 'range' || result?.type === 'rangeRejected' ? result.revision : 0;
}

function signature(command: Command): string {
  return Buffer.from(encodeCommand({ origin: { member: 1n, boot: 1, seq: 1 }, command })).toString('latin1');
}
