/** Round trips and damage of files in etcd's format. `etcd-tools.test.ts` checks that etcd's tools accept them. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { EtcdFile, EtcdFileError, isEtcdFile } from '../../../../src/storage/format/bbolt/reader.ts';
import {
  encodeKeyValue,
  encodeLease,
  encodeRevisionKey,
  readKeyValue,
  readLease,
  readRevisionKey,
} from '../../../../src/storage/format/bbolt/records.ts';
import { buildEtcdFile, fileBytes, type Items } from './build-file.ts';

const arbitraryBytes = (max: number) => fc.uint8Array({ maxLength: max }).map((bytes) => Buffer.from(bytes));
/** Sorted bucket items, some larger than a page. */
const items: fc.Arbitrary<Items> = fc
  .array(
    fc.tuple(
      arbitraryBytes(40),
      fc.oneof({ weight: 9, arbitrary: arbitraryBytes(300) }, { weight: 1, arbitrary: arbitraryBytes(9_000) }),
    ),
    {
      maxLength: 400,
      size: 'max',
    },
  )
  .map((all) => [...new Map(all.map((item) => [item[0].toString('hex'), item])).values()])
  .map((all) => all.sort(([a], [b]) => Buffer.compare(a, b)));

function read(bytes: Buffer, bucket: string): Items {
  return [...new EtcdFile(fileBytes(bytes)).items(bucket)].map(({ key, value }) => [
    Buffer.from(key),
    Buffer.from(value),
  ]);
}

describe('a bbolt file', () => {
  test('round-trips the items of each bucket', { tags: ['slow'] }, async () => {
    await fc.assert(
      fc.property(items, items, (first, second) => {
        const file = buildEtcdFile({ second, first, empty: [] });
        expect(file.length % 512).toBe(32);
        expect(read(file, 'first')).toEqual(first);
        expect(read(file, 'second')).toEqual(second);
        expect(read(file, 'empty')).toEqual([]);
        expect(read(file, 'missing')).toEqual([]);
      }),
      { numRuns: 40 },
    );
  });

  test('round-trips with several levels of branches', () => {
    const many: Items = Array.from({ length: 40_000 }, (_, i) => [
      Buffer.from(`a key that is long enough for many pages ${String(i).padStart(8, '0')}`),
      Buffer.from(`${i}`),
    ]);
    const found = read(buildEtcdFile({ many }), 'many');
    expect(found.length).toBe(many.length);
    expect(found.at(-1)).toEqual(many.at(-1));
  });

  test('with damage anywhere is read or rejected in bounded time', async () => {
    const many: Items = Array.from({ length: 300 }, (_, i) => [
      Buffer.from(`k${String(i).padStart(4, '0')}`),
      Buffer.alloc(60),
    ]);
    const whole = buildEtcdFile({ many });
    await fc.assert(
      fc.property(
        fc.nat(whole.length - 1),
        fc.integer({ min: 1, max: 255 }),
        fc.boolean(),
        (offset, change, isTruncated) => {
          const bytes = Buffer.from(isTruncated ? whole.subarray(0, offset) : whole);
          if (!isTruncated) bytes[offset] = (bytes[offset] as number) ^ change;
          try {
            expect(read(bytes, 'many').length).toBeLessThanOrEqual(many.length);
          } catch (error) {
            expect(error).toBeInstanceOf(EtcdFileError);
          }
        },
      ),
      { numRuns: 500 },
    );
  });

  test('is recognized by its meta pages', () => {
    expect(isEtcdFile(fileBytes(buildEtcdFile({})))).toBe(true);
    expect(isEtcdFile(fileBytes(Buffer.alloc(0)))).toBe(false);
    expect(isEtcdFile(fileBytes(Buffer.from('leasehold snapshot format 1\n'.repeat(500))))).toBe(false);
  });
});

describe('etcd messages', () => {
  const count = fc.oneof(fc.nat(), fc.maxSafeNat());
  const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });

  test('round-trip', async () => {
    const kv = fc.record({
      key: fc.uint8Array({ minLength: 1 }),
      createRevision: count,
      modRevision: count,
      version: count,
      value: fc.uint8Array(),
      lease: int64,
    });
    await fc.assert(
      fc.property(kv, (item) => {
        const found = readKeyValue(encodeKeyValue(item));
        expect({ ...found, key: [...(found?.key ?? [])], value: [...(found?.value ?? [])] }).toEqual({
          ...item,
          key: [...item.key],
          value: [...item.value],
        });
      }),
    );
    const lease = fc.record({
      id: int64.filter((id) => id !== 0n),
      ttlSeconds: count,
      remainingSeconds: count,
      withKeys: fc.boolean(),
    });
    await fc.assert(
      fc.property(lease, (item) => {
        expect(readLease(encodeLease(item))).toEqual(item);
      }),
    );
    const revision = fc.record({ revision: count, sub: fc.nat(), isDeletion: fc.boolean() });
    await fc.assert(
      fc.property(revision, (item) => {
        expect(readRevisionKey(encodeRevisionKey(item))).toEqual(item);
      }),
    );
  });

  test('have the bytes that etcd writes', () => {
    const kv = {
      key: Buffer.from('k'),
      createRevision: 2,
      modRevision: 300,
      version: 1,
      value: Buffer.from('v'),
      lease: -1n,
    };
    expect(encodeKeyValue(kv).toString('hex')).toBe('0a016b100218ac0220012a017630ffffffffffffffffff01');
    const lease = { id: 5n, ttlSeconds: 60, remainingSeconds: 0 };
    expect(encodeLease({ ...lease, withKeys: false }).toString('hex')).toBe('0805103c');
    expect(encodeLease({ ...lease, withKeys: true }).toString('hex')).toBe('0805103c7801');
    expect(encodeRevisionKey({ revision: 2, sub: 1, isDeletion: true }).toString('hex')).toBe(
      '00000000000000025f000000000000000174',
    );
  });

  test('are rejected without throwing if they are malformed', async () => {
    await fc.assert(
      fc.property(arbitraryBytes(60), (bytes) => {
        expect(() => [readKeyValue(bytes), readLease(bytes), readRevisionKey(bytes)]).not.toThrow();
      }),
    );
    expect(readKeyValue(Buffer.from('0aff', 'hex'))).toBeUndefined();
  });
});
