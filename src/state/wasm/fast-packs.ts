/**
 * Sums packs of versions and writes them into blocks, in WebAssembly: that checks no index, and copies sixteen bytes at a time. Without
 * it, callers take record by record, with the same result. Decision 0044.
 */
import { assert } from '../../base/assert.ts';
import { isLittleEndian } from '../../base/halves.ts';
import { Viewed } from '../../base/viewed.ts';
import { moduleOf, PAGE_BYTES } from '../../base/wasm.ts';
import { RecordPack, SIZE_BYTES } from '../../store/record-pack.ts';
import { type Blocks, type Place, placeOf } from '../blocks.ts';
import { RecordSum } from '../digest.ts';
import { COPY, MARKS, MEMORY_BYTES, PACK_BYTES, PLACES, RESULTS, VERSIONS, WINDOW } from './memory.ts';
import { sumCode } from './sum-code.ts';
import { WRITTEN, writeCode } from './write-code.ts';

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  sum(at: number, end: number): number;
  write(at: number, end: number, countMax: number, bytesMax: number, place: Place): number;
}

declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Exports };
};

/** Versions that `write` has made. Valid until the next call. */
export interface Written {
  readonly places: Uint32Array;
  /** By the same indexes, as `version-marks.ts` has them. */
  readonly marks: Uint16Array;
  /** From this index on, no change is missing between two of them. */
  readonly wholeFrom: number;
  /** In the pack: the last of their records, and the one behind it. */
  readonly last: number;
  readonly next: number;
}

export class FastPacks {
  readonly #window: Viewed;
  #isWindowLent = false;
  readonly #exports: Exports;
  readonly #memory: ArrayBuffer;
  readonly #all: Viewed;
  readonly #results: Uint32Array;
  readonly #sum = new RecordSum();

  constructor() {
    const bytes = moduleOf({ sum: sumCode, write: writeCode }, Math.ceil(MEMORY_BYTES / PAGE_BYTES));
    this.#exports = new WebAssembly.Instance(new WebAssembly.Module(bytes)).exports;
    this.#memory = this.#exports.memory.buffer;
    this.#all = new Viewed(Buffer.from(this.#memory));
    this.#results = new Uint32Array(this.#memory, RESULTS, 4);
    this.#window = new Viewed(Buffer.from(this.#memory, WINDOW, PACK_BYTES));
  }

  /** Memory from which a pack is not copied; undefined while another reader has it. */
  borrowWindow(): Viewed | undefined {
    if (this.#isWindowLent) return undefined;
    this.#isWindowLent = true;
    return this.#window;
  }

  giveBack(window: Viewed | undefined): void {
    if (window === this.#window) this.#isWindowLent = false;
  }

  /** The same records where `sum` and `write` take them, until the next call; undefined if they are too many. */
  take(pack: RecordPack): RecordPack | undefined {
    if (pack.room === this.#window) return pack;
    const length = pack.end - pack.start;
    if (length > PACK_BYTES) return undefined;
    this.#all.bytes.set(pack.bytes, COPY);
    return new RecordPack(this.#all, COPY, COPY + length, pack.count);
  }

  /** Adds the records to a sum, and returns where the key of the last one begins. Undefined unless their keys ascend. */
  sum(taken: RecordPack, sum: RecordSum): number | undefined {
    const last = this.#exports.sum(taken.start, taken.end);
    if (last < SIZE_BYTES) return undefined;
    this.#sum.lanes.set(this.#results);
    sum.addSum(this.#sum);
    return last;
  }

  /**
   * Writes the versions from byte `at` on at the end of the open block: `countMax` at most, as far as it has room and
   * they are nothing odd. Undefined for none.
   */
  write(taken: RecordPack, at: number, countMax: number, blocks: Blocks): Written | undefined {
    assert(at < taken.end && countMax > 0, 'fast-packs: a record is wanted');
    const block = blocks.blockAt(placeOf(blocks.open, 0));
    const bytesMax = Math.min(PACK_BYTES, 4 * (block.words.length - block.end));
    const count = this.#exports.write(at, taken.end, countMax, bytesMax, placeOf(blocks.open, block.end) | 0);
    if (count === 0) return undefined;
    const results = this.#results;
    const bytes = results[WRITTEN.bytes] as number;
    // Of the ways into shared memory, only this one copies at full speed.
    block.bytes.fill(this.#all.part(VERSIONS, VERSIONS + bytes), 4 * block.end, 4 * block.end + bytes);
    block.end += bytes / 4;
    block.usedBytes += bytes;
    return {
      places: new Uint32Array(this.#memory, PLACES, count),
      marks: new Uint16Array(this.#memory, MARKS, count),
      wholeFrom: results[WRITTEN.wholeFrom] as number,
      last: results[WRITTEN.last] as number,
      next: results[WRITTEN.next] as number,
    };
  }
}

/** One for a thread. Outside its window, no call leaves anything in its memory for the next one. */
class PacksOnDemand {
  #fast: FastPacks | undefined;
  #isTried = false;

  get fast(): FastPacks | undefined {
    if (!this.#isTried) this.#fast = tryToMake();
    this.#isTried = true;
    return this.#fast;
  }
}

const onDemand = new PacksOnDemand();

/** Undefined where WebAssembly cannot be had. */
export function fastPacks(): FastPacks | undefined {
  return onDemand.fast;
}

function tryToMake(): FastPacks | undefined {
  // A block has words as the processor stores them.
  if (!isLittleEndian) return undefined;
  try {
    return new FastPacks();
  } catch {
    // Node runs with `--jitless`, the processor has no vectors, or V8 gives it no memory.
    return undefined;
  }
}
