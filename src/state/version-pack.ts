/** Packs of versions (`store/record-pack.ts`): finds them in bytes, checks and sums them, and takes them apart. Keeps S2. */
import type { LastKey } from '../base/key-order.ts';
import type { Viewed } from '../base/viewed.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { RecordPack, SIZE_BYTES } from '../store/record-pack.ts';
import type { RecordSum } from './digest.ts';
import { CRC_BYTES } from './image-fields.ts';
import { UnsealedRecord } from './unsealed-record.ts';
import { isVersionAt, VERSION_KEY_BYTES } from './version-record.ts';

/** A pack that is read is taken in one step. It has so many records and bytes at most, unless it is a single record. */
const packRecordsMax = 500;
const packBytesMax = 128 * 1024;

/**
 * The first pack of `room.bytes[start, end)`; undefined unless these begin with a whole version. It ends before a record that is none, or
 * that `skips` names by the start of its key. `countMax`: for a reader that needs no steps.
 */
export function firstPack(
  room: Viewed,
  start: number,
  end: number,
  skips?: (keyStart: number) => boolean,
  countMax = packRecordsMax,
): RecordPack | undefined {
  let at = start;
  let count = 0;
  for (; count < countMax; count++) {
    const next = versionEnd(room, at, end);
    if (next < 0 || (count > 0 && next - start > packBytesMax) || skips?.(at + SIZE_BYTES)) break;
    at = next;
  }
  return count === 0 ? undefined : new RecordPack(room, start, at, count);
}

/** End of the version whose size stands at `at`; -1 unless there is a whole one before `end`. */
export function versionEnd({ view }: Viewed, at: number, end: number): number {
  if (at + SIZE_BYTES > end) return -1;
  const next = at + view.getUint32(at);
  return next <= end && isVersionAt(view, at + SIZE_BYTES, next) ? next : -1;
}

/** Adds the records to a sum, as long as their keys ascend from `lastKey`. Returns whether all do. */
export function sumsInOrder(pack: RecordPack, sum: RecordSum, lastKey: LastKey): boolean {
  const { bytes, view } = pack.room;
  for (let at = pack.start; at < pack.end; at = pack.after(at)) {
    if (!lastKey.ascendsTo(view, at + SIZE_BYTES, VERSION_KEY_BYTES)) return false;
    sum.add(bytes, at + SIZE_BYTES, pack.after(at), view);
  }
  return true;
}

/** A view of the key of the first record. */
export function firstKeyIn({ room, start }: RecordPack): Buffer {
  return room.part(start + SIZE_BYTES, start + SIZE_BYTES + VERSION_KEY_BYTES);
}

/** The same pieces without packs, for LevelDB, backups and members of older releases. */
export function unpacked(pieces: readonly ImagePiece[]): ImageRecord[] {
  const records: ImageRecord[] = [];
  for (const piece of pieces) {
    if (!(piece instanceof RecordPack)) records.push(piece);
    else
      for (let at = piece.start; at < piece.end; at = piece.after(at))
        records.push(new UnsealedRecord(piece.room, at + SIZE_BYTES, VERSION_KEY_BYTES, piece.after(at) + CRC_BYTES));
  }
  return records;
}
