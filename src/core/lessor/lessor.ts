/**
 * The lessor manages leases, like etcd's server/lease package. It has two parts.
 *
 * `Lessor`, in this file, is the replicated lease table: ids, TTLs, checkpoints and attached keys. It has no clock and
 * changes only when a committed command is applied (`apply.ts`), so it is the same on every member.
 *
 * `Primary`, in `primary/`, renews and expires leases while this member is the leader. It keeps the deadlines in
 * memory, so a renewal normally needs no log entry. It never changes the table itself, but proposes commands: `expire`
 * revokes leases that are due, `checkpoint` stores a remaining TTL for the next leader, and `clear` removes that
 * checkpoint when the lease is renewed.
 *
 * Where to find etcd's operations:
 *
 * - Grant: `applyGrant`, `Lessor.grant`.
 * - Revoke: `applyRevoke` deletes the keys, then calls `Lessor.revoke`.
 * - Attach, Detach: `Lessor.attach`, `Lessor.detach`.
 * - Renew: `Primary.renew`. The response waits until a quorum has confirmed the leader.
 * - Checkpoint: `CheckpointScheduler` proposes it, and `Lessor.checkpoint` stores it.
 * - Promote, Demote: `Primary.promote`, `Primary.demote`.
 * - The expiry loop: a timer wakes the Raft loop at the next deadline, `Primary.decide` calls
 *   `Expiry.findExpiredLeases`, and `applyExpire` later revokes them.
 *
 * A *slot* is the row of a lease in typed-array columns, and is reused after a revoke. A million leases take about 32
 * MB, plus 20 MB with keys and checkpoints, and add no garbage collection work.
 *
 * A *stamp* is a lease's version number, which changes when the id is granted or its checkpoint is cleared. The
 * primary's commands carry the stamp, so a stale command cannot affect a later version.
 *
 * See docs/internals/lessor.md.
 * Invariants: L5 (revokes delete keys atomically), L6 (checkpoints never add lease time), L8 (outdated lease commands
 * are ignored), L9 (the last put determines the lease), L10 (unique lease IDs).
 */
import { assert } from '../../base/assert.ts';
import { toBytes } from '../../base/bytes.ts';
import { Float64Column } from '../../base/collections/columns.ts';
import { IdTable, NO_SLOT } from '../../base/collections/id-table.ts';
import type { Sequence } from '../../base/collections/paged-list.ts';
import { runToCompletion, type Steps } from '../../base/steps.ts';
import { teamNumberMin, teamsMax } from '../../proto/team.ts';
import type { BackendOp } from '../store/backend.ts';
import type { LeaseId } from '../store/commands/command.ts';
import type { LeaseAttachments } from '../store/leases.ts';
import type { KeyTable } from '../store/mvcc/memory/key-table.ts';
import type { KeySlot, KeyVersion } from '../store/mvcc/memory/key-version.ts';
import { leaseQuotaBytes } from '../store/quota.ts';
import { readUint64 } from '../store/records/fields.ts';
import { RecordSum } from '../store/records/record-sum.ts';
import {
  decodeGrantedMs,
  KEY_BOUND_FLAG,
  LEASES_PER_PAGE,
  type LeasePage,
  leaseLayout,
  leasePageHeader,
  writeLease,
} from '../store/records/records.ts';
import { AttachedKeys } from './attached-keys.ts';
import { LeasePages, type PagesSnapshot } from './pages.ts';

