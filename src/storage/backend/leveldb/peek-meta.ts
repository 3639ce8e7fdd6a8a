/**
 * Reads a backend's meta record (format, applied index, membership) without opening LevelDB, which would rewrite files.
 * It parses LevelDB's logs and the first entry of its tables, and skips anything unreadable.
 * See LevelDB doc/log_format.md and table_format.md.
 */

import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { defineLayout } from '../../../base/binary/layout.ts';
import { PauseCounter, valueCost } from '../../../base/steps.ts';
import type { MetaRecord, UnknownRecord } from '../../../core/store/records/meta-record.ts';
import { RecordChecker } from '../../../core/store/records/record-checker.ts';
import { decodeRecord } from '../../../core/store/records/records.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { readLogRecords } from './log-records.ts';
import { keyTag, sequenceBytes, tablesInUse } from './manifest.ts';
import { VarintReader } from './varint-reader.ts';

/** A version of the meta record, or its deletion; the highest sequence number wins. */
interface MetaVersion {
  readonly sequence: number;
  readonly value: Buffer | undefined;
}

/** LevelDB's code for a deletion. */
const deletionKind = 0;
const batchHeader = defineLayout({ sequence: 8, count: 4 });
/** A prefix of this size contains a table's first entry, unless the member list is unusually large. */
const prefixBytes = 64 * 1024;
const entriesPerStep = 64;
const metaKey = Uint8Array.of(0);

/** The current meta record; undefined if it is missing or unreadable. Throws file system errors. */
export async function peekMeta(
  directory: string,
  scheduler: Scheduler,
): Promise<MetaRecord | UnknownRecord | undefined> {
  let newest: MetaVersion | undefined;
  const listed = await tablesInUse(directory, scheduler).catch(() => undefined);
  for (const name of await readdir(directory)) {
    // Skip the tables whose lowest key is above that of the meta record. A large backend has thousands of them.
    if ((listed?.get(name)?.lowest[0] ?? 0) !== 0) continue;
    if (!/^\d+\.log$|\.(ldb|sst)$/.test(name)) continue;
    const path = join(directory, name);
    const versions = name.endsWith('.log')
      ? await scheduler.runSteps('background', findInLog(await readFile(path)))
      : await findInTable(path);
    for (const version of versions) if (newest === undefined || version.sequence > newest.sequence) newest = version;
  }
  if (newest?.value === undefined) return undefined;
  const verified = new RecordChecker().verify({ key: metaKey, value: newest.value });
  const decoded = verified && decodeRecord(verified);
  return typeof decoded === 'object' && (decoded.type === 'meta' || decoded.type === 'unknown') ? decoded : undefined;
}

/** The meta record has the lowest key, so it is the first entry of the first block, or not in the table. */
async function findInTable(path: string): Promise<MetaVersion[]> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    for (const length of [prefixBytes, size]) {
      const bytes = Buffer.alloc(Math.min(length, size));
      await file.read(bytes, 0, bytes.length, 0);
      const reader = new VarintReader(bytes);
      const [shared, keyBytes, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
      if (shared !== 0 || keyBytes !== metaKey.length + keyTag.size || valueBytes === undefined) return [];
      const key = reader.bytes(keyBytes);
      const value = reader.bytes(valueBytes);
      if (key === undefined || key[0] !== metaKey[0]) return [];
      const sequence = key.readUIntLE(metaKey.length + keyTag.sequence, sequenceBytes);
      if (key[metaKey.length + keyTag.kind] === deletionKind) return [{ sequence, value: undefined }];
      if (value !== undefined) return [{ sequence, value }];
    }
    return [];
  } finally {
    await file.close();
  }
}

/** Yields regularly so that the caller can pause, because a log may hold megabytes of small entries. */
function* findInLog(file: Buffer): Generator<undefined, MetaVersion[]> {
  const versions: MetaVersion[] = [];
  const pauses = new PauseCounter(entriesPerStep);
  for (const batch of readLogRecords(file)) {
    if (batch.length < batchHeader.size) return versions;
    let sequence = batch.readUIntLE(batchHeader.sequence, sequenceBytes);
    const reader = new VarintReader(batch, batchHeader.size);
    for (; !reader.isAtEnd; sequence++) {
      const kind = reader.bytes(1)?.[0];
      const key = reader.bytes(reader.varint());
      const value = kind === deletionKind ? undefined : reader.bytes(reader.varint());
      if (key === undefined || (kind !== deletionKind && value === undefined)) return versions;
      if (key.length === metaKey.length && key[0] === metaKey[0]) versions.push({ sequence, value });
      if (pauses.due(valueCost(value?.length ?? 0))) yield;
    }
  }
  return versions;
}
