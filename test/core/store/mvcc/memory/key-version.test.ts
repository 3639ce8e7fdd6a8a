/** The in-memory layout of a version. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { VersionFields } from '../../../../../src/core/store/mvcc/memory/version-fields.ts';
import { createDetachedVersion } from '../../../../../src/core/store/mvcc/memory/version-writer.ts';

const versionOf = (value: Uint8Array) =>
  createDetachedVersion({
    key: Uint8Array.of(1),
    modRevision: 2,
    sub: 0,
    createRevision: 2,
    version: 1,
    value,
    lease: 0n,
  });

test('compareValue uses byte order for any common prefix length', async () => {
  const end = fc.uint8Array({ maxLength: 3 });
  await fc.assert(
    fc.property(fc.constantFrom(0, 62, 63, 64, 65, 200_000), end, end, (shared, one, other) => {
      const [a, b] = [Buffer.concat([Buffer.alloc(shared, 7), one]), Buffer.concat([Buffer.alloc(shared, 7), other])];
      expect(Math.sign(versionOf(a).compareValue(versionOf(b)))).toBe(Buffer.compare(a, b));
    }),
    { numRuns: 500 },
  );
});

test('all fields round-trip on both sides of the narrow header limits', () => {
  for (const keyLength of [1, 511, 512]) {
    for (const valueLength of [0, 65_535, 65_536, 200_000]) {
      for (const sub of [0, 127, 128, 2 ** 32 - 1]) {
        for (const [lease, version] of [0n, -5n].flatMap((each) => [1, 2].map((count) => [each, count] as const))) {
          const [key, value] = [Buffer.alloc(keyLength, 'k'), Buffer.alloc(valueLength, 'v')];
          const numbers = { modRevision: 2 ** 40, createRevision: version === 1 ? 2 ** 40 : 7, version };
          const stored = createDetachedVersion({ key, value, sub, lease, ...numbers });
          const lengths = { ...numbers, keyLength, valueLength, leaseLow: Number(lease) };
          for (const read of [stored, new VersionFields().read(stored)]) expect(read).toMatchObject(lengths);
          expect([stored.sub, stored.lease]).toEqual([sub, lease]);
          expect([stored.keyBytes.equals(key), stored.valueBytes.equals(value)]).toEqual([true, true]);
        }
      }
    }
  }
});
