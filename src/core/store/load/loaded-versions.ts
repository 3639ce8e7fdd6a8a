/**
 * The first phase of loading: copies version records into blocks in revision order. `KeyLoader` later assigns them to
 * keys.
 * Invariants: D3 (replay is idempotent).
 */

import { CAUSE_MAX } from '../mvcc/memory/block.ts';
import type { Blocks } from '../mvcc/memory/blocks.ts';
import { type RecordPack, SIZE_BYTES } from '../records/record-pack.ts';
import { VersionRecord } from '../records/version-record.ts';
import { allocSortScratch } from './key-sort.ts';
import { RunBuilder, type VersionRun } from './version-run.ts';

/** Larger runs need more memory to sort, and more runs take longer to merge. */
const runVersionsMax = 2 ** 18;

export class LoadedVersions {
  readonly blocks: Blocks;
  count = 0;
  /** Total bytes of keys and values. */
  contentBytes = 0;
  readonly #runVersionsMax: number;
  #runs: RunBuilder[] = [];

  /** Tests lower `runSize` to get many runs. */
  constructor(blocks: Blocks, runSize = runVersionsMax) {
    this.#runVersionsMax = runSize;
    this.blocks = blocks;
  }

  /** Adds the next version. Returns false if a field is out of range. */
  add(record: VersionRecord): boolean {
    if (record.version === 0 && record.createRevision > CAUSE_MAX) return false;
    if (record.modRevision > Number.MAX_SAFE_INTEGER) return false;
    if (this.count % this.#runVersionsMax === 0) this.#runs.push(new RunBuilder());
    (this.#runs.at(-1) as RunBuilder).add(this.blocks.addRecord(record), record);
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
    for (const run of this.#runs) sorted.push(yield* run.build(this.blocks, scratch));
    this.#runs = [];
    return sorted;
  }
}
