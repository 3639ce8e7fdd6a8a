/**
 * Decodes all fields of a version at once into a reusable object. The getters of `KeyVersion` decode the flags for
 * every field, which would dominate the cost of a large range response. See `block.ts` for the layout.
 */
import {
  counterWords,
  FLAG,
  FLAGS_SHIFT,
  HEADER_WORDS,
  headerWords,
  keyLengthAt,
  keyStartAt,
  leaseWords,
  REVISION_HIGH_MASK,
  valueLengthAt,
} from './block.ts';
import type { KeyVersion } from './key-version.ts';

const TWO_POW_32 = 2 ** 32;

export class VersionFields {
  createRevision = 0;
  modRevision = 0;
  version = 0;
  /** Both 0 without a lease, and for a deletion. */
  leaseHigh = 0;
  leaseLow = 0;
  keyLength = 0;
  valueLength = 0;
  /** Byte offset of the key in the block. The value follows it, unless it is stored out of line. */
  keyStart = 0;

  read({ block, at }: KeyVersion): this {
    const { words } = block;
    const flagsWord = words[at + headerWords.flagsAndRevisionHigh] as number;
    const flags = flagsWord >>> FLAGS_SHIFT;
    const isPut = (flags & FLAG.deletion) === 0;
    const leaseAt = at + HEADER_WORDS;
    const countersAt = leaseAt + (flags & FLAG.lease);
    const hasLease = isPut && (flags & FLAG.lease) !== 0;
    this.modRevision = fromHalves(words[at + headerWords.revisionLow] as number, flagsWord & REVISION_HIGH_MASK);
    this.keyLength = keyLengthAt(words, at);
    this.valueLength = valueLengthAt(words, at);
    this.leaseLow = hasLease ? (words[leaseAt + leaseWords.low] as number) | 0 : 0;
    this.leaseHigh = hasLease ? (words[leaseAt + leaseWords.high] as number) | 0 : 0;
    // The counters (create revision and version) are not stored for a key's first put or for a deletion.
    if ((flags & FLAG.counters) === 0) {
      this.createRevision = isPut ? this.modRevision : 0;
      this.version = isPut ? 1 : 0;
    } else {
      this.createRevision = fromHalves(
        words[countersAt + counterWords.createLow] as number,
        words[countersAt + counterWords.createHigh] as number,
      );
      this.version = fromHalves(
        words[countersAt + counterWords.versionLow] as number,
        words[countersAt + counterWords.versionHigh] as number,
      );
    }
    this.keyStart = keyStartAt(block, at);
    return this;
  }
}

function fromHalves(low: number, high: number): number {
  return high === 0 ? low : high * TWO_POW_32 + low;
}
