/**
 * A deterministic in-memory backend with fault injection, for the simulator and tests. Completed batches count as being on disk.
 * Invariants (docs/internals/invariants.md): S1 (a batch is on disk when `done` is called), S2 (the reader must detect faults), D3 (a batch
 * is atomic).
 */
import { assert } from '../../base/assert.ts';
import { type ByteString, byteString, compareByteStrings, toBytes } from '../../base/bytes.ts';
import type { Prng } from '../../base/prng.ts';
import type { Backend, BackendBatch, BackendOps, BackendRecord } from './backend.ts';
import type { WriteCallback } from './wal.ts';

/** A copy of all records on disk at one time. Values are never changed in place, so sharing them is safe. */
export type MemoryBackendCopy = ReadonlyMap<ByteString, Uint8Array>;

interface PendingWrite {
  readonly batch: BackendBatch;
  readonly done: WriteCallback;
}

/** A backend in memory. The test decides when a write ends, with `completeWrite`, `failWrite` or `crash`. */
export class MemoryBackend implements Backend {
  #records: Map<ByteString, Uint8Array>;
  #pending: PendingWrite | undefined;
  #failure: Error | undefined;

  constructor(copy: MemoryBackendCopy = new Map()) {
    this.#records = new Map(copy);
  }

  /** True while a write waits for `completeWrite`. */
  get writing(): boolean {
    return this.#pending !== undefined;
  }

  get recordCount(): number {
    return this.#records.size;
  }

  write(batch: BackendBatch, done: WriteCallback): void {
    assert(this.#pending === undefined, 'backend: at most one write outstanding');
    // Copied, as the caller may reuse its arrays. (`slice` of a Buffer would copy nothing.)
    const ops = Array.from(batch.ops, ({ key, value }) => ({
      key: new Uint8Array(key),
      value: value === undefined ? undefined : new Uint8Array(value),
    }));
    this.#pending = { batch: { ops, appliedIndex: batch.appliedIndex }, done };
  }

  /** Ends the current write: its records are on disk, or, after an earlier failure, it fails too. */
  completeWrite(): void {
    const pending = this.#takePending();
    if (this.#failure === undefined) this.#apply(pending.batch.ops);
    pending.done(this.#failure);
  }

  /** Fails the current write and all later ones (S4). `isPersisted` determines whether its records are on disk after a restart. */
  failWrite(error: Error, isPersisted: boolean): void {
    const pending = this.#takePending();
    if (this.#failure === undefined && isPersisted) this.#apply(pending.batch.ops);
    this.#failure ??= error;
    pending.done(this.#failure);
  }

  /** Simulates a power failure. The pending batch is randomly kept or lost as a whole, and its `done` is never called. */
  crash(prng: Prng): void {
    const pending = this.#pending;
    this.#pending = undefined;
    if (pending !== undefined && this.#failure === undefined && prng.chance(0.5)) this.#apply(pending.batch.ops);
    this.#failure = undefined;
  }

  /** All records, in key order, as they are on disk now. */
  scan(): BackendRecord[] {
    const keys = [...this.#records.keys()].sort(compareByteStrings);
    return keys.map((key) => ({ key: toBytes(key), value: this.#valueAt(key) }));
  }

  /** A copy that later writes do not change, to read a snapshot from. */
  snapshot(): MemoryBackend {
    return new MemoryBackend(this.#records);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#records.get(byteString(key));
  }

  /** Copies the records on disk. Pass the copy to `restore` to simulate a stale directory. */
  copy(): MemoryBackendCopy {
    return new Map(this.#records);
  }

  /** Fault: the directory is replaced by a copy. */
  restore(copy: MemoryBackendCopy): void {
    this.#records = new Map(copy);
  }

  /** Fault: all records are lost. */
  wipe(): void {
    this.#records = new Map();
  }

  /** Fault: one record vanishes, as after a flipped bit in LevelDB's own log. Returns its key, or undefined if there was none. */
  dropRecord(prng: Prng): Uint8Array | undefined {
    const key = this.#pickKey(prng);
    if (key === undefined) return undefined;
    this.#records.delete(key);
    return toBytes(key);
  }

  /** Fault: one bit of a stored record flips, in its key or its value. Returns the original key, or undefined if there was no record. */
  flipBit(prng: Prng): Uint8Array | undefined {
    const key = this.#pickKey(prng);
    if (key === undefined) return undefined;
    const keyBytes = toBytes(key);
    const value = new Uint8Array(this.#valueAt(key));
    const position = prng.below(keyBytes.length + value.length);
    const mask = 1 << prng.below(8);
    const inKey = position < keyBytes.length;
    const target = inKey ? keyBytes : value;
    const offset = inKey ? position : position - keyBytes.length;
    target[offset] = (target[offset] ?? 0) ^ mask;
    this.#records.delete(key);
    this.#records.set(byteString(keyBytes), value);
    return toBytes(key);
  }

  #takePending(): PendingWrite {
    const pending = this.#pending;
    assert(pending !== undefined, 'backend: no write in flight');
    this.#pending = undefined;
    return pending;
  }

  #apply(ops: BackendOps): void {
    for (const op of ops) {
      const key = byteString(op.key);
      if (op.value === undefined) this.#records.delete(key);
      else this.#records.set(key, op.value);
    }
  }

  #valueAt(key: ByteString): Uint8Array {
    const value = this.#records.get(key);
    assert(value !== undefined, 'backend: a key taken from the map is in the map');
    return value;
  }

  #pickKey(prng: Prng): ByteString | undefined {
    if (this.#records.size === 0) return undefined;
    return prng.pick([...this.#records.keys()].sort(compareByteStrings));
  }
}
