/**
 * Encodes and decodes the frames of a snapshot stream: header, chunks of records, packs of versions, and end. Decoders
 * return undefined for malformed input. The snapshot's own checksums and state hash verify the records (R11).
 * Invariants: R11 (atomic snapshot installation).
 */

import { BufferView } from '../../../base/binary/buffer-view.ts';
import type { SnapshotHeader } from '../../../core/raft/message.ts';
import type { BackendRecord, RecordOrPack } from '../../../core/store/backend.ts';
import { recordsByteLength } from '../../../core/store/records/contiguous-record.ts';
import type { RecordPack } from '../../../core/store/records/record-pack.ts';
import { readPack } from '../../../core/store/records/version-pack.ts';
import { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';

export function writeSnapshotHeader(writer: ByteWriter, header: SnapshotHeader): void {
  writer.u64(header.from);
  writer.u64(header.to);
  writer.varint(header.term);
  writer.varint(header.meta.index);
  writer.varint(header.meta.term);
  writer.varint(header.meta.configuration.voters.length);
  for (const voter of header.meta.configuration.voters) writer.u64(voter);
  writer.varint(header.meta.configuration.learners.length);
  for (const learner of header.meta.configuration.learners) writer.u64(learner);
}

export function readSnapshotHeader(body: Buffer): SnapshotHeader | undefined {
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

export function writeSnapshotRecords(writer: ByteWriter, records: readonly BackendRecord[]): void {
  writer.varint(records.length);
  for (const record of records) {
    writer.bytes(record.key);
    writer.bytes(record.value);
  }
}

/** Copies the body unless it is `owned`, so that the records do not retain other data. */
export function readSnapshotRecords(body: Buffer, owned: boolean): readonly BackendRecord[] | undefined {
  const reader = new ByteReader(owned ? body : Buffer.from(body));
  const records = reader.list(2, () => ({ key: reader.bytes(), value: reader.bytes() }));
  return reader.finished ? records : undefined;
}

/** Concatenates the packs without delimiters. */
export function writeSnapshotPacks(writer: ByteWriter, packs: readonly RecordPack[]): void {
  for (const { bytes } of packs) writer.raw(bytes);
}

/** Like `readSnapshotRecords`. The pack boundaries may differ from the sender's. */
export function readSnapshotPacks(body: Buffer, owned: boolean): readonly RecordPack[] | undefined {
  const buffer = new BufferView(owned ? body : Buffer.from(body));
  const packs: RecordPack[] = [];
  for (let offset = 0; offset < body.length;) {
    const pack = readPack(buffer, offset, body.length);
    if (pack === undefined) return undefined;
    packs.push(pack);
    offset = pack.end;
  }
  return packs;
}

/** The end frame holds the number of records, so that the receiver can detect missing ones. */
export function writeSnapshotEnd(writer: ByteWriter, recordCount: number): void {
  writer.varint(recordCount);
}

export function readSnapshotEnd(body: Buffer): number | undefined {
  const reader = new ByteReader(body);
  const recordCount = reader.varint();
  return reader.finished ? recordCount : undefined;
}

/** Approximate wire size of a record or pack, including 6 bytes for two lengths, for splitting chunks. */
export function snapshotRecordBytes(record: RecordOrPack): number {
  return recordsByteLength(record) + 6;
}
