/** Tests the validation of user input and its conversion to wire values. */
import { expect, test } from 'vitest';
import { elapsedMs } from '../../src/client/clock.ts';
import {
  checkNonNegativeInt64,
  durationMs,
  hasPrefix,
  json,
  type KeyRange,
  parseLeaseId,
  ttlSeconds,
  wireKey,
  wireRange,
} from '../../src/client/values.ts';
import { getHeader } from '../../src/client/wire/codec.ts';

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'));
const none = bytes('');

test('durations', () => {
  expect(['500ms', '10s', '1.5m', '2h', '1d', 7].map((each) => durationMs(each, 'ttl'))).toEqual([
    500, 10_000, 90_000, 7_200_000, 86_400_000, 7,
  ]);
  for (const invalid of ['10', '10 x', '-1s', '', 's', Number.NaN, -1, Number.POSITIVE_INFINITY]) {
    expect(() => durationMs(invalid, 'ttl')).toThrow(/^ttl .* is not a duration/);
  }
  expect(durationMs('1 day 02:00:00', 'ttl')).toBe(26 * 3_600_000);
  expect(() => durationMs('1 month', 'ttl')).toThrow('ttl "1 month" is not a duration; months and years differ');
  expect(['1ms', '1s', '1001ms'].map(ttlSeconds)).toEqual([1n, 1n, 2n]);
  expect(() => ttlSeconds(0)).toThrow(/not positive/);
});

test('lease ids', () => {
  expect([parseLeaseId(7n), parseLeaseId('0xff'), parseLeaseId('255'), parseLeaseId('-1')]).toEqual([
    7n,
    255n,
    255n,
    -1n,
  ]);
  for (const invalid of ['ff', '', '1.5', '0x', 2n ** 63n, `0x${'f'.repeat(16)}`]) {
    expect(() => parseLeaseId(invalid)).toThrow();
  }
  expect(() => parseLeaseId(5 as unknown as bigint)).toThrow(/exceed 2\^53/);
});

test('converts keys, prefixes and intervals, with or without a namespace', () => {
  const namespace = bytes('n/');
  expect(wireRange('a', none)).toEqual({ key: bytes('a'), rangeEnd: none });
  expect(wireRange({ prefix: 'a' }, none)).toEqual({ key: bytes('a'), rangeEnd: bytes('b') });
  expect(wireRange({ prefix: bytes('a\xff') }, none)).toEqual({ key: bytes('a\xff'), rangeEnd: bytes('b') });
  expect(wireRange({ prefix: bytes('\xff') }, none)).toEqual({ key: bytes('\xff'), rangeEnd: bytes('\0') });
  expect(wireRange({ prefix: '' }, none)).toEqual({ key: bytes('\0'), rangeEnd: bytes('\0') });
  expect(wireRange({ all: true }, namespace)).toEqual({ key: bytes('n/'), rangeEnd: bytes('n0') });
  expect(wireRange({ from: 'a' }, namespace)).toEqual({ key: bytes('n/a'), rangeEnd: bytes('n0') });
  expect(wireRange({ from: 'a', to: 'c' }, namespace)).toEqual({ key: bytes('n/a'), rangeEnd: bytes('n/c') });
  expect(wireRange({ from: '' }, none)).toEqual({ key: bytes('\0'), rangeEnd: bytes('\0') });
  expect(wireKey('k', namespace)).toEqual(bytes('n/k'));
  expect(() => wireRange('', none)).toThrow(/empty key/);
});

test('an open-ended range does not modify a namespace that is a Buffer', () => {
  const namespace = Buffer.from('n/');
  for (const range of [{ all: true }, { from: 'a' }] as const) {
    expect(wireRange(range, namespace).rangeEnd).toEqual(bytes('n0'));
    expect(namespace.toString()).toBe('n/');
  }
});

test('rejects ranges that would mean something else on the wire', () => {
  // On the wire, an empty end means one key and a zero byte means no upper bound, even for a delete.
  for (const to of ['', '\0', new Uint8Array(1)]) expect(() => wireRange({ from: 'a', to }, none)).toThrow(/no key is/);
  expect(() => wireRange({ from: 'a', to: '' }, bytes('n/'))).toThrow(/no key is before/);
  const invalid: readonly unknown[] = [
    { prefix: 'a/', from: 'a/m' },
    { prefix: 'a/', to: 'a/m' },
    { all: true, prefix: 'a/' },
    { all: false },
    {},
    7,
    null,
  ];
  for (const range of invalid) {
    expect(() => wireRange(range as KeyRange, none)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
  }
});

test('hasPrefix', () => {
  expect(['n/', 'n/a', 'n', 'm/a', ''].map((key) => hasPrefix(bytes(key), bytes('n/')))).toEqual([
    true,
    true,
    false,
    false,
    false,
  ]);
  expect(hasPrefix(bytes('a'), none)).toBe(true);
});

test('revisions and limits must be non-negative bigints that fit in an int64', () => {
  expect(checkNonNegativeInt64(2n ** 63n - 1n, 'from')).toBe(2n ** 63n - 1n);
  for (const invalid of [-1n, 2n ** 63n, 5, 1.5, '5']) {
    expect(() => checkNonNegativeInt64(invalid as bigint, 'from')).toThrow(
      expect.objectContaining({ code: 'invalid_argument' }),
    );
  }
});

test('a missing header reads as zeros, and JSON round-trips', () => {
  expect(getHeader({}).revision).toBe(0n);
  const codec = json<{ a: number }>();
  expect(codec.decode(bytes(codec.encode({ a: 1 }) as string))).toEqual({ a: 1 });
});

test('elapsed time is the larger difference of the two clocks', () => {
  const clockAt = (monotonicMs: number, wallMs: number) => ({
    monotonicMs: () => monotonicMs,
    wallMs: () => wallMs,
    after: () => ({ cancel: () => {} }),
    random: () => 0,
  });
  const start = { monotonicMs: 1_000, wallMs: 50_000 };
  expect(elapsedMs(clockAt(1_010, 50_010), start)).toBe(10);
  expect(elapsedMs(clockAt(1_010, 90_000), start)).toBe(40_000);
  expect(elapsedMs(clockAt(1_010, 10), start)).toBe(10);
});
