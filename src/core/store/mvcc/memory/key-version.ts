/**
 * An accessor for one version of a key. Instances are created on demand and hold only a block and an offset. The
 * getters decode the fields from the block each time. A version omits the fields that its flags imply: a key's first
 * put, for example, stores no counters, because its `version` is 1 and it was created at its own revision. `block.ts`
 * has the layout.
 */

import { int64From } from '../../../../base/binary/int64.ts';
import type { ByteString } from '../../../../base/bytes.ts';
import { type LeaseId, NO_LEASE } from '../../commands/command.ts';
import type { DeleteCause, DeleteInfo } from '../delete-cause.ts';
import {
  type Block,
  CAUSE_MAX,
  CAUSE_SHIFT,
  copyBytes,
  copyFromBlock,
  counterWords,
  FLAG,
  flagsAt,
  HEADER_WORDS,
  headerWords,
  keyLengthAt,
  keyStartAt,
  largeValueWord,
  leaseWords,
  loopBytesMax,
  REVISION_HIGH_MASK,
  subAt,
  valueLengthAt,
} from './block.ts';

/** An index into `KeyTable`. It is reused once its key has no versions left. */
export type KeySlot = number;
/** The slot of a loaded version until `KeyLoader` assigns it to its key. */
export const UNKNOWN_SLOT = -1;

/** The fields of a version. The store copies `key` and `value`. */
export interface VersionContent {
  readonly key: Uint8Array;
  readonly modRevision: number;
  /** The number of this change within its revision, from 0. */
  readonly sub: number;
  /** For a tombstone, its `DeleteCause`, which `KeyVersion.cause` returns. */
  readonly createRevision: number;
  /** The number of puts since the key was created, or 0 for a tombstone. */
  readonly version: number;
  readonly value: Uint8Array;
  /** For a tombstone, the expired or revoked lease (see `DeleteInfo`). */
  readonly lease: LeaseId;
}

export type Change = Pick<VersionContent, 'modRevision' | 'sub'>;

const TWO_POW_32 = 2 ** 32;

/** Immutable, and remains readable after the store has removed it. A tombstone has `version` 0. */
export class KeyVersion {
  readonly block: Block;
  /** Word offset in the block. */
  readonly at: number;

  constructor(block: Block, at: number) {
    this.block = block;
    this.at = at;
  }

  /** The key's slot, valid while the store has this version. */
  get slot(): KeySlot {
    return this.#word(headerWords.slot) | 0;
  }

  get modRevision(): number {
    const high = this.#word(headerWords.flagsAndRevisionHigh) & REVISION_HIGH_MASK;
    return high === 0 ? this.#word(headerWords.revisionLow) : high * TWO_POW_32 + this.#word(headerWords.revisionLow);
  }

  get sub(): number {
    return subAt(this.block.words, this.at);
  }

  get createRevision(): number {
    const flags = this.#flags();
    if ((flags & FLAG.counters) !== 0) return this.#uint64(this.#countersAt(flags) + counterWords.createLow);
    return (flags & FLAG.deletion) === 0 ? this.modRevision : 0;
  }

  get version(): number {
    const flags = this.#flags();
    if ((flags & FLAG.counters) !== 0) return this.#uint64(this.#countersAt(flags) + counterWords.versionLow);
    return (flags & FLAG.deletion) === 0 ? 1 : 0;
  }

