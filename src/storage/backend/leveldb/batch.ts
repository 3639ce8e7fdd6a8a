/**
 * Writes a batch to LevelDB. A large batch is split, and its new records are written ahead of the rest: LevelDB builds
 * a batch in one growing string, so a single write of a million records blocks the event loop for 60 ms and needs three
 * times their size in memory.
 *
 * A marker record identifies the range written ahead until the final write deletes it. After a crash in between, the
 * next start deletes that range. Release 0.1.0 does not know the marker and treats a backend that contains it as
 * damaged.
 * Invariants: D3 (replay is idempotent), S1 (acknowledged writes survive power loss).
 */

import type { Level } from 'level';
import { backendOpsPerStepMax } from '../../../base/limits.ts';
import type { BackendOps } from '../../../core/store/backend.ts';
import {
  decodePartialWrite,
  encodePartialWrite,
  partialWriteKey,
} from '../../../core/store/records/partial-write-record.ts';
import type { DirectoryHandle } from '../../../platform/files.ts';

export type Database = Level<Uint8Array, Uint8Array>;
type Batch = ReturnType<Database['batch']>;

/** The size of each write of a split batch. */
const partBytes = 1024 * 1024;
const keysPerDeletion = 10_000;

/**
 * Writes the operations atomically. Returns the bytes that now end LevelDB's log, so that a scrub can detect
 * truncation.
 */
export async function writeAtomically(
  store: Database,
  directory: DirectoryHandle,
  ops: BackendOps,
): Promise<Uint8Array | undefined> {
  // The array form of the same batch costs four times as much.
  const batch = store.batch();
  let count = 0;
  let last: Uint8Array | undefined;
  for (const { key, value } of ops) {
    if (value === undefined) batch.del(key);
    else batch.put(key, value);
    last = value ?? key;
    if (++count % backendOpsPerStepMax === 0) await new Promise(setImmediate);
  }
  await commit(batch, directory);
  return last && new Uint8Array(last);
}

/**
 * Writes the new records (those from `newFrom` onward with the same first key byte) in parts, then all other operations
 * atomically. Returns the same as `writeAtomically`.
 */
export async function writeInParts(
  store: Database,
  directory: DirectoryHandle,
  ops: BackendOps,
  newFrom: Uint8Array,
): Promise<Uint8Array> {
  const marker = encodePartialWrite(newFrom);
  let part = store.batch().put(marker.key, marker.value);
  const rest = store.batch();
  let [count, pendingBytes] = [0, 0];
  try {
    for (const { key, value } of ops) {
      if (value === undefined) rest.del(key);
      else if (key[0] !== newFrom[0] || Buffer.compare(key, newFrom) < 0) rest.put(key, value);
      else {
        part.put(key, value);
        pendingBytes += key.length + value.length;
        if (pendingBytes >= partBytes) {
          await commit(part, directory);
          part = store.batch();
          pendingBytes = 0;
        }
      }
      if (++count % backendOpsPerStepMax === 0) await new Promise(setImmediate);
    }
    await commit(part, directory);
    await commit(rest.del(partialWriteKey), directory);
    return partialWriteKey;
  } finally {
    await rest.close();
  }
}

/** Deletes the records of an interrupted split batch. Returns whether there was one. */
export async function dropPartialBatch(store: Database): Promise<boolean> {
  const marker = await store.get(partialWriteKey);
  if (marker === undefined) return false;
  const from = decodePartialWrite({ key: partialWriteKey, value: marker });
  // Keep a damaged marker, so that verification rejects the whole backend.
  if (from === undefined) return true;
  // The deletions must be synced before the marker is deleted, and `clear` does not sync.
  const range = { gte: from, lt: Uint8Array.of((from[0] as number) + 1), limit: keysPerDeletion };
  for (let keys = await store.keys(range).all(); keys.length > 0; keys = await store.keys(range).all()) {
    const batch = store.batch();
    for (const key of keys) batch.del(key);
    await batch.write({ sync: true });
  }
  await store.batch().del(partialWriteKey).write({ sync: true });
  return true;
}

async function commit(batch: Batch, directory: DirectoryHandle): Promise<void> {
  await batch.write({ sync: true });
  // LevelDB may have started a new log file for this batch. It syncs the file, but not its name. On macOS this also
  // flushes the drive's cache, which LevelDB's own sync does not.
  await directory.sync();
}
