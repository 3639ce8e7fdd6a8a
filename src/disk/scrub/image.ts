/** Verifies an open image as a start would: LevelDB's files first, then every record against the digest. Invariants: S2, S11. */
import { setTimeout as sleep } from 'node:timers/promises';
import { sizeOfPiece } from '../../store/joined-record.ts';
import { RecordPack } from '../../store/record-pack.ts';
import type { WalIdentity } from '../../store/wal-format.ts';
import type { DiskImage } from '../disk-image.ts';
import { whyNotOurs } from '../image-owner.ts';
import { ImageUnreadable, NoImageYet, openSnapshot, reportIfDamage } from '../snapshot-read.ts';
import { findMetadataDamage } from './level-metadata.ts';
import { describeReadError } from './read-error.ts';
import type { ScrubReader } from './reader.ts';

/** Delays after which a finding in LevelDB's metadata must still hold. */
const confirmAfterMs = [20, 100];

/** Reports damage to the image's owner, and rejects with `ImageUnreadable`. */
export async function scrubImage(image: DiskImage, identity: WalIdentity, reader: ScrubReader): Promise<void> {
  try {
    const what =
      (await whyNotOurs(image.directory, identity, reader.read).catch(
        (error) => `OWNER: ${describeReadError(error)}`,
      )) ?? (await confirmedMetadataDamage(image));
    if (what !== undefined) throw new ImageUnreadable(image, what);
    await verifyRecords(image, reader);
  } catch (error) {
    if (!(error instanceof NoImageYet)) throw reportIfDamage(image, error);
  }
}

async function confirmedMetadataDamage(image: DiskImage): Promise<string | undefined> {
  const find = (): Promise<string | undefined> => image.betweenWrites(() => findMetadataDamage(image.level.expected()));
  for (const delayMs of confirmAfterMs) {
    if ((await find()) === undefined) return undefined;
    await sleep(delayMs);
  }
  return find();
}

async function verifyRecords(image: DiskImage, reader: ScrubReader): Promise<void> {
  const source = await openSnapshot(image, reader.read);
  try {
    // Packs come from version files, which the reader has counted already.
    for await (const chunk of source.chunks)
      await reader.throttle(
        chunk.reduce((sum, piece) => sum + (piece instanceof RecordPack ? 0 : sizeOfPiece(piece)), 0),
      );
  } finally {
    await source.close();
  }
}
