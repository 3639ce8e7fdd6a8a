/**
 * Reads an image's meta record without LevelDB, which rewrites files whenever it opens a store. So an image can be inspected before any
 * change to it is allowed. Owns the parsing of LevelDB's logs and of the first entry of its tables. Skips what it cannot read, and makes no
 * judgement. See LevelDB doc/log_format.md and table_format.md.
 */
import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { workOfValue } from '../base/steps.ts';
import type { MetaRecord, UnknownRecord } from '../state/image-meta.ts';
import { decodeRecord } from '../state/image-records.ts';
import { Opener } from '../state/opener.ts';
import { recordsOf } from './level-files/log-records.ts';
import { tablesInUse } from './level-files/manifest.ts';
import { VarintReader } from './level-files/varint-reader.ts';
import { inSlices } from './time-slice.ts';

/** A version of the meta record, or its deletion; the highest sequence number wins. */
interface Seen {
  readonly sequence: number;
  readonly value: Buffer | undefined;
}

/** LevelDB's code for a deletion. */
const deletion = 0;
const batchHeadBytes = 12;
/** Enough of a table for its first entry, if members have short names. */
const startBytes = 64 * 1024;
const metaKey = Uint8Array.of(0);

/** The current meta record; undefined if it is missing or unreadable. Throws file system errors. */
export async function lookAtMeta(directory: string): Promise<MetaRecord | UnknownRecord | undefined> {
  let newest: Seen | undefined;
  const listed = await tablesInUse(directory).catch(() => undefined);
  for (const name of await readdir(directory)) {
    // A large image has thousands of tables, and few of them begin with the meta record.
    if ((listed?.get(name)?.lowest[0] ?? 0) !== 0) continue;
    if (!/^\d+\.log$|\.(ldb|sst)$/.test(name)) continue;
    const path = join(directory, name);
    const seen = name.endsWith('.log') ? await inSlices(inLog(await readFile(path))) : await inTable(path);
    for (const one of seen) if (newest === undefined || one.sequence > newest.sequence) newest = one;
  }
  if (newest?.value === undefined) return undefined;
  const bytes = new Opener().open({ key: metaKey, value: newest.value });
  const decoded = bytes === undefined ? undefined : decodeRecord(bytes);
  return typeof decoded === 'object' && (decoded.type === 'meta' || decoded.type === 'unknown') ? decoded : undefined;
}

/** The meta record has the lowest key, so it is the first entry of the first block, or not in the table. */
async function inTable(path: string): Promise<Seen[]> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    for (const length of [startBytes, size]) {
      const bytes = Buffer.alloc(Math.min(length, size));
      await file.read(bytes, 0, bytes.length, 0);
      const reader = new VarintReader(bytes, 0, bytes.length);
      const [shared, keyBytes, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
      // The key is followed by the entry's kind and sequence number.
      if (shared !== 0 || keyBytes !== metaKey.length + 8 || valueBytes === undefined) return [];
      const key = reader.bytes(keyBytes);
      const value = reader.bytes(valueBytes);
      if (key === undefined || key[0] !== 0) return [];
      const sequence = key.readUIntLE(metaKey.length + 1, 6);
      if (key[metaKey.length] === deletion) return [{ sequence, value: undefined }];
      if (value !== undefined) return [{ sequence, value }];
    }
    return [];
  } finally {
    await file.close();
  }
}

/** In steps, as such a log may have megabytes of small entries. */
function* inLog(file: Buffer): Generator<number, Seen[]> {
  const seen: Seen[] = [];
  for (const batch of recordsOf(file)) {
    if (batch.length < batchHeadBytes) return seen;
    let sequence = batch.readUIntLE(0, 6);
    const reader = new VarintReader(batch, batchHeadBytes, batch.length);
    for (; !reader.finished; sequence++) {
      const kind = reader.bytes(1)?.[0];
      const key = reader.bytes(reader.varint());
      const value = kind === deletion ? undefined : reader.bytes(reader.varint());
      if (key === undefined || (kind !== deletion && value === undefined)) return seen;
      if (key.length === metaKey.length && key[0] === 0) seen.push({ sequence, value });
      yield workOfValue(value?.length ?? 0);
    }
  }
  return seen;
}
