/**
 * The image records of the state in memory at one applied index, readable while later entries are applied. The meta record carries the
 * digest that was maintained as commands were applied, so `ImageVerifier` detects corrupt memory. Invariants: D3, S10.
 */
import { compareBytes } from '../base/bytes.ts';
import { Viewed } from '../base/viewed.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { RecordPack, SIZE_BYTES } from '../store/record-pack.ts';
import type { Blocks } from './blocks.ts';
import { BlocksSnapshot } from './blocks-snapshot.ts';
import { versionRecordBytes, writeVersionRecord } from './image-records.ts';
import type { PagesSnapshot } from './lease-pages.ts';

/** A larger version gets a pack of its own. */
const packBytes = 64 * 1024;
const recordsPerChunk = 64;

export class StateSnapshot {
  readonly #meta: ImageRecord;
  readonly #leases: PagesSnapshot;
  readonly #blocks: Blocks;
  readonly #versions: BlocksSnapshot;
  readonly #trailing: readonly ImageRecord[];

  /** `trailing`: the records that follow the key versions, in any order. */
  constructor(meta: ImageRecord, leases: PagesSnapshot, blocks: Blocks, trailing: readonly ImageRecord[]) {
    this.#meta = meta;
    this.#leases = leases;
    this.#blocks = blocks;
    this.#versions = new BlocksSnapshot(blocks.all());
    this.#trailing = trailing.toSorted((a, b) => compareBytes(a.key, b.key));
    blocks.snapshots.add(this.#versions);
  }

  /** All records in key order. Each chunk is a short step of work, and may be empty. The caller may keep them. */
  *chunks(): Generator<ImagePiece[]> {
    yield [this.#meta];
    yield* chunksOf(this.#leases.records());
    yield* this.#packs();
    yield* chunksOf(this.#trailing);
  }

  close(): void {
    this.#leases.close();
    this.#blocks.snapshots.delete(this.#versions);
  }

  *#packs(): Generator<RecordPack[]> {
    let buffer = new Viewed(Buffer.alloc(0));
    let [end, count] = [0, 0];
    for (const version of this.#versions.versions()) {
      if (version === undefined) {
        yield [];
        continue;
      }
      const size = versionRecordBytes(version);
      if (end + size > buffer.bytes.length) {
        if (count > 0) yield [new RecordPack(buffer, 0, end, count)];
        [buffer, end, count] = [new Viewed(Buffer.allocUnsafeSlow(Math.max(packBytes, size))), 0, 0];
      }
      buffer.view.setUint32(end, size);
      writeVersionRecord(buffer, end + SIZE_BYTES, version);
      end += size;
      count++;
    }
    if (count > 0) yield [new RecordPack(buffer, 0, end, count)];
  }
}

function* chunksOf(records: Iterable<ImageRecord | undefined>): Generator<ImageRecord[]> {
  let chunk: ImageRecord[] = [];
  let count = 0;
  for (const record of records) {
    if (record !== undefined) chunk.push(record);
    if (++count % recordsPerChunk !== 0) continue;
    yield chunk;
    chunk = [];
  }
  yield chunk;
}
