/**
 * The versions of an image as they are read: written into blocks, in their order, while no key knows them yet, and none its slot.
 * `key-loader.ts` goes on.
 */

import { assert } from '../base/assert.ts';
import { type RecordPack, SIZE_BYTES } from '../store/record-pack.ts';
import { Block, CAUSE_MAX } from './block.ts';
import { type Blocks, placeOf } from './blocks.ts';
import { sortRoom } from './key-sort.ts';
import { VersionRecord } from './version-record.ts';
import { RunBuilder, runAt, type VersionRun } from './version-run.ts';

/** The same versions as plain data. Blocks are shared memory, so a thread that gets this copies none. */
export interface HandedVersions {
  readonly blocks: readonly HandedBlock[];
  readonly runs: readonly VersionRun[];
  readonly contentBytes: number;
}

interface HandedBlock extends Pick<Block, 'memory' | 'end' | 'usedBytes'> {
  readonly apart: readonly SharedArrayBuffer[];
}

/** A sort takes memory by the size of its run, and a merge takes time by their number. */
const runVersionsMax = 2 ** 18;

export class LoadedVersions {
  readonly blocks: Blocks;
  count = 0;
  /** Of keys and values. */
  contentBytes = 0;
  readonly #runVersionsMax: number;
  #runs: (VersionRun | RunBuilder)[] = [];
  #open: RunBuilder | undefined;

  /** `runSize`: lets tests have many runs. */
  constructor(blocks: Blocks, runSize = runVersionsMax) {
    this.#runVersionsMax = runSize;
    this.blocks = blocks;
  }

  /** Adds the next version. Returns false if no block can say what it says. */
  add(record: VersionRecord): boolean {
    if (record.version === 0 && record.createRevision > CAUSE_MAX) return false;
    if (record.modRevision > Number.MAX_SAFE_INTEGER) return false;
    if (this.#open === undefined || this.#open.count === this.#runVersionsMax) {
      this.#open = new RunBuilder();
      this.#runs.push(this.#open);
    }
    this.#open.add(this.blocks.addRecord(record), record);
    this.count += 1;
    this.contentBytes += record.keyLength + record.valueLength;
    return true;
  }

  /** The same for all versions of a pack. */
  addPack(pack: RecordPack): boolean {
    for (let at = pack.start; at < pack.end; at = pack.after(at))
      if (!this.add(new VersionRecord(pack.room, at + SIZE_BYTES, pack.after(at)))) return false;
    return true;
  }

  /** Takes all runs out, in the order of history. Nothing may be added afterwards. Each step yields its work, counted in small records. */
  *sorting(): Generator<number, VersionRun[]> {
    const sorted: VersionRun[] = [];
    const room = sortRoom(Math.min(this.count, this.#runVersionsMax));
    this.blocks.givenUpBytes += room.byteLength;
    for (const run of this.#runs) sorted.push(run instanceof RunBuilder ? yield* run.sorting(this.blocks, room) : run);
    this.#runs = [];
    this.#open = undefined;
    return sorted;
  }

  /** The same for `adopt`. */
  *handing(): Generator<number, HandedVersions> {
    const blocks = (this.blocks.all() as readonly Block[]).map(({ memory, end, usedBytes, apart }) => {
      return { memory, end, usedBytes, apart: apart.map(({ buffer }) => buffer as SharedArrayBuffer) };
    });
    return { blocks, runs: yield* this.sorting(), contentBytes: this.contentBytes };
  }

  /** Adds the next versions with their blocks. */
  adopt({ blocks, runs, contentBytes }: HandedVersions): void {
    const numbers = blocks.map(({ memory, end, usedBytes, apart }) => {
      const block = Object.assign(new Block(memory), { end, usedBytes });
      for (const value of apart) block.apart.push(Buffer.from(value, 0, value.byteLength));
      return this.blocks.adopt(block);
    });
    const [first = 0] = numbers;
    assert(
      numbers.every((number, i) => number === first + i),
      'D3: no block is given up during a load',
    );
    for (const run of runs) {
      this.#runs.push(runAt(run, placeOf(first, 0)));
      this.count += run.places.length;
    }
    this.#open = undefined;
    this.contentBytes += contentBytes;
  }
}
