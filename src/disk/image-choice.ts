/**
 * Chooses the image that a member starts with: the current one if it is intact and fits the log. Else, if the log is trimmed and cannot
 * rebuild it, one kept aside that is intact and fits; else none. Owns the choice and its effects on disk: a lost image is kept aside,
 * nothing is removed, and an empty one never replaces another. Invariants: S3, S7.
 */
import { randomInt } from 'node:crypto';
import { Machine } from '../state/machine.ts';
import type { Index } from '../store/entry.ts';
import type { LoadedLog } from '../store/wal.ts';
import type { WalIdentity } from '../store/wal-format.ts';
import { DataDirError } from './data-dir-error.ts';
import { DiskImage } from './disk-image.ts';
import { isThere } from './durable.ts';
import type { Identity } from './identity.ts';
import {
  createImage,
  type FoundImage,
  type GoodImage,
  type LostImage,
  readImage,
  type WeighImage,
} from './image-directory.ts';
import type { ImagesAside } from './images-aside.ts';

/** A choice that is not carried out yet. */
export type ImageChoice =
  /** The current image, open. It may be empty if the log has everything. */
  | GoodImage
  /** Intact, in `directory`, closed. */
  | { readonly type: 'aside'; readonly directory: string; readonly machine: Machine; readonly format: number }
  /** The current image, open and never written, beside a trimmed log: it waits for a snapshot. */
  | { readonly type: 'waiting'; readonly image: DiskImage; readonly why: string }
  | LostImage;

/** `found`: the current image. `log`: the log that the choice must fit. */
export async function chooseImage(
  found: FoundImage,
  log: LoadedLog,
  identity: WalIdentity,
  aside: ImagesAside,
  weigh?: WeighImage,
): Promise<ImageChoice> {
  const why = found.type === 'lost' ? found.why : whyNotJoined(found.machine, log);
  if (found.type === 'good' && why === undefined) return found;
  if (log.base.index > 0) {
    for (const directory of aside.directories) {
      const other = await readImage(directory, identity, weigh).catch((error: unknown) => {
        if (error instanceof DataDirError && (error.trouble === 'format' || error.trouble === 'fileSystem')) return;
        throw error;
      });
      if (other?.type !== 'good') continue;
      await other.image.close();
      const { machine, format } = other;
      if (whyNotJoined(machine, log) !== undefined) continue;
      if (found.type === 'good') await found.image.close();
      return { type: 'aside', directory, machine, format };
    }
  }
  if (found.type === 'lost') return found;
  if (found.machine.appliedIndex === 0) return { type: 'waiting', image: found.image, why: why ?? '' };
  await found.image.close();
  return { type: 'lost', why: why ?? '', diskFails: false };
}

/** The image that the member starts with. */
export interface PlacedImage {
  readonly image: DiskImage;
  readonly machine: Machine;
  /** A line for the operator, unless the current image was used. */
  readonly line: string | undefined;
}

/** Carries out the choice. `directory`: the current image's place. `identity`: of this start. */
export async function placeImage(
  choice: ImageChoice,
  directory: string,
  identity: Identity,
  log: LoadedLog,
  aside: ImagesAside,
): Promise<PlacedImage> {
  const { base, entries } = log;
  const from = base.index > 0 ? 'from another member' : `from the log (${entries.length} entries)`;
  const isLost = (why: string): string => `${directory}: the image is lost (${why}); it is rebuilt ${from}`;
  switch (choice.type) {
    case 'good':
      return { image: choice.image, machine: choice.machine, line: undefined };
    case 'waiting':
      return { image: choice.image, machine: new Machine(randomInt(2 ** 32)), line: isLost(choice.why) };
    case 'aside': {
      if (await isThere(directory)) await aside.put(identity.boot);
      await aside.takeBack(choice.directory);
      const line = `${directory}: taken back from ${choice.directory}, which is whole and goes with the log`;
      return { image: await DiskImage.open(directory), machine: choice.machine, line };
    }
    case 'lost': {
      const kept = (await isThere(directory)) ? await aside.put(identity.boot) : undefined;
      const where = kept === undefined ? '' : `; what was there stays in ${kept} until the new one holds as much`;
      const image = await createImage(directory, identity);
      return { image, machine: new Machine(randomInt(2 ** 32)), line: `${isLost(choice.why)}${where}` };
    }
  }
}

/** An image that ends below the log's base, or at an entry of another term, is an older or foreign copy. */
function whyNotJoined({ appliedIndex, appliedTerm }: Machine, log: LoadedLog): string | undefined {
  const term = termAt(log, appliedIndex);
  if (term === appliedTerm) return undefined;
  return term === undefined
    ? `it ends at index ${appliedIndex} and the log begins after ${log.base.index}`
    : `its index ${appliedIndex} is of term ${appliedTerm}, the log has term ${term} there`;
}

/** Term of the log's entry at `index`; undefined below the base and beyond the end. */
function termAt(log: LoadedLog, index: Index): number | undefined {
  if (index < log.base.index) return undefined;
  return index === log.base.index ? log.base.term : log.entries[index - log.base.index - 1]?.term;
}
