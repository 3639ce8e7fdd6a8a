/**
 * What a list says of a version, read from its block in one go: the getters of `KeyVersion` look at the flags again for each field, which
 * is most of the time of a long list. One object serves one version after the other. `block.ts` has the layout.
 */
import { FLAG, HEAD_WORDS, keyLengthAt, keyStartAt, valueLengthAt } from './block.ts';
import type { KeyVersion } from './key-version.ts';

const HIGH = 2 ** 32;

export class VersionFields {
  createRevision = 0;
  modRevision = 0;
  version = 0;
  /** Both 0 without a lease, and for a deletion. */
  leaseHigh = 0;
  leaseLow = 0;
  keyLength = 0;
  valueLength = 0;
  /** Where the key begins in the block's bytes. The value follows it, unless it is so large that it is kept apart. */
  keyStart = 0;

  read({ block, at }: KeyVersion): this {
    const { words } = block;
    const third = words[at + 2] as number;
    const flags = third >>> 24;
    const isPut = (flags & FLAG.deletion) === 0;
    const leaseAt = at + HEAD_WORDS;
    const countsAt = leaseAt + (flags & FLAG.lease);
    const hasLease = isPut && (flags & FLAG.lease) !== 0;
    this.modRevision = joined(words[at + 1] as number, third & 0xff_ffff);
    this.keyLength = keyLengthAt(words, at);
    this.valueLength = valueLengthAt(words, at);
    this.leaseLow = hasLease ? (words[leaseAt] as number) | 0 : 0;
    this.leaseHigh = hasLease ? (words[leaseAt + 1] as number) | 0 : 0;
    if ((flags & FLAG.counted) === 0) {
      this.createRevision = isPut ? this.modRevision : 0;
      this.version = isPut ? 1 : 0;
    } else {
      this.createRevision = joined(words[countsAt] as number, words[countsAt + 1] as number);
      this.version = joined(words[countsAt + 2] as number, words[countsAt + 3] as number);
    }
    this.keyStart = keyStartAt(block, at);
    return this;
  }
}

function joined(low: number, high: number): number {
  return high === 0 ? low : high * HIGH + low;
}
