import { expect, test } from 'vitest';
import { Lessor } from '../../../src/lessor/lessor.ts';
import { decodeTtls, encodeTtls } from '../../../src/node/leader/ttl-transfer.ts';

test.each([
  [0, []],
  [50_000, [1_000_000]],
  [50_001, [1_000_000, 20]],
])('the TTLs of %i leases are encoded in chunks of at most 1 MB, and decoded unchanged', (count, sizes) => {
  const lessor = new Lessor();
  const ttls = Array.from({ length: count }, (_, i) => {
    const slot = lessor.grant(BigInt(i + 1), 60_000);
    return { slot, stamp: lessor.stampAt(slot), remainingMs: i + 1 };
  });
  const chunks = encodeTtls(lessor, ttls);
  expect(chunks.map(({ length }) => length)).toEqual(sizes);
  expect(chunks.flatMap((chunk) => [...decodeTtls(lessor, chunk)])).toEqual(ttls);
});
