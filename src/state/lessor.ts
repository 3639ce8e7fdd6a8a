/**
 * The replicated state of leases: stamps, recorded remaining times and attached keys. Deadlines are not stored here: time is the primary's.
 * Uses columns by slot: a million leases take some 32 MB, with keys and recorded times 20 more, and no garbage collection. Invariants: L5
 * (keys of a lease), L6 (bounds of remaining), L8 (stamps), L9, L10.
 * Source: etcd server/lease/lessor.go for the semantics of grant, attach and detach.
 */
import { assert } from '../base/assert.ts';
import { bytesOf } from '../base/bytes.ts';
import { Float64Column } from '../base/columns.ts';
import { IdTable, NO_SLOT } from '../base/id-table.ts';
import type { Sequence } from '../base/pages.ts';
import { finish, type Steps } from '../base/steps.ts';
import type { ImageOp } from '../store/image.ts';
import type { LeaseId } from './command.ts';
import { RecordSum } from './digest.ts';
import { leaseQuotaBytes } from './growth.ts';
import { readUint64 } from './image-fields.ts';
import {
  grantedMsIn,
  LEASE_BYTES,
  LEASE_PAGE_HEAD_BYTES,
  LEASES_PER_PAGE,
  type LeasePage,
  WITH_KEYS,
  writeLease,
} from './image-records.ts';
import { KeyTable } from './key-table.ts';
import type { KeySlot, KeyVersion } from './key-version.ts';
import { LeaseKeys } from './lease-keys.ts';
import { LeasePages, type PagesSnapshot } from './lease-pages.ts';

export class Lessor {
  readonly #ids: IdTable;
  /** 0 in free slots. */
  readonly #stamps = new Float64Column();
  readonly #grantedMs = new Float64Column();
  readonly #remainingMs = new Float64Column();
  readonly keys: KeyTable;
  readonly #attached: LeaseKeys;
  /** Grows when a lease, or its list of keys, comes or goes. */
  changes = 0;
  #stampsGiven = 0;
  /** Leases that end with their last key, and have lost it. */
  readonly #emptied: LeaseId[] = [];
  readonly #pages = new LeasePages();
  readonly #sum = new RecordSum();
  /** Room for one encoded lease, for the sum. */
  readonly #room = Buffer.alloc(LEASE_BYTES);

  /** `seed` as for `IdTable`: it may differ between members. Clients choose ids, so they must not know it. */
  constructor(seed?: number, keys = new KeyTable()) {
    this.#ids = new IdTable(seed);
    this.keys = keys;
    this.#attached = new LeaseKeys(keys);
  }

  // ── the view of other parts ──────────────────────────────────────────────────────────────────────────────────────────

  /** Number of leases. */
  get count(): number {
    return this.#ids.size;
  }

  /** Keys attached to any lease. */
  get attachedKeyCount(): number {
    return this.#attached.count;
  }

  /** Every slot is below this. A slot is reused after its lease ended; the stamp distinguishes lives. */
  get slotCount(): number {
    return this.#ids.slotCount;
  }

  /** The newest stamp issued; replicated. */
  get stampsGiven(): number {
    return this.#stampsGiven;
  }

  /** The slot of a live lease, or -1. */
  slotOf(id: LeaseId): number {
    return this.#ids.find(id);
  }

  isLive(slot: number): boolean {
    return this.stampAt(slot) !== 0;
  }

  /** Id of the live lease in `slot`. */
  idAt(slot: number): LeaseId {
    return this.#ids.idAt(slot);
  }

