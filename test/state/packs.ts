/** The image of a small state, with its versions in packs. */
import { Viewed } from '../../src/base/viewed.ts';
import { Machine } from '../../src/state/machine.ts';
import { firstPack } from '../../src/state/version-pack.ts';
import type { ImageRecord } from '../../src/store/image.ts';
import type { RecordPack } from '../../src/store/record-pack.ts';
import { Feeder, put } from './commands.ts';

/** A key for each size of a value. */
export function imageWith(sizes: readonly number[]): { meta: ImageRecord; versions: ImageRecord[]; digest: string } {
  const feeder = new Feeder(new Machine());
  feeder.entry(...sizes.map((size, n) => put(`k${n}`, String(n % 10).repeat(size))));
  const versions = [...(feeder.machine.takeImageBatch()?.ops ?? [])] as ImageRecord[];
  return { meta: versions.pop() as ImageRecord, versions, digest: feeder.machine.digest() };
}

/** The layout, written a second time. */
export function packBytesOf(versions: readonly ImageRecord[]): Buffer {
  return Buffer.concat(
    versions.flatMap(({ key, value }) => {
      const size = Buffer.alloc(4);
      size.writeUInt32BE(key.length + value.length);
      return [size, key, value.subarray(0, -4)];
    }),
  );
}

/** As far as the bytes are versions. */
export function packsIn(bytes: Buffer): RecordPack[] {
  const room = new Viewed(bytes);
  const packs: RecordPack[] = [];
  for (let pack = firstPack(room, 0, bytes.length); pack; pack = firstPack(room, pack.end, bytes.length))
    packs.push(pack);
  return packs;
}

export function textOf({ key, value }: ImageRecord): string {
  return Buffer.concat([key, value]).toString('latin1');
}
