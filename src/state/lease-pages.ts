/**
 * Tracks which pages of leases to write to the image, and how full each is. A page holds the leases of neighbouring slots
 * (`image-records.ts` has the layout): new leases mostly take neighbouring slots, so a busy second touches few pages. The lessor owns the
 * leases themselves. Invariant: D3.
 */
import { assert } from '../base/assert.ts';
import type { ImageOp, ImageRecord } from '../store/image.ts';
import { CRC_BYTES } from './image-fields.ts';
import {
  LEASE_BYTES,
  LEASE_PAGE_HEAD_BYTES,
  LEASE_PAGE_KEY_BYTES,
  LEASES_PER_PAGE,
  leasePageKey,
  sealed,
  writeChecksum,
  writeLeasePageHead,
} from './image-records.ts';

/** Size of a page without leases. */
const EMPTY_PAGE_BYTES = LEASE_PAGE_HEAD_BYTES + CRC_BYTES;

/** Writes the lease in a slot, or returns false if there is none. */
type WriteLease = (slot: number, bytes: Buffer, at: number) => boolean;

/** The pages at one point in time. */
export interface PagesSnapshot {
  /** In key order; undefined for a page without leases. */
  records(): Iterable<ImageRecord | undefined>;
  close(): void;
}

export class LeasePages {
  /** For each open snapshot, a function that saves a page before it changes. */
  readonly #savers = new Set<(page: number) => void>();
  /** Number of leases in each page. */
  #counts = new Uint8Array(64);
  /** 1 for pages in `#dirty`: changed since the last image batch. */
  #isDirty = new Uint8Array(64);
  #dirty: number[] = [];
  #pendingBytes = 0;

  /** Size of the next `drain`. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** A lease is about to be granted in `slot`. */
  granted(slot: number): void {
    this.#touch(slot, 1);
  }

  /** The lease in `slot` is about to end. */
  ended(slot: number): void {
    this.#touch(slot, -1);
  }

  /** The lease in `slot` is about to change. */
  changed(slot: number): void {
    this.#touch(slot, 0);
  }

  /** The image has a lease in `slot`. */
  restored(slot: number): void {
    this.#count(pageOf(slot), 1);
  }

  /** Returns one operation for each changed page and clears the changes. */
  drain(write: WriteLease): readonly ImageOp[] {
    const ops: ImageOp[] = [];
    // One buffer for all pages.
    const bytes = Buffer.allocUnsafeSlow(this.#pendingBytes);
    let start = 0;
    for (const page of this.#dirty) {
      this.#isDirty[page] = 0;
      if (this.#counts[page] === 0) {
        ops.push({ key: leasePageKey(page), value: undefined });
        continue;
      }
      const end = this.#writePage(page, write, bytes, start);
      writeChecksum(bytes, start, end);
      const keyEnd = start + LEASE_PAGE_KEY_BYTES;
      ops.push({ key: bytes.subarray(start, keyEnd), value: bytes.subarray(keyEnd, end) });
      start = end;
    }
    this.#dirty = [];
    this.#pendingBytes = 0;
    return ops;
  }

  /** Copies only the pages that change while it is open. */
  snapshot(write: WriteLease): PagesSnapshot {
    const pageCount = this.#counts.length;
    const saved = new Map<number, ImageRecord | undefined>();
    const read = (page: number): ImageRecord | undefined =>
      saved.has(page) ? saved.get(page) : this.#recordOf(page, write);
    const save = (page: number): void => void saved.set(page, read(page));
    this.#savers.add(save);
    return {
      *records() {
        for (let page = 0; page < pageCount; page++) yield read(page);
      },
      close: () => this.#savers.delete(save),
    };
  }

  #recordOf(page: number, write: WriteLease): ImageRecord | undefined {
    if ((this.#counts[page] ?? 0) === 0) return undefined;
    const bytes = Buffer.allocUnsafe(this.#bytesOf(page));
    this.#writePage(page, write, bytes, 0);
    return sealed({ bytes, keyLength: LEASE_PAGE_KEY_BYTES });
  }

  /** Writes a page except for its checksum, and returns its end. */
  #writePage(page: number, write: WriteLease, bytes: Buffer, start: number): number {
    let slots = 0;
    let at = start + LEASE_PAGE_HEAD_BYTES;
    for (let i = 0; i < LEASES_PER_PAGE; i++) {
      if (!write(page * LEASES_PER_PAGE + i, bytes, at)) continue;
      slots |= 1 << i;
      at += LEASE_BYTES;
    }
    const end = at + CRC_BYTES;
    assert(end === start + this.#bytesOf(page), 'D3: a page holds as many leases as were counted');
    writeLeasePageHead(bytes, start, page, slots);
    return end;
  }

  #touch(slot: number, added: -1 | 0 | 1): void {
    const page = pageOf(slot);
    for (const save of this.#savers) save(page);
    this.#count(page, added);
    if (this.#isDirty[page] === 1) {
      this.#pendingBytes += added * LEASE_BYTES;
      return;
    }
    this.#isDirty[page] = 1;
    this.#dirty.push(page);
    this.#pendingBytes += this.#bytesOf(page);
  }

  #count(page: number, added: number): void {
    if (page >= this.#counts.length) {
      const length = Math.max(page + 1, this.#counts.length * 2);
      this.#counts = grown(this.#counts, length);
      this.#isDirty = grown(this.#isDirty, length);
    }
    this.#counts[page] = (this.#counts[page] as number) + added;
  }

  #bytesOf(page: number): number {
    return EMPTY_PAGE_BYTES + (this.#counts[page] as number) * LEASE_BYTES;
  }
}

function pageOf(slot: number): number {
  return Math.floor(slot / LEASES_PER_PAGE);
}

function grown(column: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  const wider = new Uint8Array(length);
  wider.set(column);
  return wider;
}
