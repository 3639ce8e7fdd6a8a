/**
 * Tracks which pages of leases must be written to the backend. A page is one record that holds the leases of adjacent
 * slots. New leases mostly take adjacent slots, so many grants dirty few pages.
 * Invariants: D3 (replay is idempotent).
 */
import { assert } from '../../base/assert.ts';
import { Uint8Column } from '../../base/collections/columns.ts';
import type { BackendOp, BackendRecord } from '../store/backend.ts';
import { CRC_BYTES } from '../store/records/fields.ts';
import {
  LEASES_PER_PAGE,
  leaseLayout,
  leasePageHeader,
  leasePageKey,
  sealRecord,
  writeChecksum,
  writeLeasePageHeader,
} from '../store/records/records.ts';

const EMPTY_PAGE_BYTES = leasePageHeader.size + CRC_BYTES;

/** Writes the lease in a slot, or returns false if there is none. */
type WriteLease = (slot: number, bytes: Buffer, offset: number) => boolean;

/** The pages at one point in time. */
export interface PagesSnapshot {
  /** In key order; undefined for a page without leases. */
  records(): Iterable<BackendRecord | undefined>;
  close(): void;
}

export class LeasePages {
  /** For each open snapshot, a function that saves a page before it changes. */
  readonly #savers = new Set<(page: number) => void>();
  /** Number of leases in each page. */
  readonly #counts = new Uint8Column();
  /** An exclusive upper bound of the pages that hold leases. */
  #pageCount = 0;
  /** 1 for each page in `#dirty`, which lists those changed since the last `drain`. */
  readonly #isDirty = new Uint8Column();
  #dirty: number[] = [];
  #pendingBytes = 0;

  /** An upper bound on the bytes that the next `drain` returns. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Call before a lease is granted, updated or revoked. `added` is the change in the number of leases. */
  beforeChange(slot: number, added: -1 | 0 | 1): void {
    const page = pageOf(slot);
    for (const save of this.#savers) save(page);
    this.#addToCount(page, added);
    if (this.#isDirty.get(page) === 1) {
      this.#pendingBytes += added * leaseLayout.size;
      return;
    }
    this.#isDirty.set(page, 1);
    this.#dirty.push(page);
    this.#pendingBytes += this.#pageBytes(page);
  }

  /** Counts a lease that was loaded from the backend. */
  countRestored(slot: number): void {
    this.#addToCount(pageOf(slot), 1);
  }

  /** Returns one operation for each changed page and clears the changes. */
  drain(write: WriteLease): readonly BackendOp[] {
    const ops: BackendOp[] = [];
    const bytes = Buffer.allocUnsafeSlow(this.#pendingBytes);
    let start = 0;
    for (const page of this.#dirty) {
      this.#isDirty.set(page, 0);
      if (this.#counts.get(page) === 0) {
        ops.push({ key: leasePageKey(page), value: undefined });
        continue;
      }
      const end = this.#writePage(page, write, bytes, start);
      writeChecksum(bytes, start, end);
      const keyEnd = start + leasePageHeader.keyEnd;
      ops.push({ key: bytes.subarray(start, keyEnd), value: bytes.subarray(keyEnd, end) });
      start = end;
    }
    this.#dirty = [];
    this.#pendingBytes = 0;
    return ops;
  }

  /** Opens a copy-on-write snapshot of the pages. */
  snapshot(write: WriteLease): PagesSnapshot {
    const pageCount = this.#pageCount;
    const saved = new Map<number, BackendRecord | undefined>();
    const read = (page: number): BackendRecord | undefined =>
      saved.has(page) ? saved.get(page) : this.#encodeRecord(page, write);
    const save = (page: number): void => void saved.set(page, read(page));
    this.#savers.add(save);
    return {
      *records() {
        for (let page = 0; page < pageCount; page++) yield read(page);
      },
      close: () => this.#savers.delete(save),
    };
  }

  #encodeRecord(page: number, write: WriteLease): BackendRecord | undefined {
    if (this.#counts.get(page) === 0) return undefined;
    const bytes = Buffer.allocUnsafe(this.#pageBytes(page));
    this.#writePage(page, write, bytes, 0);
    return sealRecord({ bytes, keyLength: leasePageHeader.keyEnd });
  }

  /** Writes a page except for its checksum, and returns its end. */
  #writePage(page: number, write: WriteLease, bytes: Buffer, start: number): number {
    let slots = 0;
    let offset = start + leasePageHeader.size;
    for (let i = 0; i < LEASES_PER_PAGE; i++) {
      if (!write(page * LEASES_PER_PAGE + i, bytes, offset)) continue;
      slots |= 1 << i;
      offset += leaseLayout.size;
    }
    const end = offset + CRC_BYTES;
    assert(end === start + this.#pageBytes(page), 'D3: a page must hold as many leases as were counted');
    writeLeasePageHeader(bytes, start, page, slots);
    return end;
  }

  #addToCount(page: number, added: number): void {
    this.#counts.set(page, this.#counts.get(page) + added);
    this.#pageCount = Math.max(this.#pageCount, page + 1);
  }

  #pageBytes(page: number): number {
    return EMPTY_PAGE_BYTES + this.#counts.get(page) * leaseLayout.size;
  }
}

function pageOf(slot: number): number {
  return Math.floor(slot / LEASES_PER_PAGE);
}
