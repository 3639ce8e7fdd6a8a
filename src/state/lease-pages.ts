/**
 * Tracks which pages of leases to write to the image, and how full each is. A page holds the leases of neighbouring slots
 * (`image-records.ts` has the layout): new leases mostly take neighbouring slots, so a busy second touches few pages. The lessor owns the
 * leases themselves. Invariant: D3.
 */
import { assert } from '../base/assert.ts';
import { Viewed } from '../base/viewed.ts';
import type { ImageOp, ImageRecord } from '../store/image.ts';
import { CRC_BYTES } from './image-fields.ts';
import {
  LEASE_BYTES,
  LEASE_PAGE_HEAD_BYTES,
  LEASE_PAGE_KEY_BYTES,
  LEASES_PER_PAGE,
  leasePageKey,
  writeChecksum,
  writeLeasePageHead,
} from './image-records.ts';
import { UnsealedRecord } from './unsealed-record.ts';

/** Size of a page without leases. */
const EMPTY_PAGE_BYTES = LEASE_PAGE_HEAD_BYTES + CRC_BYTES;

/** Writes the lease in a slot, or returns false if there is none. */
type WriteLease = (slot: number, bytes: Buffer, at: number) => boolean;

export class LeasePages {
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

  /** A lease was granted in `slot`. */
  granted(slot: number): void {
    this.#touch(slot, 1);
  }

  /** The lease in `slot` ended. */
  ended(slot: number): void {
    this.#touch(slot, -1);
  }

  /** The lease in `slot` changed. */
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

  /** Copies all pages that hold leases, in key order. Checksums are computed when the records are read. */
  copyAll(write: WriteLease): ImageRecord[] {
    const pages = [...this.#counts.keys()].filter((page) => this.#counts[page] !== 0);
    const buffer = new Viewed(Buffer.allocUnsafeSlow(pages.reduce((sum, page) => sum + this.#bytesOf(page), 0)));
    let end = 0;
    return pages.map((page) => {
      const start = end;
      end = this.#writePage(page, write, buffer.bytes, start);
      return new UnsealedRecord(buffer, start, LEASE_PAGE_KEY_BYTES, end);
    });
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
