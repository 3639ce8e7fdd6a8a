/** The versions of an image as they are read: written into blocks, in their order, while no key knows them yet. `key-loader.ts` goes on. */
import { Block, CAUSE_MAX } from './block.ts';
import { type Blocks, numberOf, type Place, placeOf, wordOf } from './blocks.ts';
import type { VersionRecord } from './version-record.ts';

/** Versions that follow each other in one block. */
export interface Run {
  readonly first: Place;
  count: number;
}

/** A run is one step of a load. */
const runCountMax = 2_048;

/** The same versions as plain data. Blocks are shared memory, so a thread that gets this copies none. */
export interface HandedVersions {
  readonly blocks: readonly HandedBlock[];
  readonly runs: readonly Run[];
  readonly contentBytes: number;
}

interface HandedBlock extends Pick<Block, 'memory' | 'end' | 'usedBytes'> {
  readonly apart: readonly SharedArrayBuffer[];
}

export class LoadedVersions {
  readonly blocks: Blocks;
  readonly runs: Run[] = [];
  count = 0;
  /** Of keys and values. */
  contentBytes = 0;

  constructor(blocks: Blocks) {
    this.blocks = blocks;
  }

  /** Adds the next version. Returns false if no block can say what it says. */
  add(record: VersionRecord): boolean {
    if (record.version === 0 && record.createRevision > CAUSE_MAX) return false;
    if (record.modRevision > Number.MAX_SAFE_INTEGER) return false;
    const place = this.blocks.addRecord(record);
    const run = this.runs.at(-1);
    if (run !== undefined && run.count < runCountMax && numberOf(run.first) === numberOf(place)) run.count += 1;
    else this.runs.push({ first: place, count: 1 });
    this.count += 1;
    this.contentBytes += record.keyLength + record.valueLength;
    return true;
  }

  /** For `adopt`. Nothing may be added afterwards. */
  handed(): HandedVersions {
    const blocks = (this.blocks.all() as readonly Block[]).map(({ memory, end, usedBytes, apart }) => {
      return { memory, end, usedBytes, apart: apart.map(({ buffer }) => buffer as SharedArrayBuffer) };
    });
    return { blocks, runs: this.runs, contentBytes: this.contentBytes };
  }

  /** Adds the next versions with their blocks. */
  adopt({ blocks, runs, contentBytes }: HandedVersions): void {
    const numbers = blocks.map(({ memory, end, usedBytes, apart }) => {
      const block = Object.assign(new Block(memory), { end, usedBytes });
      for (const value of apart) block.apart.push(Buffer.from(value, 0, value.byteLength));
      return this.blocks.adopt(block);
    });
    for (const { first, count } of runs) {
      this.runs.push({ first: placeOf(numbers[numberOf(first)] as number, wordOf(first)), count });
      this.count += count;
    }
    this.contentBytes += contentBytes;
  }
}
