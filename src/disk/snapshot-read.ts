/**
 * The sending side of a snapshot: reads the image at one moment. Owns three rules: meta and records come from one iterator (R11), a damaged
 * image is never sent completely (S2), and damage is reported (V4).
 */

import type { SnapshotMeta } from '../raft/types.ts';
import { ImageDamage, ImageVerifier } from '../state/image-verifier.ts';
import { unpacked } from '../state/version-pack.ts';
import type { ImagePiece } from '../store/image.ts';
import { DiskImage } from './disk-image.ts';
import type { ReadFile } from './durable.ts';
import { snapshotMetaOfRecord } from './image-meta.ts';
import { levelTrouble } from './level-trouble.ts';
import { unreadableTable } from './snapshot-tables.ts';
import { TimeSlice } from './time-slice.ts';

/** The image on disk, or the state in memory. */
export interface ImageSource extends Pick<DiskImage, 'directory' | 'isOpen' | 'snapshot'> {
  readonly owner: Pick<DiskImage['owner'], 'damaged'>;
}

/** A whole image, to be read once. Always close it. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta;
  /** All records in key order, the meta record first. Throws `ImageUnreadable` if the image is damaged, at its end at the latest. */
  readonly chunks: AsyncIterable<ImagePiece[]>;
  /** The damage that `chunks` found. */
  readonly damage: ImageUnreadable | undefined;
  close(): Promise<void>;
}

/** Our own image is damaged. */
export class ImageUnreadable extends Error {
  override readonly name = 'ImageUnreadable';
  readonly what: string;

  constructor(image: ImageSource, what: string, cause?: unknown) {
    super(`${image.directory}: the image is damaged (${what})`, cause === undefined ? undefined : { cause });
    this.what = what;
  }
}

/** The image has not been written yet: retry in a second. */
export class NoImageYet extends Error {
  override readonly name = 'NoImageYet';
}

/** Opens the image for streaming. Rejects with `NoImageYet`, or with `ImageUnreadable` if the image is damaged. */
export async function openSnapshot(image: ImageSource, read?: ReadFile): Promise<SnapshotSource> {
  await refuseUnreadable(image, read);
  const moment = image.snapshot(read);
  const iterator = moment.chunks()[Symbol.asyncIterator]();
  const close = async (): Promise<void> => {
    await iterator.return?.();
    await moment.close();
  };
  let damage: ImageUnreadable | undefined;
  const noted = (error: unknown): unknown => {
    const judged = reportIfDamage(image, error);
    if (judged instanceof ImageUnreadable) damage = judged;
    return judged;
  };
  try {
    const first = await iterator.next();
    const [head] = first.done === true ? [] : unpacked(first.value);
    if (first.done === true || head === undefined) throw new NoImageYet('the image is empty');
    const meta = snapshotMetaOfRecord(head);
    if (meta instanceof ImageDamage) throw new ImageUnreadable(image, meta.what);
    return {
      meta,
      chunks: verified(image, first.value, iterator, noted),
      get damage() {
        return damage;
      },
      close,
    };
  } catch (error) {
    await close();
    throw noted(error);
  }
}

/** Call this before LevelDB reads much of the image. Throws `ImageUnreadable` if such a read would end the process. */
export async function refuseUnreadable(image: ImageSource, read?: ReadFile): Promise<void> {
  if (!(image instanceof DiskImage)) return;
  const what = await unreadableTable(image, read);
  if (what === undefined || !image.isOpen) return;
  const damage = new ImageUnreadable(image, what);
  // A write could make LevelDB compact the table, and so read it.
  image.refuseWrites(damage);
  throw reportIfDamage(image, damage);
}

async function* verified(
  image: ImageSource,
  first: ImagePiece[],
  rest: AsyncIterator<ImagePiece[]>,
  noted: (error: unknown) => unknown,
): AsyncIterable<ImagePiece[]> {
  const verifier = new ImageVerifier();
  const slice = new TimeSlice();
  let chunk: ImagePiece[] | undefined = first;
  try {
    while (chunk !== undefined) {
      for (const piece of chunk) {
        believe(image, verifier.check(piece));
        if (slice.isOver()) await slice.next();
      }
      yield chunk;
      const next = await rest.next();
      chunk = next.done === true ? undefined : next.value;
    }
    // A missing record shows only in the digest.
    believe(image, verifier.finish());
  } catch (error) {
    throw noted(error);
  }
}

function believe(image: ImageSource, read: unknown): void {
  if (read instanceof ImageDamage) throw new ImageUnreadable(image, read.what);
}

/** Tells the image's owner of damage, and returns it as `ImageUnreadable`. Returns other errors, and any after a close, unchanged. */
export function reportIfDamage(image: ImageSource, error: unknown): unknown {
  if (!image.isOpen) return error;
  const { kind, text } = levelTrouble(error);
  const result =
    kind === 'damaged' && !(error instanceof ImageUnreadable) ? new ImageUnreadable(image, text, error) : error;
  if (result instanceof ImageUnreadable) image.owner.damaged(result.what);
  return result;
}
