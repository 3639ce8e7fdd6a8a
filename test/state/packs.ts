/** The image of a small state, with its versions in packs. */
import { Viewed } from '../../src/base/viewed.ts';
import { Machine } from '../../src/state/machine.ts';
import { firstPack } from '../../src/state/version-pack.ts';
import { VERSION_FAMILY } from '../../src/state/version-record.ts';
import type { ImagePiece, ImageRecord } from '../../src/store/image.ts';
import type { RecordPack } from '../../src/store/record-pack.ts';
import { Feeder, put } from './commands.ts';
import { ImageDouble } from './image-double.ts';

/** A key for each size of a value. */
export function imageWith(sizes: readonly number[]): { meta: ImageRecord; versions: ImageRecord[]; digest: string } {
  const feeder = new Feeder(new Machine());
  feeder.entry(...sizes.map((size, n) => put(`k${n}`, String(n % 10).repeat(size))));
  const versions = [...(feeder.machine.takeImageBatch()?.ops ?? [])] as ImageRecord[];
  return { meta: versions.pop() as ImageRecord, versions, digest: feeder.machine.digest() };
}

/** Of a state whose image was never written. */
export function recordsOf(machine: Machine): ImageRecord[] {
  const [image, batch] = [new ImageDouble(), machine.takeImageBatch()];
  if (batch !== undefined) image.write(batch);
  return image.records();
}

/** The same with its versions in packs of a hundred. */
export function piecesOf(machine: Machine): ImagePiece[] {
  const records = recordsOf(machine);
  const of = (side: number): ImageRecord[] => records.filter(({ key }) => Math.sign(key[0]! - VERSION_FAMILY) === side);
  return [...of(-1), ...packsIn(packBytesOf(of(0)), 100), ...of(1)];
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
export function packsIn(bytes: Buffer, countMax?: number): RecordPack[] {
  const room = new Viewed(bytes);
  const packs: RecordPack[] = [];
  const packAt = (at: number) => firstPack(room, at, bytes.length, undefined, countMax);
  for (let pack = packAt(0); pack; pack = packAt(pack.end)) packs.push(pack);
  return packs;
}

export function textOf({ key, value }: ImageRecord): string {
  return Buffer.concat([key, value]).toString('latin1');
}