  /** The first 52 bits of that id, without its sign: to compare many quickly. */
  idStartAt(slot: number): number {
    return (this.#ids.hiAt(slot) >>> 0) * 2 ** 20 + (this.#ids.loAt(slot) >>> 12);
  }

  /** 0 for a free slot. */
  stampAt(slot: number): number {
    return this.#stamps.get(slot);
  }

  grantedMsAt(slot: number): number {
    return grantedMsIn(this.#grantedMs.get(slot));
  }

  /** Whether the lease ends with its last key. */
  endsWithKeysAt(slot: number): boolean {
    return this.#grantedMs.get(slot) >= WITH_KEYS;
  }

  /** The remaining time recorded by a checkpoint; 0 without one: the lease has its full granted time. */
  remainingMsAt(slot: number): number {
    return this.#remainingMs.get(slot);
  }

  keyCountAt(slot: number): number {
    return this.#attached.countAt(slot);
  }

  /** Keys attached to a lease, in byte order; empty for an unknown lease. */
  keysOf(id: LeaseId): Uint8Array[] {
    const slot = this.slotOf(id);
    return slot === NO_SLOT ? [] : Array.from(this.keysAt(slot), ({ key }) => bytesOf(key));
  }

  /** The newest versions of some keys of a lease, the newest key first: a lease may have a million. */
  newestKeysOf(id: LeaseId, countMax: number): KeyVersion[] {
    const slot = this.slotOf(id);
    return slot === NO_SLOT ? [] : this.#attached.newestAt(slot, countMax);
  }

  // ── effects of commands ──────────────────────────────────────────────────────────────────────────────────────────────

  /** Creates a lease with a new stamp. The id must be unused. `withKeys`: it ends with its last key. Returns its slot. */
  grant(id: LeaseId, ttlMs: number, withKeys = false): number {
    const grantedMs = withKeys ? ttlMs + WITH_KEYS : ttlMs;
    this.#stampsGiven += 1;
    this.changes++;
    const slot = this.#ids.add(id);
    this.#pages.granted(slot);
    this.#fill(slot, this.#stampsGiven, grantedMs, 0);
    this.#record(slot);
    return slot;
  }

  /** Removes a lease, whose keys are deleted already (L5). */
  end(slot: number): void {
    assert(this.isLive(slot), 'L2: only a live lease ends');
    assert(this.keyCountAt(slot) === 0, 'L5: a lease ends with its keys');
    this.#pages.ended(slot);
    this.#unrecord(slot);
    this.changes++;
    this.#stamps.set(slot, 0);
    if (this.remainingMsAt(slot) !== 0) this.#remainingMs.set(slot, 0);
    this.#ids.remove(slot);
  }

  /** Records the remaining time of a lease, within 1 … granted (L6). */
  checkpoint(slot: number, remainingMs: number): void {
    assert(remainingMs >= 1 && remainingMs <= this.grantedMsAt(slot), 'L6: 1 <= remaining <= granted');
    this.#rerecord(slot, this.stampAt(slot), remainingMs);
  }

  /** Removes the recorded time and begins a new life under a new stamp (L8). */
  clear(slot: number): void {
    assert(this.remainingMsAt(slot) > 0, 'L6: only a recorded remaining time is cleared');
    this.#stampsGiven += 1;
    this.#rerecord(slot, this.#stampsGiven, 0);
  }

  /** Attaches a key to the lease in `slot` and detaches it from any other; `NO_SLOT` only detaches (L9). */
  move(key: KeySlot, slot: number): void {
    const before = this.#attached.leaseOf(key);
    if (before === slot) return;
    this.changes++;
    if (before !== NO_SLOT) {
      this.#attached.detach(key);
      if (this.endsWithKeysAt(before) && this.keyCountAt(before) === 0) this.#emptied.push(this.idAt(before));
    }
    if (slot === NO_SLOT) return;
    assert(this.isLive(slot), 'L9: a key is attached to a live lease');
    this.#attached.attach(key, slot);
  }

  /** Leases that end with their keys, and may have none since the last call. */
  takeEmptied(): readonly LeaseId[] {
    return this.#emptied.length === 0 ? this.#emptied : this.#emptied.splice(0);
  }

  /** The newest versions of the keys attached to a live lease, in byte order: the order of a revoke's deletes (L5). */
  keysAt(slot: number): Sequence<KeyVersion> {
    return this.keyCountAt(slot) > 1 ? finish(this.readingKeysAt(slot)) : this.#attached.newestAt(slot, 1);
  }

  /** The same in steps. No key may be attached or detached meanwhile. */
  readingKeysAt(slot: number): Steps<Sequence<KeyVersion>> {
    return this.#attached.reading(slot);
  }

  // ── image and digest ─────────────────────────────────────────────────────────────────────────────────────────────────

  /** Quota bytes of all leases. */
  get sizeBytes(): number {
    return this.count * leaseQuotaBytes;
  }

  /** Sum over the records of all live leases. */
  get sum(): RecordSum {
    return this.#sum;
  }

  get pendingImageBytes(): number {
    return this.#pages.pendingBytes;
  }

  /** Image operations for changes since the last call: one per page of leases. */
  drainImageOps(): readonly ImageOp[] {
    return this.#pages.drain(this.#writeLiveAt);
  }

  /** The image records of all current leases. Close it. */
  snapshot(): PagesSnapshot {
    return this.#pages.snapshot(this.#writeLiveAt);
  }

  /** Restores a page of an image, in ascending order. Returns false if a lease is out of bounds or exists. `restored` sets the sum. */
  restore({ firstSlot, slots, bytes }: LeasePage): boolean {
    let at = LEASE_PAGE_HEAD_BYTES;
    for (let i = 0; i < LEASES_PER_PAGE; i++) {
      if ((slots & (1 << i)) === 0) continue;
      if (!this.#restoreAt(firstSlot + i, bytes, at)) return false;
      at += LEASE_BYTES;
    }
    return true;
  }

  /** Completes the restore. Returns false if a lease has a stamp that was never issued. */
  restored(stampsGiven: number, sum: RecordSum): boolean {
    if (stampsGiven < this.#stampsGiven) return false;
    this.#stampsGiven = stampsGiven;
    this.#sum.addSum(sum);
    return true;
  }

  // ── inside ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  #restoreAt(slot: number, bytes: Buffer, at: number): boolean {
    const [hi, lo] = [bytes.readInt32BE(at), bytes.readInt32BE(at + 4)];
    const stamp = readUint64(bytes, at + 8);
    const grantedMs = readUint64(bytes, at + 16);
    const remainingMs = readUint64(bytes, at + 24);
    if ((hi | lo) === 0 || stamp < 1 || grantedMs < 1 || remainingMs > grantedMsIn(grantedMs)) return false;
    if (!this.#ids.restoreHalves(slot, hi, lo)) return false;
    this.#fill(slot, stamp, grantedMs, remainingMs);
    this.#pages.restored(slot);
    this.#stampsGiven = Math.max(this.#stampsGiven, stamp);
    return true;
  }

  #fill(slot: number, stamp: number, grantedMs: number, remainingMs: number): void {
    this.#stamps.set(slot, stamp);
    this.#grantedMs.set(slot, grantedMs);
    if (remainingMs !== 0) this.#remainingMs.set(slot, remainingMs);
  }

  #record(slot: number): void {
    this.#write(slot, this.#room, 0);
    this.#sum.add(this.#room, 0, LEASE_BYTES);
  }

  #unrecord(slot: number): void {
    this.#write(slot, this.#room, 0);
    this.#sum.subtract(this.#room, 0, LEASE_BYTES);
  }

  #rerecord(slot: number, stamp: number, remainingMs: number): void {
    this.#pages.changed(slot);
    this.#unrecord(slot);
    this.#stamps.set(slot, stamp);
    this.#remainingMs.set(slot, remainingMs);
    this.#record(slot);
  }

  #write(slot: number, bytes: Buffer, at: number): void {
    const [hi, lo] = [this.#ids.hiAt(slot), this.#ids.loAt(slot)];
    writeLease(bytes, at, hi, lo, this.stampAt(slot), this.#grantedMs.get(slot), this.remainingMsAt(slot));
  }

  /** For `LeasePages`. */
  readonly #writeLiveAt = (slot: number, bytes: Buffer, at: number): boolean => {
    if (slot >= this.slotCount || !this.isLive(slot)) return false;
    this.#write(slot, bytes, at);
    return true;
  };
}
