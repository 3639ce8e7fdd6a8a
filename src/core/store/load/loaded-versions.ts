/**
 * The first phase of loading: copies version records into blocks in revision order. `KeyLoader` later assigns them to
 * keys.
 * Invariants: D3 (replay is idempotent).
 */

import { assert } from '../../../base/assert.ts';
import { Block, CAUSE_MAX } from '../mvcc/memory/block.ts';
import { type Blocks, makeAddress } from '../mvcc/memory/blocks.ts';
import { type RecordPack, SIZE_BYTES } from '../records/record-pack.ts';
import { VersionRecord } from '../records/version-record.ts';
import { allocSortScratch } from './key-sort.ts';
import { createRun, RunBuilder, type VersionRun } from './version-run.ts';

/** Loaded versions as plain data. Blocks are shared memory, so passing this to another thread does not copy them. */
export interface TransferableVersions {
  readonly blocks: readonly TransferableBlock[];
  readonly runs: readonly VersionRun[];
  readonly contentBytes: number;
}

interface TransferableBlock extends Pick<Block, 'memory' | 'end' | 'usedBytes'> {
  readonly largeValues: readonly SharedArrayBuffer[];
}

/** Larger runs need more memory to sort, and more runs take longer to merge. */
const runVersionsMax = 2 ** 18;

export class LoadedVersions {
  readonly blocks: Blocks;
  count = 0;
  /** Total bytes of keys and values. */
  contentBytes = 0;
  readonly #runVersionsMax: number;
  #runs: (VersionRun | RunBuilder)[] = [];
  #openRun: RunBuilder | undefined;

  /** Tests lower `runSize` to get many runs. */
  constructor(blocks: Blocks, runSize = runVersionsMax) {
    this.#runVersionsMax = runSize;
    this.blocks = blocks;
  }

  /** Adds the next version. Returns false if a field is out of range. */
  add(record: VersionRecord): boolean {
    if (record.version === 0 && record.createRevision > CAUSE_MAX) return false;
    if (record.modRevision > Number.MAX_SAFE_INTEGER) return false;
    if (this.#openRun === undefined || this.#openRun.count === this.#runVersionsMax) {
      this.#openRun = new RunBuilder();
      this.#runs.push(this.#openRun);
    }
    this.#openRun.add(this.blocks.addRecord(record), record);
    this.count += 1;
    this.contentBytes += record.keyLength + record.valueLength;
    return true;
  }

  /** Calls `add` for each version of a pack. */
  addPack(pack: RecordPack): boolean {
    for (let at = pack.start; at < pack.end; at = pack.recordEnd(at)) {
      if (!this.add(new VersionRecord(pack.buffer, at + SIZE_BYTES, pack.recordEnd(at)))) return false;
    }
    return true;
  }

  /** Returns the sorted runs in revision order. Nothing may be added afterwards. Yields each step's cost. */
  *sortRuns(): Generator<number, VersionRun[]> {
    const sorted: VersionRun[] = [];
    const scratch = allocSortScratch(Math.min(this.count, this.#runVersionsMax));
    this.blocks.releasedBytes += scratch.byteLength;
    for (const run of this.#runs) sorted.push(run instanceof RunBuilder ? yield* run.build(this.blocks, scratch) : run);
    this.#runs = [];
    this.#openRun = undefined;
    return sorted;
  }

  /** Sorts the runs and returns everything in the form that `adopt` accepts. */
  *toTransferable(): Generator<number, TransferableVersions> {
    const blocks = (this.blocks.all() as readonly Block[]).map(({ memory, end, usedBytes, largeValues }) => {
      return { memory, end, usedBytes, largeValues: largeValues.map(({ buffer }) => buffer as SharedArrayBuffer) };
    });
    return { blocks, runs: yield* this.sortRuns(), contentBytes: this.contentBytes };
  }

  /** Appends versions that another instance loaded, and takes ownership of their blocks. */
  adopt({ blocks, runs, contentBytes }: TransferableVersions): void {
    const blockNumbers = blocks.map(({ memory, end, usedBytes, largeValues }) => {
      const block = Object.assign(new Block(memory), { end, usedBytes });
      for (const value of largeValues) block.largeValues.push(Buffer.from(value, 0, value.byteLength));
      return this.blocks.adopt(block);
    });
    const [first = 0] = blockNumbers;
    assert(
      blockNumbers.every((number, i) => number === first + i),
      'D3: adopted blocks must get consecutive numbers',
    );
    for (const run of runs) {
      this.#runs.push(createRun(run, makeAddress(first, 0)));
      this.count += run.addresses.length;
    }
    this.#openRun = undefined;
    this.contentBytes += contentBytes;
  }
}
