/**
 * Estimates the memory that a state will take, from the records of its image, before it is loaded. Refuses a state that does not fit: the
 * system would end the process in the middle. Changes nothing on disk.
 */

import { readdir } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import type { DiskImage } from '../disk/disk-image.ts';
import { bytesOfFiles } from '../disk/file-sizes.ts';
import { passRecords } from '../disk/image-load.ts';
import { handedOverBytesMin } from '../disk/image-threads.ts';
import { holdsMore } from '../ops/memory.ts';
import { availableMemory } from '../platform/memory.ts';
import { versionQuotaBytes } from '../state/growth.ts';
import { Opener } from '../state/opener.ts';
import { unpacked } from '../state/version-pack.ts';
import { readVersion } from '../state/version-record.ts';
import type { ImageRecord } from '../store/image.ts';
import { StartFailure } from './start-failure.ts';

/** Upper limit for memory per byte on disk, reached by an image of short new keys only. */
const perDiskByteMax = 2;
/** A thread takes time to start, and memory. */
const imageBytesPerThread = 64 * 1024 * 1024;
const threadBytes = 64 * 1024 * 1024;
const threadsMax = 3;

type WeighedImage = Pick<DiskImage, 'directory' | 'scan'> & { readonly level: Pick<DiskImage['level'], 'readTables'> };

/** Skips leases, which take little, and unreadable records, which loading will report. */
export async function weighImage(image: Omit<WeighedImage, 'directory'>): Promise<number> {
  const opener = new Opener();
  let bytes = 0;
  const add = (record: ImageRecord): boolean => {
    const opened = opener.open(record);
    const read = opened === undefined ? undefined : readVersion(opened);
    if (read !== undefined) bytes += versionQuotaBytes + read.keyLength + read.valueLength;
    return true;
  };
  if (await image.level.readTables((all) => passRecords(all, (piece) => unpacked([piece]).every(add)))) return bytes;
  bytes = 0;
  for await (const chunk of image.scan()) chunk.forEach(add);
  return bytes;
}

/** Throws a `StartFailure` if the image does not fit into the memory that is left. */
export async function refuseTooLarge(image: WeighedImage, availableBytes = availableMemory()): Promise<void> {
  const bytesOnDisk = await bytesOfFiles(image.directory, await readdir(image.directory));
  // Nearly always true. Weighing reads all records once more.
  if (holdsMore(bytesOnDisk * perDiskByteMax, availableBytes)) return;
  const bytes = await weighImage(image);
  // Without a reserve: a member whose growth is refused must start again.
  if (bytes <= availableBytes) return;
  const [needs, has] = [bytes, availableBytes].map((each) => Math.ceil(each / 1024 / 1024));
  const remedy = 'end other programs, or give this machine or container more';
  throw new StartFailure(`${image.directory}: the state takes ${needs} MB of memory and ${has} MB are left; ${remedy}`);
}

/** Threads that help to read an image: one for each core that the main thread leaves, as far as memory holds them beside its content. */
export function threadsFor(
  imageBytes: number,
  cores = availableParallelism(),
  availableBytes = availableMemory(),
): number {
  let count = Math.min(cores - 1, threadsMax, Math.floor(imageBytes / imageBytesPerThread));
  if (count > 0 && imageBytes >= handedOverBytesMin) count++;
  while (count > 0 && !holdsMore(imageBytes + count * threadBytes, availableBytes)) count--;
  return count;
}
