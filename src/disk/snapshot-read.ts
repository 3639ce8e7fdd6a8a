/**
 * The sending side of a snapshot: reads the image at one moment. Owns three rules: meta and records come from one iterator (R11), a damaged
 * image is never sent completely (S2), and damage is reported (V4).
 */

import type { SnapshotMeta } from '../raft/types.ts';
import { ImageDamage, ImageVerifier } from '../state/image-verifier.ts';
import { unpacked } from '../state/version-pack.ts';
import type { ImagePiece } from '../store/image.ts';
import type { DiskImage } from './disk-image.ts';
import { snapshotMetaOfRecord } from './image-meta.ts';
import { levelTrouble } from './level-trouble.ts';
import { unreadableTable } from './snapshot-tables.ts';

/** A whole image, to be read once. Always close it. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta;
  /** All records in key order, the meta record first. Throws `ImageUnreadable` if the image is damaged, at its end at the latest. */
  readonly chunks: AsyncIterable<ImagePiece[]>;
  /** The damage that `chunks` found. */
  readonly damage: ImageUnreadable | undefined;
  close(): Promise<void>;
}

/** Our own image is damaged: no snapshot can be sent, and the next start rebuilds it. */
export class ImageUnreadable extends Error {
  override readonly name = 'ImageUnreadable';

  constructor(image: DiskImage, what: string, cause?: unknown) {
    const remedy = 'the next start rebuilds it, from the log or from another member';
    super(`${image.directory}: the image is damaged (${what}); ${remedy}`, cause === undefined ? undefined : { cause });
  }
}

/** The image has not been written yet: retry in a second. */
export class NoImageYet extends Error {
  override readonly name = 'NoImageYet';
}

/** Opens the image for streaming. Rejects with `NoImageYet`, or with `ImageUnreadable` if the image is damaged. */
export async function openSnapshot(image: DiskImage): Promise<SnapshotSource> {
  await refuseUnreadable(image);
  const moment = image.snapshot();
  const iterator = moment.chunks()[Symbol.asyncIterator]();
  const close = async (): Promise<void> => {
    await iterator.return?.();
    await moment.close();
  };
  let damage: ImageUnreadable | undefined;
  const noted = (error: unknown): unknown => {
    const judged = judge(image, error);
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
export async function refuseUnreadable(image: DiskImage): Promise<void> {
  const what = image.isOpen ? await unreadableTable(image) : undefined;
  if (what !== undefined) throw new ImageUnreadable(image, what);
}

async function* verified(
  image: DiskImage,
  first: ImagePiece[],
  rest: AsyncIterator<ImagePiece[]>,
  noted: (error: unknown) => unknown,
): AsyncIterable<ImagePiece[]> {
  const verifier = new ImageVerifier();
  let chunk: ImagePiece[] | undefined = first;
  try {
    while (chunk !== undefined) {
      for (const piece of chunk) believe(image, verifier.check(piece));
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

function believe(image: DiskImage, read: unknown): void {
  if (read instanceof ImageDamage) throw new ImageUnreadable(image, read.what);
}

/** Turns damage reported by LevelDB into `ImageUnreadable`. Errors after a close, as by an install, are not damage. */
function judge(image: DiskImage, error: unknown): unknown {
  if (error instanceof ImageUnreadable || error instanceof NoImageYet || !image.isOpen) return error;
  const { kind, text } = levelTrouble(error);
  return kind === 'damaged' ? new ImageUnreadable(image, text, error) : error;
}
