/**
 * Validates and executes range requests, and enforces the response size limit. A client read sees exactly one revision,
 * however many steps it takes (see `OpenRead`). It never sees later writes or a partly applied command.
 * Invariants: K4 (partly applied commands are invisible), K6 (exact reads at retained revisions).
 */
import { readBytesMax, responseBytesMax } from '../../../base/limits.ts';
import { PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import type { DeleteRange, Range } from '../commands/command.ts';
import type { RangeResult, RejectionReason, VersionRefs } from '../commands/outcome.ts';
import { responseSize } from '../quota.ts';
import { type Interval, type Page, requestInterval } from './key-index.ts';
import { type KvStore, type Rejection, rejectWith } from './kv-store.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { selectKey, selectRange } from './range.ts';
import type { Selection } from './range-collector.ts';
import { isSmallResult, toKeyValues, withLazyKvs } from './results.ts';
import { LATEST_REVISION } from './revision.ts';

/** Returns an error if the requested revision is not readable (K6). One inside a gap comes from another history. */
function checkRange({ revisions, history }: KvStore, range: Range): RejectionReason | undefined {
  if (range.revision > revisions.current) return 'futureRevision';
  if (range.revision <= 0) return undefined;
  return range.revision < revisions.compacted || history.roundUp(range.revision) > range.revision
    ? 'compacted'
    : undefined;
}

/**
 * Like `checkRange`, inside a txn. As in etcd, a negative revision counts as compacted there, except for -1 in a store
 * that was never compacted.
 */
export function checkTxnRange(kv: KvStore, range: Range): RejectionReason | undefined {
  return range.revision < 0 && range.revision < kv.revisions.compacted ? 'compacted' : checkRange(kv, range);
}

/** Executes a client's range request without yielding. */
export function readRange(kv: KvStore, range: Range): RangeResult | Rejection {
  if (range.rangeEnd.length > 0) return runToCompletion(readRangeInSteps(kv, range));
  const selection = findKey(kv, range);
  return 'reason' in selection ? selection : toRangeResult(range, selection);
}

/** The fast path for a single key. It copies nothing and needs no steps. */
export function findKey(kv: KvStore, range: Range): Selection | Rejection {
  const reason = checkRange(kv, range);
  if (reason !== undefined) return rejectWith(reason);
  return selectKey(kv, range, range.revision > 0 ? range.revision : kv.revisions.current);
}

export function* readRangeInSteps(kv: KvStore, range: Range): Steps<RangeResult | Rejection> {
  const reason = checkRange(kv, range);
  if (reason !== undefined) return rejectWith(reason);
  const result = yield* readKeys(kv, range, kv.revisions.current);
  if (result.found === undefined || kv.responseBytes <= readBytesMax) return result;
  return (yield* measureVersions(kv, result.found)) <= readBytesMax ? result : rejectWith('responseTooLarge');
}

/** Executes a validated range. `defaultRevision` applies if the request has no revision. */
export function readChecked(kv: KvStore, range: Range, defaultRevision: number): RangeResult | Steps<RangeResult> {
  if (range.rangeEnd.length > 0) return readKeys(kv, range, defaultRevision);
  return toRangeResult(range, selectKey(kv, range, range.revision > 0 ? range.revision : defaultRevision));
}

function* readKeys(kv: KvStore, range: Range, defaultRevision: number): Steps<RangeResult> {
  return toRangeResult(range, yield* selectRange(kv, range, range.revision > 0 ? range.revision : defaultRevision));
}

export function toRangeResult(range: Range, { versions, more, count }: Selection): RangeResult {
  const found: VersionRefs = { versions, withValues: !range.keysOnly };
  if (isSmallResult(versions)) return { type: 'range', kvs: toKeyValues(found), more, count };
  return withLazyKvs({ type: 'range', more, count }, 'kvs', found);
}

/** Rejects valid operations if their combined response would be too large. See `readChecked` for `defaultRevision`. */
export function* checkResponseSize(
  kv: KvStore,
  ops: readonly (Range | DeleteRange)[],
  defaultRevision: number,
): Steps<RejectionReason | undefined> {
  // Only a command that is being applied reads at `LATEST_REVISION`. Its limit must not change, or members that run
  // different releases would reject different commands and diverge.
  const bytesMax = defaultRevision === LATEST_REVISION ? responseBytesMax : readBytesMax;
  // Fast path: no operation can return more than the whole store.
  if (ops.length * kv.responseBytes <= bytesMax) return undefined;
  let bytes = 0;
  for (const op of ops) {
    bytes += yield* op.type === 'range' ? measureRange(kv, op, defaultRevision) : measureDelete(kv, op);
    if (bytes > bytesMax) return 'responseTooLarge';
  }
  return undefined;
}

function* measureRange(kv: KvStore, range: Range, defaultRevision: number): Steps<number> {
  if (range.countOnly) return 0;
  const { versions } = yield* selectRange(kv, range, range.revision > 0 ? range.revision : defaultRevision);
  return yield* measureVersions(kv, { versions, withValues: !range.keysOnly });
}

function* measureVersions({ keysPerStep }: KvStore, { versions, withValues }: VersionRefs): Steps<number> {
  const pauses = new PauseCounter(keysPerStep);
  let bytes = 0;
  for (const version of versions) {
    bytes += responseSize(version, withValues);
    if (pauses.due()) yield 'storeNotNeeded';
  }
  return bytes;
}

function* measureDelete(kv: KvStore, request: DeleteRange): Steps<number> {
  if (!request.prevKv) return 0;
  let bytes = 0;
  let rest: Interval | undefined = requestInterval(request);
  while (rest !== undefined) {
    const page: Page = kv.index.livePage(rest, kv.keysPerStep);
    bytes += page.versions.reduce((sum: number, version: KeyVersion) => sum + responseSize(version), 0);
    rest = page.rest;
    if (rest !== undefined) yield;
  }
  return bytes;
}
