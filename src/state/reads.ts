/**
 * Reads of keys: which are refused, and what a client receives. A read from outside takes place at the end of one revision, so that neither
 * later writes nor half of a command show in it, however many steps it takes. Invariants: K4, K6.
 */
import { byteString } from '../base/bytes.ts';
import { answerBytesMax, readBytesMax } from '../base/limits.ts';
import { finish, Pauses, type Steps } from '../base/steps.ts';
import type { DeleteRange, Range } from './command.ts';
import { copiesOf, isSmall, madeOf } from './found.ts';
import { answerBytesOf } from './growth.ts';
import { type Interval, intervalOf, type Page } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';
import { type Kv, type Refused, refused } from './kv.ts';
import type { Found, RangeResult, Refusal } from './outcome.ts';
import { type Selected, selecting, selectKey } from './range.ts';

/** The reason why a range cannot be answered, if any (K6). */
export function refusesRange({ revisions }: Kv, range: Range): Refusal | undefined {
  if (range.revision > revisions.current) return 'futureRevision';
  if (range.revision > 0 && range.revision < revisions.compacted) return 'compacted';
  return undefined;
}

/**
 * The same for a range within a txn. As in etcd, a revision below 0 does not mean the newest there, but counts as compacted; only -1 is
 * allowed, in a store that was never compacted.
 */
export function refusesInTxn(kv: Kv, range: Range): Refusal | undefined {
  return range.revision < 0 && range.revision < kv.revisions.compacted ? 'compacted' : refusesRange(kv, range);
}

/** Reads the present, or the end of an older revision, from outside. */
export function read(kv: Kv, range: Range): RangeResult | Refused {
  if (range.rangeEnd.length > 0) return finish(reading(kv, range));
  const found = findKey(kv, range);
  return 'refusal' in found ? found : resultOf(range, found);
}

/** Selects a single key so, and copies nothing. That needs no steps, and most reads are of one. */
export function findKey(kv: Kv, range: Range): Selected | Refused {
  const refusal = refusesRange(kv, range);
  if (refusal !== undefined) return refused(refusal);
  return selectKey(kv, range, range.revision > 0 ? range.revision : kv.revisions.current);
}

/** A range in steps. */
export function* reading(kv: Kv, range: Range): Steps<RangeResult | Refused> {
  const refusal = refusesRange(kv, range);
  if (refusal !== undefined) return refused(refusal);
  const result = yield* readingKeys(kv, range, kv.revisions.current);
  if (result.found === undefined || kv.answerBytes <= readBytesMax) return result;
  return (yield* sizing(kv, result.found)) <= readBytesMax ? result : refused('answerTooLarge');
}

/** Executes a checked range, at `present` if it names no revision. */
export function readChecked(kv: Kv, range: Range, present: number): RangeResult | Steps<RangeResult> {
  return range.rangeEnd.length > 0 ? readingKeys(kv, range, present) : readKey(kv, range, present);
}

function readKey(kv: Kv, range: Range, present: number): RangeResult {
  return resultOf(range, selectKey(kv, range, range.revision > 0 ? range.revision : present));
}

function* readingKeys(kv: Kv, range: Range, present: number): Steps<RangeResult> {
  return resultOf(range, yield* selecting(kv, range, range.revision > 0 ? range.revision : present));
}

/** Copies what is small. */
export function resultOf(range: Range, { versions, more, count }: Selected): RangeResult {
  const found: Found = { versions, withValues: !range.keysOnly };
  if (isSmall(versions)) return { type: 'range', kvs: copiesOf(found), more, count };
  return madeOf({ type: 'range', more, count }, 'kvs', found);
}

/** Refuses otherwise valid operations whose answers together would be too large. `present` as above. */
export function* refusingAnswer(
  kv: Kv,
  ops: readonly (Range | DeleteRange)[],
  present: number,
): Steps<Refusal | undefined> {
  // Members of different releases must refuse the same commands.
  const bytesMax = present === 0 ? answerBytesMax : readBytesMax;
  // No answer exceeds the whole store, which settles most cases.
  if (ops.length * kv.answerBytes <= bytesMax) return undefined;
  let bytes = 0;
  for (const op of ops) {
    bytes += yield* op.type === 'range' ? sizingRange(kv, op, present) : sizingDelete(kv, op);
    if (bytes > bytesMax) return 'answerTooLarge';
  }
  return undefined;
}

function* sizingRange(kv: Kv, range: Range, present: number): Steps<number> {
  const { versions } = yield* selecting(kv, range, range.revision > 0 ? range.revision : present);
  return yield* sizing(kv, { versions, withValues: !range.keysOnly });
}

function* sizing({ keysPerStep }: Kv, { versions, withValues }: Found): Steps<number> {
  const pauses = new Pauses(keysPerStep);
  let bytes = 0;
  for (const version of versions) {
    bytes += answerBytesOf(version, withValues);
    if (pauses.due()) yield false;
  }
  return bytes;
}

function* sizingDelete(kv: Kv, request: DeleteRange): Steps<number> {
  if (!request.prevKv) return 0;
  let bytes = 0;
  let rest: Interval | undefined = intervalOf(byteString(request.key), byteString(request.rangeEnd));
  while (rest !== undefined) {
    const page: Page = kv.index.livePage(rest, kv.keysPerStep);
    bytes += page.versions.reduce((sum: number, version: KeyVersion) => sum + answerBytesOf(version), 0);
    rest = page.rest;
    if (rest !== undefined) yield true;
  }
  return bytes;
}
