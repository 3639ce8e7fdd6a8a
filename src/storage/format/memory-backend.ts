/**
 * A deterministic in-memory backend with fault injection, for the simulator and tests. Completed batches count as being
 * on disk.
 * Invariants: S1 (a batch is on disk when `done` is called), S2 (corrupt data is never used), D3 (a batch is atomic).
 */
import { assert } from '../../base/assert.ts';
import { type ByteString, byteString, compareByteStrings, toBytes } from '../../base/bytes.ts';
import type { Prng } from '../../base/prng.ts';
import type { WriteCallback } from '../../core/raft/wal.ts';
import type { Backend, BackendBatch, BackendOps, BackendRecord } from '../../core/store/backend.ts';

/** A copy of all records on disk at one time. Values are never changed in place, so sharing them is safe. */
export type MemoryBackendCopy = ReadonlyMap<ByteString, Uint8Array>;

interface PendingWrite {
  readonly ops: BackendOps;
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

  get recordCount(): number {
    return this.#records.size;
  }

  write(batch: BackendBatch, done: WriteCallback): void {
    assert(this.#pending === undefined, 'backend: writes must not overlap');
    // Copied, as the caller may reuse its arrays. (`slice` of a Buffer would copy nothing.)
    const ops = Array.from(batch.ops, ({ key, value }) => ({
      key: new Uint8Array(key),
      value: value === undefined ? undefined : new Uint8Array(value),
    }));
    this.#pending = { ops, done };
  }

  /** Ends the current write: its records are on disk, or, after an earlier failure, it fails too. */
  completeWrite(): void {
    const pending = this.#takePending();
    if (this.#failure === undefined) this.#apply(pending.ops);
    pending.done(this.#failure);
  }

  /** Fails the current write and all later ones (S4). `isPersisted` says whether its records survive a restart. */
  failWrite(error: Error, isPersisted: boolean): void {
    const pending = this.#takePending();
    if (this.#failure === undefined && isPersisted) this.#apply(pending.ops);
    this.#failure ??= error;
    pending.done(this.#failure);
  }

  /** Simulates power loss. The pending batch is randomly kept or lost as a whole, and its `done` is never called. */
  crash(prng: Prng): void {
    const pending = this.#pending;
    this.#pending = undefined;
    if (pending !== undefined && this.#failure === undefined && prng.chance(0.5)) this.#apply(pending.ops);
    this.#failure = undefined;
  }

  /** All records, in key order, as they are on disk now. */
  scan(): BackendRecord[] {
    const sorted = [...this.#records].sort(([a], [b]) => compareByteStrings(a, b));
    return sorted.map(([key, value]) => ({ key: toBytes(key), value }));
  }

  /** Copies the records on disk. Pass the copy to `restore` to simulate a stale directory. */
  copy(): MemoryBackendCopy {
    return new Map(this.#records);
  }

  /** Replaces all records, as if an operator had put back a copy of the directory. */
  restore(copy: MemoryBackendCopy): void {
    this.#records = new Map(copy);
  }

  #takePending(): PendingWrite {
    const pending = this.#pending;
    assert(pending !== undefined, 'backend: a write must be in flight');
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
}
