/** Random corruption of bytes, for the fuzzers. */
import type { Prng } from '../../src/base/prng.ts';

/** The largest 32-bit varint. As a length, it points far beyond the end. */
const hugeLength = Buffer.of(0xff, 0xff, 0xff, 0xff, 0x0f);

/** Flips, truncates, duplicates or inserts bytes, up to four times. */
export function mutateBytes(random: Prng, original: Uint8Array): Buffer {
  let raw: Buffer = Buffer.from(original);
  for (let mutations = random.between(1, 4); mutations > 0; mutations--) {
    const offset = random.below(raw.length + 1);
    const insert = (bytes: Uint8Array): Buffer => Buffer.concat([raw.subarray(0, offset), bytes, raw.subarray(offset)]);
    switch (random.below(5)) {
      case 0:
        if (offset < raw.length) raw[offset] = (raw[offset] ?? 0) ^ (1 << random.below(8));
        break;
      case 1:
        raw = raw.subarray(0, offset);
        break;
      case 2:
        raw = Buffer.concat([raw, raw.subarray(offset)]);
        break;
      case 3:
        raw = insert(Buffer.from(Array.from({ length: random.below(40) }, () => random.below(256))));
        break;
      default:
        raw = insert(hugeLength);
    }
  }
  return raw;
}
