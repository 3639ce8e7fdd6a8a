/**
 * Writes a batch to LevelDB, and undoes a partly written one in an old backend.
 * Invariants: D3 (replay is idempotent), S1 (acknowledged writes survive power loss).
 */

import type { Level } from 'level';
import { backendOpsPerStepMax } from '../../../base/limits.ts';
import type { BackendOps } from '../../../core/store/backend.ts';
import { decodePartialWrite, partialWriteKey } from '../../../core/store/records/partial-write-record.ts';
import type { DirectoryHandle } from '../../../platform/files.ts';

export type Database = Level<Uint8Array, Uint8Array>;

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
  await batch.write({ sync: true });
  // LevelDB may have started a new log file for this batch. It syncs the file, but not its name. On macOS this also
  // flushes the drive's cache, which LevelDB's own sync does not.
  await directory.sync();
  return last && new Uint8Array(last);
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