  /** Always false for a tombstone. */
  get hasLease(): boolean {
    return (this.#flags() & (FLAG.lease | FLAG.deletion)) === FLAG.lease;
  }

  get lease(): LeaseId {
    return this.hasLease ? this.#storedLease() : NO_LEASE;
  }

  /** Why a key was deleted; 0 for a put, or if it is not known. */
  get cause(): DeleteCause {
    return ((this.#flags() >>> CAUSE_SHIFT) & CAUSE_MAX) as DeleteCause;
  }

  /** The cause of a deletion and the lease responsible, if known. */
  get deleteInfo(): DeleteInfo | undefined {
    const { cause } = this;
    if (cause === 0) return undefined;
    return { cause, lease: (this.#flags() & FLAG.lease) === 0 ? NO_LEASE : this.#storedLease() };
  }

  #storedLease(): LeaseId {
    return int64From(this.#leaseHalf(leaseWords.high), this.#leaseHalf(leaseWords.low));
  }

  /** The signed halves of the stored lease id. Unlike `lease`, they are also set for tombstones. */
  get leaseHigh(): number {
    return this.#leaseHalf(leaseWords.high);
  }

  get leaseLow(): number {
    return this.#leaseHalf(leaseWords.low);
  }

  get keyLength(): number {
    return keyLengthAt(this.block.words, this.at);
  }

  get valueLength(): number {
    return valueLengthAt(this.block.words, this.at);
  }

  get key(): ByteString {
    const start = this.#keyStart();
    return this.block.bytes.toString('latin1', start, start + this.keyLength);
  }

  /** Returns a view that must not be modified. */
  get keyBytes(): Buffer {
    const start = this.#keyStart();
    return this.block.bytes.subarray(start, start + this.keyLength);
  }

  /** Returns a view that must not be modified. */
  get valueBytes(): Buffer {
    const start = this.#valueStart();
    return this.#valueBuffer().subarray(start, start + this.valueLength);
  }

  /** Copies bytes [start, end) of the key, and returns the offset after the copy. */
  copyKey(to: Buffer, at: number, start = 0, end = this.keyLength): number {
    const first = this.#keyStart();
    return copyFromBlock(this.block, first + start, first + end, to, at);
  }

  /** Like `copyKey`, for the value. */
  copyValue(to: Buffer, at: number, start = 0, end = this.valueLength): number {
    if ((this.#flags() & FLAG.largeValue) !== 0) return copyBytes(this.#valueBuffer(), start, end, to, at);
    const first = this.#valueStart();
    return copyFromBlock(this.block, first + start, first + end, to, at);
  }

  /** Compares the values in byte order. */
  compareValue(other: KeyVersion): number {
    const buffer = this.#valueBuffer();
    const start = this.#valueStart();
    const otherBuffer = other.#valueBuffer();
    const otherStart = other.#valueStart();
    const shared = Math.min(this.valueLength, other.valueLength);
    // A loop over the first bytes is faster than a call into native code, and often finds the difference.
    for (let i = 0; i < Math.min(shared, loopBytesMax); i++) {
      const difference = (buffer[start + i] as number) - (otherBuffer[otherStart + i] as number);
      if (difference !== 0) return difference;
    }
    if (shared <= loopBytesMax) return this.valueLength - other.valueLength;
    return buffer.compare(otherBuffer, otherStart, otherStart + other.valueLength, start, start + this.valueLength);
  }

  #flags(): number {
    return flagsAt(this.block.words, this.at);
  }

  #keyStart(): number {
    return keyStartAt(this.block, this.at);
  }

  #valueBuffer(): Buffer {
    const flags = this.#flags();
    if ((flags & FLAG.largeValue) === 0) return this.block.bytes;
    return this.block.largeValues[this.#word(largeValueWord(flags))] as Buffer;
  }

  #valueStart(): number {
    return (this.#flags() & FLAG.largeValue) === 0 ? this.#keyStart() + this.keyLength : 0;
  }

  #leaseHalf(half: number): number {
    return (this.#flags() & FLAG.lease) === 0 ? 0 : this.#word(HEADER_WORDS + half) | 0;
  }

  /** The word offset of the counters, which are the create revision and the version. */
  #countersAt(flags: number): number {
    // `FLAG.lease` is 2, which is also the number of words in a lease ID.
    return HEADER_WORDS + (flags & FLAG.lease);
  }

  #word(index: number): number {
    return this.block.words[this.at + index] as number;
  }

  #uint64(index: number): number {
    const high = this.#word(index + 1);
    return high === 0 ? this.#word(index) : high * TWO_POW_32 + this.#word(index);
  }
}

/** Whether the version is that of a delete. A put has a `version` of at least 1. */
export function isTombstone({ version }: KeyVersion): boolean {
  return version === 0;
}
