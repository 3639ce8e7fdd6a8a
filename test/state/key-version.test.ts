/** A version as it stands in a block. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { loneVersion } from '../../src/state/key-version.ts';

const versionOf = (value: Uint8Array) =>
  loneVersion({ key: Uint8Array.of(1), modRevision: 2, sub: 0, createRevision: 2, version: 1, value, lease: 0n });

test('values are in byte order, however long their common beginning is', () => {
  const end = fc.uint8Array({ maxLength: 3 });
  fc.assert(
    fc.property(fc.constantFrom(0, 62, 63, 64, 65, 200_000), end, end, (shared, one, other) => {
      const [a, b] = [Buffer.concat([Buffer.alloc(shared, 7), one]), Buffer.concat([Buffer.alloc(shared, 7), other])];
      expect(Math.sign(versionOf(a).compareValue(versionOf(b)))).toBe(Buffer.compare(a, b));
    }),
    { numRuns: 500 },
  );
});
