/**
 * A snapshot of the in-memory state as backend records. It stays readable while later entries are applied. Its meta
 * record carries the digest, computed when the records were written. `BackendVerifier` rehashes the records, and so
 * detects any that were corrupted in memory since.
 * Invariants: D3 (replay is idempotent), S10 (safe disk repair from memory).
 */

import { compareBytes } from '../../base/bytes.ts';
import type { PagesSnapshot } from '../lessor/pages.ts';
import type { BackendRecord, RecordOrPack } from '../store/backend.ts';
import type { Blocks } from '../store/mvcc/memory/blocks.ts';
import type { BlocksSnapshot } from '../store/mvcc/memory/blocks-snapshot.ts';
import { packVersions } from '../store/records/version-pack.ts';

const recordsPerChunk = 64;

export class StateSnapshot {
  readonly #meta: BackendRecord;
  readonly #leases: PagesSnapshot;
  readonly #blocks: Blocks;
  readonly #versions: BlocksSnapshot;
  readonly #trailing: readonly BackendRecord[];

  /** `trailing` contains the records that sort after the key versions, in any order. */
  constructor(meta: BackendRecord, leases: PagesSnapshot, blocks: Blocks, trailing: readonly BackendRecord[]) {
    this.#meta = meta;
    this.#leases = leases;
    this.#blocks = blocks;
    this.#versions = blocks.openSnapshot();
    this.#trailing = trailing.toSorted((a, b) => compareBytes(a.key, b.key));
  }

  /** All records in key order, in chunks that are quick to build and may be empty. Their memory is not reused. */
  *chunks(): Generator<RecordOrPack[]> {
    yield [this.#meta];
    yield* toChunks(this.#leases.records());
    for (const pack of packVersions(this.#versions.versions())) yield pack === undefined ? [] : [pack];
    yield* toChunks(this.#trailing);
  }

  close(): void {
    this.#leases.close();
    this.#blocks.closeSnapshot(this.#versions);
  }
}

function* toChunks(records: Iterable<BackendRecord | undefined>): Generator<BackendRecord[]> {
  let chunk: BackendRecord[] = [];
  let count = 0;
  for (const record of records) {
    if (record !== undefined) chunk.push(record);
    if (++count % recordsPerChunk !== 0) continue;
    yield chunk;
    chunk = [];
  }
  yield chunk;
}
