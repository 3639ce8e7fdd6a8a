/** Files in etcd's format, written and read back, and damaged ones. That etcd's own tools take them: `etcd-tools.test.ts`. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { EtcdFile, EtcdFileDamage, isEtcdFile } from '../../src/etcd-file/reader.ts';
import {
  keyValueBytes,
  leaseBytes,
  readKeyValue,
  readLease,
  readRevisionKey,
  revisionKey,
} from '../../src/etcd-file/records.ts';
import { etcdFileOf, fileBytes, type Items } from './file-of.ts';

const bytesOf = (max: number) => fc.uint8Array({ maxLength: max }).map((bytes) => Buffer.from(bytes));
/** Items as buckets have them, some larger than a page. */
const items: fc.Arbitrary<Items> = fc
  .array(
    fc.tuple(bytesOf(40), fc.oneof({ weight: 9, arbitrary: bytesOf(300) }, { weight: 1, arbitrary: bytesOf(9_000) })),
    {
      maxLength: 400,
      size: 'max',
    },
  )
  .map((all) => [...new Map(all.map((one) => [one[0].toString('hex'), one])).values()])
  .map((all) => all.sort(([a], [b]) => Buffer.compare(a, b)));

function read(bytes: Buffer, bucket: string): Items {
  return [...new EtcdFile(fileBytes(bytes)).items(bucket)].map(({ key, value }) => [
    Buffer.from(key),
    Buffer.from(value),
  ]);
}

describe('a file in the format of etcd', () => {
  test('gives back the items of each bucket', { tags: ['slow'] }, () => {
    fc.assert(
      fc.property(items, items, (first, second) => {
        const file = etcdFileOf({ second, first, empty: [] });
        expect(file.length % 512).toBe(32);
        expect(read(file, 'first')).toEqual(first);
        expect(read(file, 'second')).toEqual(second);
        expect(read(file, 'empty')).toEqual([]);
        expect(read(file, 'missing')).toEqual([]);
      }),
      { numRuns: 40 },
    );
  });

  test('with branches over branches gives back its items', () => {
    const many: Items = Array.from({ length: 40_000 }, (_, i) => [
      Buffer.from(`a key that is long enough for many pages ${String(i).padStart(8, '0')}`),
      Buffer.from(`${i}`),
    ]);
    const found = read(etcdFileOf({ many }), 'many');
    expect(found.length).toBe(many.length);
    expect(found.at(-1)).toEqual(many.at(-1));
  });

  test('that is damaged anywhere is read, or refused as damaged, in a bounded time', () => {
    const many: Items = Array.from({ length: 300 }, (_, i) => [
      Buffer.from(`k${String(i).padStart(4, '0')}`),
      Buffer.alloc(60),
    ]);
    const whole = etcdFileOf({ many });
    fc.assert(
      fc.property(fc.nat(whole.length - 1), fc.integer({ min: 1, max: 255 }), fc.boolean(), (at, change, isCut) => {
        const bytes = Buffer.from(isCut ? whole.subarray(0, at) : whole);
        if (!isCut) bytes[at] = (bytes[at] as number) ^ change;
        try {
          expect(read(bytes, 'many').length).toBeLessThanOrEqual(many.length);
        } catch (error) {
          expect(error).toBeInstanceOf(EtcdFileDamage);
        }
      }),
      { numRuns: 500 },
    );
  });

  test('is told from other files by its beginning', () => {
    expect(isEtcdFile(fileBytes(etcdFileOf({})))).toBe(true);
    expect(isEtcdFile(fileBytes(Buffer.alloc(0)))).toBe(false);
    expect(isEtcdFile(fileBytes(Buffer.from('leasehold snapshot format 1\n'.repeat(500))))).toBe(false);
  });
});

describe('the messages of etcd', () => {
  const count = fc.oneof(fc.nat(), fc.maxSafeNat());
  const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });

  test('come back as they were written', () => {
    const kv = fc.record({
      key: fc.uint8Array({ minLength: 1 }),
      createRevision: count,
      modRevision: count,
      version: count,
      value: fc.uint8Array(),
      lease: int64,
    });
    fc.assert(
      fc.property(kv, (one) => {
        const found = readKeyValue(keyValueBytes(one));
        expect({ ...found, key: [...(found?.key ?? [])], value: [...(found?.value ?? [])] }).toEqual({
          ...one,
          key: [...one.key],
          value: [...one.value],
        });
      }),
    );
    const lease = fc.record({
      id: int64.filter((id) => id !== 0n),
      ttlSeconds: count,
      remainingSeconds: count,
      withKeys: fc.boolean(),
    });
    fc.assert(
      fc.property(lease, (one) => {
        expect(readLease(leaseBytes(one))).toEqual(one);
      }),
    );
    const revision = fc.record({ revision: count, sub: fc.nat(), isDeletion: fc.boolean() });
    fc.assert(
      fc.property(revision, (one) => {
        expect(readRevisionKey(revisionKey(one))).toEqual(one);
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
    expect(keyValueBytes(kv).toString('hex')).toBe('0a016b100218ac0220012a017630ffffffffffffffffff01');
    const lease = { id: 5n, ttlSeconds: 60, remainingSeconds: 0 };
    expect(leaseBytes({ ...lease, withKeys: false }).toString('hex')).toBe('0805103c');
    expect(leaseBytes({ ...lease, withKeys: true }).toString('hex')).toBe('0805103c7801');
    expect(revisionKey({ revision: 2, sub: 1, isDeletion: true }).toString('hex')).toBe(
      '00000000000000025f000000000000000174',
    );
  });

  test('that are none are refused, whatever the bytes', () => {
    fc.assert(
      fc.property(bytesOf(60), (bytes) => {
        expect(() => [readKeyValue(bytes), readLease(bytes), readRevisionKey(bytes)]).not.toThrow();
      }),
    );
    expect(readKeyValue(Buffer.from('0aff', 'hex'))).toBeUndefined();
  });
});
