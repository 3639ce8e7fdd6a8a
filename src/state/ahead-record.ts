/**
 * A record that is in an image only while a large batch is written (`disk/level-batch.ts`): where the records written ahead begin. Release
 * 0.1.0 takes such an image for damaged.
 */
import type { ImageRecord } from '../store/image.ts';
import { CRC_BYTES } from './image-fields.ts';
import { AHEAD_FAMILY, sealed } from './image-records.ts';
import { Opener } from './opener.ts';

export const aheadKey = Uint8Array.of(AHEAD_FAMILY);

export function aheadRecord(from: Uint8Array): ImageRecord {
  return sealed({ bytes: Buffer.concat([aheadKey, from, Buffer.alloc(CRC_BYTES)]), keyLength: 1 });
}

/** The key in such a record; undefined if it is damaged. */
export function aheadFrom(record: ImageRecord): Uint8Array | undefined {
  const opened = new Opener().open(record);
  return opened === undefined ? undefined : Uint8Array.from(opened.bytes.subarray(1, -CRC_BYTES));
}