export class Lessor implements LeaseAttachments {
  readonly #ids: IdTable;
  /** 0 in free slots. */
  readonly #stamps = new Float64Column();
  /** The granted TTL, plus `KEY_BOUND_FLAG` for a key-bound lease. */
  readonly #grantedMs = new Float64Column();
  /** The remaining TTL at the last checkpoint, or 0 without one. */
  readonly #remainingMs = new Float64Column();
  readonly #attached: AttachedKeys;
  /** The number of leases of each team, by the team's number (`proto/team.ts`) minus `teamNumberMin`. */
  readonly #teamCounts = new Int32Array(teamsMax);
  /**
   * Incremented whenever a lease is granted or revoked, or a key is attached or detached. Work that reads the table in
   * steps, as in `list.ts`, compares it to notice a change between them.
   */
  changeCount = 0;
  #lastStamp = 0;
  /** Key-bound leases that have lost their last key since `takeEmptied`. */
  readonly #emptied: LeaseId[] = [];
  readonly #pages = new LeasePages();
  /** The running checksum of all live leases. It is part of the state digest. */
  readonly sum = new RecordSum();
  /** A buffer for encoding one lease for the checksum. */
  readonly #scratch = Buffer.alloc(leaseLayout.size);

  /**
   * `keys` holds the keys that can be attached. `seed` randomizes the id hash table and may differ between members. It
   * must be secret from clients, which could otherwise choose colliding ids.
   */
  constructor(keys: KeyTable, seed?: number) {
    this.#ids = new IdTable(seed);
    this.#attached = new AttachedKeys(keys);
  }

  // ── queries ──

  get count(): number {
    return this.#ids.size;
  }

