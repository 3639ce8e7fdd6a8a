/**
 * A snapshot of the in-memory state as backend records. It stays readable while later entries are applied. Its meta record carries the
 * digest, a sum of hashes computed when the records were written. `BackendVerifier` (`schema/verifier.ts`) rehashes the records, and so
 * detects any that were corrupted in memory since.
 * Invariants (docs/internals/invariants.md): D3 (replay is idempotent), S10 (safe disk repair from memory).
 */

import { BufferView } from '../base/binary/buffer-view.ts';
import { compareBytes } from '../base/bytes.ts';
import type { PagesSnapshot } from '../lessor/pages.ts';
import type { BackendRecord, RecordOrPack } from '../storage/format/backend.ts';
import { RecordPack, SIZE_BYTES } from '../storage/format/record-pack.ts';
import type { Blocks } from './mvcc/memory/blocks.ts';
import { BlocksSnapshot } from './mvcc/memory/blocks-snapshot.ts';
import { versionRecordBytes, writeVersionRecord } from './schema/records.ts';

/** Size of a pack, a buffer of consecutive version records. A larger version gets a pack of its own. */
const packBytes = 64 * 1024;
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
    this.#versions = new BlocksSnapshot(blocks.all());
    this.#trailing = trailing.toSorted((a, b) => compareBytes(a.key, b.key));
    blocks.snapshots.add(this.#versions);
  }

  /** All records in key order. Each chunk is a short step of work, and may be empty. The caller may keep them. */
  *chunks(): Generator<RecordOrPack[]> {
    yield [this.#meta];
    yield* toChunks(this.#leases.records());
    yield* this.#packs();
    yield* toChunks(this.#trailing);
  }

  close(): void {
    this.#leases.close();
    this.#blocks.snapshots.delete(this.#versions);
  }

  *#packs(): Generator<RecordPack[]> {
    let buffer = new BufferView(Buffer.alloc(0));
    let [end, count] = [0, 0];
    for (const version of this.#versions.versions()) {
      if (version === undefined) {
        yield [];
        continue;
      }
      const size = versionRecordBytes(version);
      if (end + size > buffer.bytes.length) {
        if (count > 0) yield [new RecordPack(buffer, 0, end, count)];
        [buffer, end, count] = [new BufferView(Buffer.allocUnsafeSlow(Math.max(packBytes, size))), 0, 0];
      }
      buffer.view.setUint32(end, size);
      writeVersionRecord(buffer, end + SIZE_BYTES, version);
      end += size;
      count++;
    }
    if (count > 0) yield [new RecordPack(buffer, 0, end, count)];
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
