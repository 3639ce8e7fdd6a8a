/** A state, its image on disk in small version files, and the records that this image must have. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Prng } from '../../../src/base/prng.ts';
import { DiskImage } from '../../../src/disk/disk-image.ts';
import { createImage, readImage } from '../../../src/disk/image-directory.ts';
import { LevelImage } from '../../../src/disk/level-image.ts';
import { Machine } from '../../../src/state/machine.ts';
import { unpacked } from '../../../src/state/version-pack.ts';
import type { ImagePiece, ImageRecord } from '../../../src/store/image.ts';
import { del, Feeder, put, txn } from '../../state/commands.ts';
import { scratchDirectory } from '../scratch.ts';
import { entryAt } from '../small-member.ts';

export const fileBytes = 32 * 1024;
const owner = { clusterId: 1n, memberId: 2n, generation: 1 };
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

export class Subject {
  readonly machine = new Machine();
  readonly feeder = new Feeder(this.machine);
  image: DiskImage;
  readonly #records = new Map<string, string>();

  private constructor(level: LevelImage, bytes: number) {
    this.image = new DiskImage(level, bytes);
    this.image.mayUseFiles = true;
    this.machine.apply(entryAt(1));
    onTestFinished(() => this.image.close());
  }

  /** `bytes`: of a file, until `reopen`. */
  static async create(bytes = fileBytes): Promise<Subject> {
    return new Subject((await createImage(join(await scratchDirectory(), 'image'), owner)).level, bytes);
  }

  /** As `textsOf` gives them. */
  get wanted(): string[] {
    return Array.from(this.#records, (record) => record.join(' ')).sort();
  }

  get paths(): string[] {
    const { directory } = this.image;
    return readdirSync(directory).flatMap((name) => (name.endsWith('.versions') ? join(directory, name) : []));
  }

  get bytesInFiles(): number {
    return this.paths.reduce((sum, path) => sum + statSync(path).size, 0);
  }

  /** Puts of 1,000 bytes to every `step`th key. */
  fill(keys: number, text: string, step = 1): void {
    for (let n = 0; n < keys; n += step) this.feeder.do(put(`k${n}`, text.repeat(1_000)));
  }

  /** Puts, deletions, revisions of several changes, and now and then a part of a compaction. */
  change(prng: Prng): void {
    const key = (): string => `k${prng.below(prng.pick([5, 300]))}`;
    const value = (): string => String.fromCharCode(prng.pick([0, 97, 255])).repeat(prng.pick([0, 30, 700, 3_000]));
    for (let left = prng.pick([1, 5, 60]); left > 0; left--) {
      const [a, b] = [key(), `t${key()}`];
      const both = txn([], [put(a, value()), put(b, value())]);
      this.feeder.do(prng.pick([put(a, value()), put(a, value()), both, del(a, `${a}3`)]));
    }
    if (prng.chance(0.3)) this.compact(prng.pick([1, 100]));
  }

  compact(sweepsMax = 1_000): void {
    this.feeder.do({ type: 'compact', revision: this.machine.revision });
    for (let left = sweepsMax; left > 0; left--) {
      const to = this.machine.compaction.next(20, 2 ** 20);
      if (to !== undefined) this.feeder.do({ type: 'sweep', ...to });
    }
  }

  async write(): Promise<void> {
    const batch = this.machine.takeImageBatch();
    if (batch === undefined) throw new Error('nothing has changed');
    await new Promise<void>((resolve, reject) =>
      this.image.write(batch, (error) => (error ? reject(error) : resolve())),
    );
    for (const { key, value } of batch.ops) {
      if (value === undefined) this.#records.delete(hex(key));
      else this.#records.set(hex(key), hex(value));
    }
  }

  /** Returns what a start finds in between. */
  async reopen(): Promise<string> {
    const { directory, mayUseFiles } = this.image;
    await this.image.close();
    const found = await foundIn(directory);
    this.image = Object.assign(new DiskImage(await LevelImage.open(directory), fileBytes), { mayUseFiles });
    return found;
  }
}

/** The digest of the state that a start finds, or why there is none. */
export async function foundIn(directory: string): Promise<string> {
  const found = await readImage(directory, owner);
  if (found.type === 'lost') return found.why;
  await found.image.close();
  return found.machine.digest();
}

/** Keeps all records before it looks at any, as readers may. */
export async function textsOf(chunks: AsyncIterable<readonly ImagePiece[]>): Promise<string[]> {
  const records: ImageRecord[] = [];
  for await (const chunk of chunks) records.push(...unpacked(chunk));
  return records.map(({ key, value }) => `${hex(key)} ${hex(value)}`);
}
