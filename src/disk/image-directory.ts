/**
 * Loads an image at start and judges it: good at some index, or lost for a reason. Owns that judgement and changes no data;
 * `images-aside.ts` keeps lost images. Invariants: S2, S6.
 */
import { randomInt } from 'node:crypto';
import { unreachable } from '../base/assert.ts';
import { collectSoon } from '../base/collect.ts';
import { ImageDamage, UnknownImage } from '../state/image-verifier.ts';
import { Machine } from '../state/machine.ts';
import { MachineLoader } from '../state/machine-loader.ts';
import type { ImageRecord } from '../store/image.ts';
import type { WalIdentity } from '../store/wal-format.ts';
import { DataDirError } from './data-dir-error.ts';
import { DiskImage } from './disk-image.ts';
import { isThere, makeDirectory } from './durable.ts';
import { damagedTable, loadFiles } from './image-load.ts';
import { whyNotOurs, writeOwner } from './image-owner.ts';
import { ImageThreads } from './image-threads.ts';
import { levelTrouble } from './level-trouble.ts';
import { inSlices } from './time-slice.ts';

export interface GoodImage {
  readonly type: 'good';
  readonly image: DiskImage;
  readonly machine: Machine;
  /** The image's format, from its meta record. */
  readonly format: number;
}

/** Does not stop the start: the image is rebuilt, from the log or from peers. */
export interface LostImage {
  readonly type: 'lost';
  readonly why: string;
  /** The disk failed to read it; the bytes may be intact. */
  readonly diskFails: boolean;
}

/** Throws if the image does not fit into this process's memory. */
export type WeighImage = (image: DiskImage) => Promise<void>;

export type FoundImage = GoodImage | LostImage;

/** Creates an empty image owned by `identity`. Resolves when it would survive power loss. */
export async function createImage(directory: string, identity: WalIdentity): Promise<DiskImage> {
  await makeDirectory(directory);
  const image = await DiskImage.create(directory);
  try {
    await writeOwner(directory, identity);
    return image;
  } catch (error) {
    // An open store would keep its lock, and so fail every later attempt in this directory.
    await image.close();
    throw error;
  }
}

/**
 * Opens and reads the whole image, and has the state machine check every record, the meta record and the digest (S2). Throws only if the
 * bytes may be intact: for errors of the machine (permissions, a lock), an unknown format, or `weigh`. Closes `threads`.
 */
export async function readImage(
  directory: string,
  identity: WalIdentity,
  weigh?: WeighImage,
  threads = new ImageThreads(),
): Promise<FoundImage> {
  try {
    if (!(await isThere(directory))) return lost('its directory is missing');
    const why = (await whyNotOurs(directory, identity)) ?? (await damagedTable(directory, threads));
    return why === undefined ? await openImage(directory, weigh, threads) : lost(why);
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EIO') return lost(error.message, true);
    throw error;
  } finally {
    await threads.close();
  }
}

async function openImage(directory: string, weigh: WeighImage | undefined, threads: ImageThreads): Promise<FoundImage> {
  let image: DiskImage | undefined;
  try {
    image = await DiskImage.open(directory);
    await weigh?.(image);
    const fromFiles = await image.level.readTables((all) => loadFiles(all, threads));
    // Memory may not hold two states. Only what LevelDB itself reads is ever called damaged.
    if (fromFiles === undefined) await threads.close().then(collectSoon);
    const loaded = fromFiles ?? (await load(image.scan()));
    if (!(loaded instanceof ImageDamage)) return { type: 'good', image, ...loaded };
    await image.close();
    if (loaded instanceof UnknownImage) throw new DataDirError('format', directory, loaded.what);
    return lost(loaded.what);
  } catch (error) {
    await image?.close();
    if (error instanceof DataDirError) throw error;
    const { kind, text } = levelTrouble(error);
    const diskFails = /\bEIO\b|input\/output error/i.test(text);
    if (diskFails && kind !== 'other') return lost(text, true);
    switch (kind) {
      case 'damaged':
        return lost(text);
      case 'locked':
        throw new DataDirError('locked', directory, 'in use by another process; stop it', error);
      case 'fileSystem':
        throw new DataDirError('fileSystem', directory, `cannot be read (${text}); check its owner and rights`, error);
      case 'other':
        throw error;
      default:
        return unreachable(kind);
    }
  }
}

/** The state of the records; empty for an image that was never written. */
async function load(
  chunks: AsyncIterable<readonly ImageRecord[]>,
): Promise<Pick<GoodImage, 'machine' | 'format'> | ImageDamage> {
  const seed = randomInt(2 ** 32);
  const loader = new MachineLoader(seed);
  let isEmpty = true;
  for await (const chunk of chunks) {
    for (const record of chunk) {
      const damage = loader.add(record);
      if (damage !== undefined) return damage;
      isEmpty = false;
    }
  }
  const machine = isEmpty ? new Machine(seed) : await inSlices(loader.finishing());
  return machine instanceof ImageDamage ? machine : { machine, format: loader.imageFormat };
}

function lost(why: string, diskFails = false): LostImage {
  return { type: 'lost', why, diskFails };
}
