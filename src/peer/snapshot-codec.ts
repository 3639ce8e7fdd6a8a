/**
 * Encodes and decodes the frames of a snapshot stream: head, chunks of records, packs of versions, end. Owns their layouts only. Like
 * `codec.ts`, it refuses malformed input as a value. The image's own checksums and digest verify the records (R11).
 */

import { Viewed } from '../base/viewed.ts';
import type { SnapshotHead } from '../raft/message.ts';
import { firstPack } from '../state/version-pack.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { sizeOfPiece } from '../store/joined-record.ts';
import type { RecordPack } from '../store/record-pack.ts';
import { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';

/** The end of a stream. A receiver with another count missed records. */
export interface SnapshotEnd {
  readonly records: number;
}

export function writeSnapshotHead(writer: ByteWriter, head: SnapshotHead): void {
  writer.u64(head.from);
  writer.u64(head.to);
  writer.varint(head.term);
  writer.varint(head.meta.index);
  writer.varint(head.meta.term);
  writer.varint(head.meta.configuration.voters.length);
  for (const voter of head.meta.configuration.voters) writer.u64(voter);
  writer.varint(head.meta.configuration.learners.length);
  for (const learner of head.meta.configuration.learners) writer.u64(learner);
}

/** Undefined if the bytes are malformed. */
export function readSnapshotHead(body: Buffer): SnapshotHead | undefined {
  const reader = new ByteReader(body);
  const from = reader.u64();
  const to = reader.u64();
  const term = reader.varint();
  const index = reader.varint();
  const metaTerm = reader.varint();
  const voters = reader.list(8, () => reader.u64());
  const learners = reader.list(8, () => reader.u64());
  if (!reader.finished || voters.length === 0) return undefined;
  return { from, to, term, meta: { index, term: metaTerm, configuration: { voters, learners } } };
}

export function writeSnapshotRecords(writer: ByteWriter, records: readonly ImageRecord[]): void {
  writer.varint(records.length);
  for (const record of records) {
    writer.bytes(record.key);
    writer.bytes(record.value);
  }
}

/** Undefined if the bytes are malformed. The records share no memory with other socket reads. */
export function readSnapshotRecords(body: Buffer, owned: boolean): readonly ImageRecord[] | undefined {
  const reader = new ByteReader(owned ? body : Buffer.from(body));
  const records = reader.list(2, () => ({ key: reader.bytes(), value: reader.bytes() }));
  return reader.finished ? records : undefined;
}

/** The bytes of one pack after the other, and nothing else. */
export function writeSnapshotPacks(writer: ByteWriter, packs: readonly RecordPack[]): void {
  for (const { bytes } of packs) writer.raw(bytes);
}

/** As `readSnapshotRecords`. The versions are the same, but may be cut into other packs. */
export function readSnapshotPacks(body: Buffer, owned: boolean): readonly RecordPack[] | undefined {
  const room = new Viewed(owned ? body : Buffer.from(body));
  const packs: RecordPack[] = [];
  for (let at = 0; at < body.length; ) {
    const pack = firstPack(room, at, body.length);
    if (pack === undefined) return undefined;
    packs.push(pack);
    at = pack.end;
  }
  return packs;
}

export function writeSnapshotEnd(writer: ByteWriter, end: SnapshotEnd): void {
  writer.varint(end.records);
}

/** Undefined if the bytes are malformed. */
export function readSnapshotEnd(body: Buffer): SnapshotEnd | undefined {
  const reader = new ByteReader(body);
  const records = reader.varint();
  return reader.finished ? { records } : undefined;
}

/** Approximate wire size of a record or pack, for cutting chunks. */
export function snapshotRecordBytes(record: ImagePiece): number {
  return sizeOfPiece(record) + 6;
}
