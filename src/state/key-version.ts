/**
 * A key at one revision, as it stands in a block. An object is made when somebody looks at a version, and holds no more than where it is;
 * `block.ts` has the layout. `key-table.ts` knows which versions a key has.
 */

import type { ByteString } from '../base/bytes.ts';
import { int64From } from '../base/halves.ts';
import {
  apartWord,
  type Block,
  CAUSE_MAX,
  CAUSE_SHIFT,
  copyBytes,
  copyOut,
  FLAG,
  flagsAt,
  HEAD_WORDS,
  keyLengthAt,
  keyStartAt,
  loopBytesMax,
  subAt,
  valueLengthAt,
} from './block.ts';
import type { Cause, Ending } from './cause.ts';
import { type LeaseId, NO_LEASE } from './command.ts';

/** A slot of the key table. Another key may take it when this one has no version left. */
export type KeySlot = number;
/** The slot of a loaded version until `KeyLoader` assigns it to its key. */
export const UNKNOWN_SLOT = -1;

/** What a version says. Key and value are only read. */
export interface VersionContent {
  readonly key: Uint8Array;
  readonly modRevision: number;
  readonly sub: number;
  /** For a deletion, its `Cause`. */
  readonly createRevision: number;
  /** 0 for a deletion. */
  readonly version: number;
  readonly value: Uint8Array;
  /** For a deletion, the lease that ended, see `Ending`. */
  readonly lease: LeaseId;
}

const HIGH = 2 ** 32;

/** Immutable, and readable for as long as somebody holds it. `version` 0 is a deletion. */
export class KeyVersion {
  readonly block: Block;
  /** Its first word. */
  readonly at: number;

  constructor(block: Block, at: number) {
    this.block = block;
    this.at = at;
  }

  /** The key's slot, valid while the store has this version. */
  get slot(): KeySlot {
    return this.#word(0) | 0;
  }

  get modRevision(): number {
    const high = this.#word(2) & 0xff_ffff;
    return high === 0 ? this.#word(1) : high * HIGH + this.#word(1);
  }

  get sub(): number {
    return subAt(this.block.words, this.at);
  }

  get createRevision(): number {
    const flags = this.#flags();
    if ((flags & FLAG.counted) !== 0) return this.#double(this.#countsAt(flags));
    return (flags & FLAG.deletion) === 0 ? this.modRevision : 0;
  }

  get version(): number {
    const flags = this.#flags();
    if ((flags & FLAG.counted) !== 0) return this.#double(this.#countsAt(flags) + 2);
    return (flags & FLAG.deletion) === 0 ? 1 : 0;
  }

  /** Never for a deletion, here and in `lease`. */
  get hasLease(): boolean {
    return (this.#flags() & (FLAG.lease | FLAG.deletion)) === FLAG.lease;
  }

  get lease(): LeaseId {
    return this.hasLease ? this.#leaseWritten() : NO_LEASE;
  }

  /** Why a key was deleted; 0 for a put, or if it is not known. */
  get cause(): Cause {
    return ((this.#flags() >>> CAUSE_SHIFT) & CAUSE_MAX) as Cause;
  }

  /** The same with the lease that ended. */
  get ending(): Ending | undefined {
    const { cause } = this;
    if (cause === 0) return undefined;
    return { cause, lease: (this.#flags() & FLAG.lease) === 0 ? NO_LEASE : this.#leaseWritten() };
  }

  #leaseWritten(): LeaseId {
    return int64From(this.#leaseHalf(1), this.#leaseHalf(0));
  }

  /** Halves of the lease, as numbers with a sign; of a deletion, of the one that ended. */
  get leaseHigh(): number {
    return this.#leaseHalf(1);
  }

  get leaseLow(): number {
    return this.#leaseHalf(0);
  }

  get keyLength(): number {
    return keyLengthAt(this.block.words, this.at);
  }

  get valueLength(): number {
    return valueLengthAt(this.block.words, this.at);
  }

  /** As text, for comparisons. */
  get key(): ByteString {
    const start = this.#keyStart();
    return this.block.bytes.toString('latin1', start, start + this.keyLength);
  }

  /** A view, not to be changed. */
  get keyBytes(): Buffer {
    const start = this.#keyStart();
    return this.block.bytes.subarray(start, start + this.keyLength);
  }

  /** A view, not to be changed. */
  get valueBytes(): Buffer {
    const start = this.#valueStart();
    return this.#valueHome().subarray(start, start + this.valueLength);
  }

  /** Copies a part of the key; returns the end of the copy. */
  copyKey(to: Buffer, at: number, start = 0, end = this.keyLength): number {
    const first = this.#keyStart();
    return copyOut(this.block, first + start, first + end, to, at);
  }

  /** The same for the value. */
  copyValue(to: Buffer, at: number, start = 0, end = this.valueLength): number {
    if ((this.#flags() & FLAG.apart) !== 0) return copyBytes(this.#valueHome(), start, end, to, at);
    const first = this.#valueStart();
    return copyOut(this.block, first + start, first + end, to, at);
  }

  /** Order of the values: negative, zero or positive. */
  compareValue(other: KeyVersion): number {
    const home = this.#valueHome();
    const start = this.#valueStart();
    const otherHome = other.#valueHome();
    const otherStart = other.#valueStart();
    const shared = Math.min(this.valueLength, other.valueLength);
    for (let i = 0; i < Math.min(shared, loopBytesMax); i++) {
      const difference = (home[start + i] as number) - (otherHome[otherStart + i] as number);
      if (difference !== 0) return difference;
    }
    if (shared <= loopBytesMax) return this.valueLength - other.valueLength;
    return home.compare(otherHome, otherStart, otherStart + other.valueLength, start, start + this.valueLength);
  }

  #flags(): number {
    return flagsAt(this.block.words, this.at);
  }

  #keyStart(): number {
    return keyStartAt(this.block, this.at);
  }

  #valueHome(): Buffer {
    const flags = this.#flags();
    if ((flags & FLAG.apart) === 0) return this.block.bytes;
    return this.block.apart[this.#word(apartWord(flags))] as Buffer;
  }

  #valueStart(): number {
    return (this.#flags() & FLAG.apart) === 0 ? this.#keyStart() + this.keyLength : 0;
  }

  /** The lower half comes first. */
  #leaseHalf(half: 0 | 1): number {
    return (this.#flags() & FLAG.lease) === 0 ? 0 : this.#word(HEAD_WORDS + half) | 0;
  }

  #countsAt(flags: number): number {
    return HEAD_WORDS + (flags & FLAG.lease);
  }

  #word(index: number): number {
    return this.block.words[this.at + index] as number;
  }

  #double(index: number): number {
    const high = this.#word(index + 1);
    return high === 0 ? this.#word(index) : high * HIGH + this.#word(index);
  }
}
