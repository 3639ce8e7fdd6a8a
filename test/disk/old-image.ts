/** Makes the image of a member one that a release before 0.1.0 wrote, on disk. */
import { DiskImage } from '../../src/disk/disk-image.ts';
import type { ImageOp, ImageRecord } from '../../src/store/image.ts';
import { formerMeta } from '../state/former-image.ts';

/** Writes into a closed image, behind everybody's back. */
export async function writeInto(directory: string, ops: readonly ImageOp[]): Promise<void> {
  const image = await DiskImage.open(directory);
  await new Promise<void>((resolve, reject) => {
    image.write({ ops, appliedIndex: 0 }, (error) => (error === undefined ? resolve() : reject(error)));
  });
  await image.close();
}

/** The meta record of a closed image. */
export async function metaOf(directory: string): Promise<ImageRecord> {
  const image = await DiskImage.open(directory);
  try {
    for await (const [first] of image.scan()) if (first !== undefined) return first;
    throw new Error(`${directory} is empty`);
  } finally {
    await image.close();
  }
}

/** Puts the image into format 2. */
export async function makeFormer(directory: string): Promise<void> {
  await writeInto(directory, [formerMeta(await metaOf(directory))]);
}
