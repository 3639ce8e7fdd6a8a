/**
 * How a batch gets into LevelDB: in one write, or, if it is large, with its new records ahead of the rest. One write of a million records
 * held the event loop for 60 ms, as LevelDB's batch is one string that moves when it grows, and took their size in memory three times.
 * A record of its own marks the part written ahead, from the first write to the last; a start after a crash in between drops that part.
 * 0.1.0, which does not know this record, takes such an image for damaged. Invariants: D3, S1.
 */

import type { Level } from 'level';
import { assert } from '../base/assert.ts';
import { imageOpsPerStepMax } from '../base/limits.ts';
import type { DirectoryHandle } from '../platform/files.ts';
import { aheadFrom, aheadKey, aheadRecord } from '../state/ahead-record.ts';
import type { ImageOps } from '../store/image.ts';

export type Store = Level<Uint8Array, Uint8Array>;
export type Moment = ReturnType<Store['snapshot']>;
type Batch = ReturnType<Store['batch']>;

/** Methods that the types of `level` lack, as they also cover other stores. */
interface Native {
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  getProperty(name: string): string;
}

export function nativeOf(store: Store): Native {
  assert('compactRange' in store && 'getProperty' in store, 'image: the store is classic-level');
  return store as Native;
}

/** Size of one write of those ahead. */
const partBytes = 1024 * 1024;
const keysPerDeletion = 10_000;

/** A view of the store that its last user closes. */
export class SharedMoment {
  readonly #moment: Moment;
  #users = 0;

  constructor(store: Store) {
    this.#moment = store.snapshot();
  }

  use(): Moment {
    this.#users += 1;
    return this.#moment;
  }

  async leave(): Promise<void> {
    this.#users -= 1;
    if (this.#users === 0) await this.#moment.close();
  }
}

/** Writes the operations at once. Returns the bytes with which LevelDB's log then ends. */
export async function writeWhole(store: Store, names: DirectoryHandle, ops: ImageOps): Promise<Uint8Array | undefined> {
  // The array form of the same batch costs four times as much.
  const batch = store.batch();
  let made = 0;
  let last: Uint8Array | undefined;
  for (const { key, value } of ops) {
    if (value === undefined) batch.del(key);
    else batch.put(key, value);
    last = value ?? key;
    if (++made % imageOpsPerStepMax === 0) await turn();
  }
  await commit(batch, names);
  return last && new Uint8Array(last);
}

/** Writes the new records from `newFrom` on in parts, then all other operations at once. Returns the same as `writeWhole`. */
export async function writeAhead(
  store: Store,
  names: DirectoryHandle,
  ops: ImageOps,
  newFrom: Uint8Array,
): Promise<Uint8Array> {
  const mark = aheadRecord(newFrom);
  let part = store.batch().put(mark.key, mark.value);
  const rest = store.batch();
  let [made, bytes] = [0, 0];
  try {
    for (const { key, value } of ops) {
      if (value === undefined) rest.del(key);
      else if (key[0] !== newFrom[0] || Buffer.compare(key, newFrom) < 0) rest.put(key, value);
      else {
        part.put(key, value);
        bytes += key.length + value.length;
        if (bytes >= partBytes) {
          await commit(part, names);
          part = store.batch();
          bytes = 0;
        }
      }
      if (++made % imageOpsPerStepMax === 0) await turn();
    }
    await commit(part, names);
    await commit(rest.del(aheadKey), names);
    return aheadKey;
  } finally {
    await rest.close();
  }
}

/** Removes what an unfinished write left behind. Returns whether there was any. */
export async function dropAhead(store: Store): Promise<boolean> {
  const mark = await store.get(aheadKey);
  if (mark === undefined) return false;
  const from = aheadFrom({ key: aheadKey, value: mark });
  // A damaged mark stays: the image is then judged as a whole, and not used.
  if (from === undefined) return true;
  // Each deletion is synced before the mark goes, which `clear` does not do.
  const range = { gte: from, lt: Uint8Array.of((from[0] as number) + 1), limit: keysPerDeletion };
  for (let keys = await store.keys(range).all(); keys.length > 0; keys = await store.keys(range).all()) {
    const batch = store.batch();
    for (const key of keys) batch.del(key);
    await batch.write({ sync: true });
  }
  await store.batch().del(aheadKey).write({ sync: true });
  return true;
}

async function commit(batch: Batch, names: DirectoryHandle): Promise<void> {
  await batch.write({ sync: true });
  // LevelDB may have started a new log file for this batch. It syncs the file, but not its name. On macOS this also flushes the
  // drive's cache, which LevelDB's own sync does not.
  await names.sync();
}

/** Lets the node take its turns. */
function turn(): Promise<void> {
  return new Promise(setImmediate);
}
