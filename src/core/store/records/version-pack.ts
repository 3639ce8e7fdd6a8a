/**
 * Builds, parses, verifies and unpacks packs of version records.
 * Invariants: S2 (corrupt data is never used).
 */

import { BufferView } from '../../../base/binary/buffer-view.ts';
import type { LastKey } from '../../../base/binary/key-order.ts';
import type { BackendRecord, RecordOrPack } from '../backend.ts';
import type { KeyVersion } from '../mvcc/memory/key-version.ts';
import { CRC_BYTES } from './fields.ts';
import { UnsealedRecord } from './record-checker.ts';
import { RecordPack, SIZE_BYTES } from './record-pack.ts';
import type { RecordSum } from './record-sum.ts';
import { versionRecordBytes, writeVersionRecord } from './records.ts';
import { isVersionAt, VERSION_KEY_BYTES } from './version-record.ts';

/** These limits let a pack be processed without yielding to the event loop. A single record may be larger. */
const packRecordsMax = 500;
const packBytesMax = 128 * 1024;
const newPackBytes = 64 * 1024;

/** Encodes versions into new packs. An undefined element, which marks where the caller may pause, is passed on. */
export function* packVersions(versions: Iterable<KeyVersion | undefined>): Generator<RecordPack | undefined> {
  let buffer = new BufferView(Buffer.alloc(0));
  let [end, count] = [0, 0];
  for (const version of versions) {
    if (version === undefined) {
      yield;
      continue;
    }
    const size = versionRecordBytes(version);
    if (end + size > buffer.bytes.length) {
      if (count > 0) yield new RecordPack(buffer, 0, end, count);
      [buffer, end, count] = [new BufferView(Buffer.allocUnsafeSlow(Math.max(newPackBytes, size))), 0, 0];
    }
    buffer.view.setUint32(end, size);
    writeVersionRecord(buffer, end + SIZE_BYTES, version);
    end += size;
    count++;
  }
  if (count > 0) yield new RecordPack(buffer, 0, end, count);
}

/**
 * Returns the first pack in `buffer.bytes[start, end)`, or undefined if the range does not start with a complete
 * version. The pack ends before the first record that is not a version or that `shouldSkip` selects. A reader that
 * never yields may raise `countMax`.
 */
export function readPack(
  buffer: BufferView,
  start: number,
  end: number,
  shouldSkip?: (keyStart: number) => boolean,
  countMax = packRecordsMax,
): RecordPack | undefined {
  let at = start;
  let count = 0;
  for (; count < countMax; count++) {
    const next = versionEnd(buffer, at, end);
    if (next < 0 || (count > 0 && next - start > packBytesMax) || shouldSkip?.(at + SIZE_BYTES)) break;
    at = next;
  }
  return count === 0 ? undefined : new RecordPack(buffer, start, at, count);
}

/** The end of the version whose length prefix is at `at`, or -1 if there is no complete version before `end`. */
export function versionEnd({ view }: BufferView, at: number, end: number): number {
  if (at + SIZE_BYTES > end) return -1;
  const next = at + view.getUint32(at);
  return next <= end && isVersionAt(view, at + SIZE_BYTES, next) ? next : -1;
}

/** Adds the records' hashes to `sum`. Stops and returns false at the first key that is out of order. */
export function addPackToSum(pack: RecordPack, sum: RecordSum, lastKey: LastKey): boolean {
  const { bytes, view } = pack.buffer;
  for (let at = pack.start; at < pack.end; at = pack.recordEnd(at)) {
    if (!lastKey.advanceTo(view, at + SIZE_BYTES, VERSION_KEY_BYTES)) return false;
    sum.add(bytes, at + SIZE_BYTES, pack.recordEnd(at), view);
  }
  return true;
}

/** A view of the key of the first record. */
export function firstPackKey({ buffer, start }: RecordPack): Buffer {
  return buffer.subarray(start + SIZE_BYTES, start + SIZE_BYTES + VERSION_KEY_BYTES);
}

/** Expands packs into individual records, as backups need them. */
export function unpackRecords(items: readonly RecordOrPack[]): BackendRecord[] {
  const records: BackendRecord[] = [];
  for (const item of items) {
    if (!(item instanceof RecordPack)) {
      records.push(item);
    } else {
      for (let at = item.start; at < item.end; at = item.recordEnd(at)) {
        records.push(
          new UnsealedRecord(item.buffer, at + SIZE_BYTES, VERSION_KEY_BYTES, item.recordEnd(at) + CRC_BYTES),
        );
      }
    }
  }
  return records;
}