  /** The number of leases of the team with this number (`proto/team.ts`). */
  countOfTeam(number: number | undefined): number {
    return number === undefined ? 0 : (this.#teamCounts[number - teamNumberMin] ?? 0);
  }

  get attachedKeyCount(): number {
    return this.#attached.count;
  }

  /** An exclusive upper bound of all slots. */
  get slotCount(): number {
    return this.#ids.slotCount;
  }

  /** The newest stamp issued; replicated. */
  get lastStamp(): number {
    return this.#lastStamp;
  }

  /** The slot of a live lease, or `NO_SLOT`. */
  slotOf(id: LeaseId): number {
    return this.#ids.find(id);
  }

  isLive(slot: number): boolean {
    return this.stampAt(slot) !== 0;
  }

  idAt(slot: number): LeaseId {
    return this.#ids.idAt(slot);
  }

  /** The top 52 bits of the unsigned id, for comparing ids without allocating bigints. */
  idPrefixAt(slot: number): number {
    return (this.#ids.hiAt(slot) >>> 0) * 2 ** 20 + (this.#ids.loAt(slot) >>> 12);
  }

  /** 0 for a free slot. */
  stampAt(slot: number): number {
    return this.#stamps.get(slot);
  }

  grantedMsAt(slot: number): number {
    return decodeGrantedMs(this.#grantedMs.get(slot));
  }

  /** Whether the lease is revoked automatically when it loses its last key (L18). */
  isKeyBoundAt(slot: number): boolean {
    return this.#grantedMs.get(slot) >= KEY_BOUND_FLAG;
  }

  /** The checkpointed remaining TTL, or 0 if there is no checkpoint. */
  remainingMsAt(slot: number): number {
    return this.#remainingMs.get(slot);
  }

  keyCountAt(slot: number): number {
    return this.#attached.countAt(slot);
  }

  /** Keys attached to a lease, in byte order; empty for an unknown lease. */
  keysOf(id: LeaseId): Uint8Array[] {
    const slot = this.slotOf(id);
    return slot === NO_SLOT ? [] : Array.from(this.keysAt(slot), ({ key }) => toBytes(key));
  }

  /** Returns the current versions of up to `countMax` keys of a lease, the most recently attached first. */
  newestKeysOf(id: LeaseId, countMax: number): KeyVersion[] {
    const slot = this.slotOf(id);
    return slot === NO_SLOT ? [] : this.#attached.newestAt(slot, countMax);
  }

  /** The newest versions of the keys attached to a live lease, in byte order: the order of a revoke's deletes (L5). */
  keysAt(slot: number): Sequence<KeyVersion> {
    return this.keyCountAt(slot) > 1 ? runToCompletion(this.readKeysInSteps(slot)) : this.#attached.newestAt(slot, 1);
  }

  /** Like `keysAt`, in steps. No key may be attached or detached meanwhile. */
  readKeysInSteps(slot: number): Steps<Sequence<KeyVersion>> {
    return this.#attached.readSorted(slot);
  }

  // ── changes, called only while a command is applied ──

  /** Creates a lease with a new stamp and returns its slot. The id must be unused. */
  grant(id: LeaseId, ttlMs: number, isKeyBound = false): number {
    const grantedMs = isKeyBound ? ttlMs + KEY_BOUND_FLAG : ttlMs;
    this.#lastStamp += 1;
    this.changeCount++;
    const slot = this.#ids.add(id);
    this.#pages.beforeChange(slot, 1);
    this.#fill(slot, this.#lastStamp, grantedMs, 0);
    this.#addToChecksum(slot);
    return slot;
  }

  /** Removes a live lease and frees its slot. The caller must have deleted its keys (L5). */
  revoke(slot: number): void {
    assert(this.isLive(slot), 'L2: a lease must be live to be revoked');
    assert(this.keyCountAt(slot) === 0, 'L5: a revoked lease must have no keys left');
    this.#pages.beforeChange(slot, -1);
    this.#subtractFromChecksum(slot);
    this.changeCount++;
    this.#stamps.set(slot, 0);
    // An unconditional write would allocate the column's memory (see `#fill`).
    if (this.remainingMsAt(slot) !== 0) this.#remainingMs.set(slot, 0);
    this.#countForTeam(slot, -1);
    this.#ids.remove(slot);
  }

  /** Stores a lease's remaining TTL for the next primary. It must be between 1 and the granted TTL (L6). */
  checkpoint(slot: number, remainingMs: number): void {
    assert(remainingMs >= 1 && remainingMs <= this.grantedMsAt(slot), 'L6: 1 <= remaining <= granted must hold');
    this.#update(slot, this.stampAt(slot), remainingMs);
  }

  /** Removes the checkpoint, which must exist, and issues a new stamp (L8). */
  clearCheckpoint(slot: number): void {
    assert(this.remainingMsAt(slot) > 0, 'L6: a checkpoint must exist to be cleared');
    this.#lastStamp += 1;
    this.#update(slot, this.#lastStamp, 0);
  }

  /** Attaches a key to the live lease in `slot`, and detaches it from any other (L9). */
  attach(key: KeySlot, slot: number): void {
    if (this.#attached.leaseOf(key) === slot) return;
    this.detach(key);
    assert(this.isLive(slot), 'L9: a key must be attached to a live lease');
    this.changeCount++;
    this.#attached.attach(key, slot);
  }

  /** Detaches a key from its lease, if it has one. */
  detach(key: KeySlot): void {
    const slot = this.#attached.leaseOf(key);
    if (slot === NO_SLOT) return;
    this.changeCount++;
    this.#attached.detach(key);
    if (this.isKeyBoundAt(slot) && this.keyCountAt(slot) === 0) this.#emptied.push(this.idAt(slot));
  }

  /** Returns the key-bound leases that lost their last key since the last call. They may have gained another since. */
  takeEmptied(): readonly LeaseId[] {
    return this.#emptied.length === 0 ? this.#emptied : this.#emptied.splice(0);
  }

  // ── persistence and digest ──

  /** Quota bytes of all leases. */
  get sizeBytes(): number {
    return this.count * leaseQuotaBytes;
  }

  get pendingBackendBytes(): number {
    return this.#pages.pendingBytes;
  }

  /** Returns the backend operations for the changes since the last call, one per page of leases. */
  drainBackendOps(): readonly BackendOp[] {
    return this.#pages.drain(this.#writeLiveAt);
  }

  /** Opens a snapshot of the backend records of all leases. The caller must close it. */
  snapshot(): PagesSnapshot {
    return this.#pages.snapshot(this.#writeLiveAt);
  }

  /** Loads a page from the backend. Pages must ascend. Returns false if a lease is invalid or a duplicate. */
  restore({ firstSlot, slots: liveSlotBits, bytes }: LeasePage): boolean {
    let offset = leasePageHeader.size;
    for (let i = 0; i < LEASES_PER_PAGE; i++) {
      if ((liveSlotBits & (1 << i)) === 0) continue;
      if (!this.#restoreAt(firstSlot + i, bytes, offset)) return false;
      offset += leaseLayout.size;
    }
    return true;
  }

  /** Completes the restore with the checksum of the loaded leases. Returns false if one has a stamp never issued. */
  finishRestore(lastStamp: number, sum: RecordSum): boolean {
    if (lastStamp < this.#lastStamp) return false;
    this.#lastStamp = lastStamp;
    this.sum.addSum(sum);
    return true;
  }

  // ── internals ──

  #restoreAt(slot: number, bytes: Buffer, offset: number): boolean {
    const hi = bytes.readInt32BE(offset + leaseLayout.idHigh);
    const lo = bytes.readInt32BE(offset + leaseLayout.idLow);
    const stamp = readUint64(bytes, offset + leaseLayout.stamp);
    const grantedMs = readUint64(bytes, offset + leaseLayout.grantedMs);
    const remainingMs = readUint64(bytes, offset + leaseLayout.remainingMs);
    if ((hi | lo) === 0 || stamp < 1 || grantedMs < 1 || remainingMs > decodeGrantedMs(grantedMs)) return false;
    if (!this.#ids.restoreHalves(slot, hi, lo)) return false;
    this.#fill(slot, stamp, grantedMs, remainingMs);
    this.#pages.countRestored(slot);
    this.#lastStamp = Math.max(this.#lastStamp, stamp);
    return true;
  }

  #fill(slot: number, stamp: number, grantedMs: number, remainingMs: number): void {
    this.#stamps.set(slot, stamp);
    this.#grantedMs.set(slot, grantedMs);
    // A column allocates its memory at the first write, which is saved while no lease has a checkpoint.
    if (remainingMs !== 0) this.#remainingMs.set(slot, remainingMs);
    this.#countForTeam(slot, 1);
  }

  #countForTeam(slot: number, change: number): void {
    // The top 16 bits of a lease's id are its team's number. A lower value belongs to no team.
    const at = (this.#ids.hiAt(slot) >> 16) - teamNumberMin;
    if (at >= 0) this.#teamCounts[at] = (this.#teamCounts[at] as number) + change;
  }

  #addToChecksum(slot: number): void {
    this.#write(slot, this.#scratch, 0);
    this.sum.add(this.#scratch, 0, leaseLayout.size);
  }

  #subtractFromChecksum(slot: number): void {
    this.#write(slot, this.#scratch, 0);
    this.sum.subtract(this.#scratch, 0, leaseLayout.size);
  }

  #update(slot: number, stamp: number, remainingMs: number): void {
    this.#pages.beforeChange(slot, 0);
    this.#subtractFromChecksum(slot);
    this.#stamps.set(slot, stamp);
    this.#remainingMs.set(slot, remainingMs);
    this.#addToChecksum(slot);
  }

  #write(slot: number, bytes: Buffer, offset: number): void {
    const [hi, lo] = [this.#ids.hiAt(slot), this.#ids.loAt(slot)];
    writeLease(bytes, offset, hi, lo, this.stampAt(slot), this.#grantedMs.get(slot), this.remainingMsAt(slot));
  }

  /** Encodes the lease in a slot for `LeasePages`. Returns false if the slot is free. */
  readonly #writeLiveAt = (slot: number, bytes: Buffer, offset: number): boolean => {
    if (slot >= this.slotCount || !this.isLive(slot)) return false;
    this.#write(slot, bytes, offset);
    return true;
  };
}
