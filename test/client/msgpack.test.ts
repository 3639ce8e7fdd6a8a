/** Tests that the msgpack codec follows the specification, so that other languages can read its output. */
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { msgpack } from '../../src/client/msgpack.ts';

const codec = msgpack<unknown>();
const encodeHex = (value: unknown): string => Buffer.from(codec.encode(value) as Uint8Array).toString('hex');
const decodeHex = (hex: string): unknown => codec.decode(Buffer.from(hex, 'hex'));

test.each([
  ['an object is a map', { host: 'db', port: 5432 }, '82a4686f7374a26462a4706f7274cd1538'],
  ['a large integer stays an integer', { at: 1_700_000_000_000 }, '81a26174d30000018bcfe56800'],
  ['a large negative integer', [-(2 ** 40), -1], '92d3ffffff0000000000ff'],
  ['a fraction is a float', 1.5, 'cb3ff8000000000000'],
  ['a bigint beyond the exact numbers', 2n ** 63n, 'cf8000000000000000'],
  ['bytes', new Uint8Array([1, 2]), 'c4020102'],
  ['a date is a timestamp', new Date(1_000), 'd6ff00000001'],
  ['nothing', null, 'c0'],
])('%s', (_, value, hex) => {
  expect(encodeHex(value)).toBe(hex);
  expect(decodeHex(hex)).toEqual(value instanceof Uint8Array ? Buffer.from(value) : value);
});

test('treats undefined and toJSON as JSON does', () => {
  class Point {
    readonly [Symbol.toStringTag] = 'Point';
    readonly x = 1;
    readonly y = undefined;
  }
  expect(decodeHex(encodeHex([new Point(), { toJSON: () => 'text' }, [undefined]]))).toEqual([
    { x: 1 },
    'text',
    [null],
  ]);
  expect(decodeHex(encodeHex(new Map([['long', 2 ** 40]])))).toEqual({ long: 2 ** 40 });
});

test('decodes 64-bit integers as numbers when that is exact', () => {
  expect([decodeHex('d30000000000000005'), decodeHex('cf0000000000000005')]).toEqual([5, 5]);
  expect(decodeHex('d37fffffffffffffff')).toBe(2n ** 63n - 1n);
});

test('throws a SyntaxError on invalid input', () => {
  const whole = encodeHex({ list: [1, 'text', 2.5], bytes: new Uint8Array(9) });
  for (let length = 0; length < whole.length; length += 2) {
    expect(() => decodeHex(whole.slice(0, length)), `${length / 2} bytes of it`).toThrow(SyntaxError);
  }
  const others = ['{"a":1}', 'text'].map((text) => Buffer.from(text).toString('hex'));
  for (const bytes of [...others, `${whole}00`, 'ddffffffff', `${'91'.repeat(100_000)}01`, 'd50102']) {
    expect(() => decodeHex(bytes)).toThrow(SyntaxError);
  }
});

const circular = [];
circular.push(circular);

test.each([
  [new Float32Array(1_000), 'Float32Array'],
  [new Uint16Array(1), 'Uint16Array'],
  [new Int8Array([-1]), 'Int8Array'],
  [new Map([[1, 2]]).keys(), 'an iterator'],
  [(async function* () {})(), 'an iterator'],
  [new BigInt64Array(1), 'BigInt64Array'],
  [Symbol.iterator, 'a symbol'],
  [2n ** 64n, '64 bits'],
  [circular, 'circular'],
])('refuses value %# wherever it is nested', (value, problem) => {
  for (const outer of [value, [value], new Set([value]), new Map([['k', value]]), { toJSON: () => value }]) {
    expect(() => codec.encode(outer)).toThrow(problem);
  }
  expect(() => codec.encode({ a: [0, value] })).toThrow('value.a[1]');
});

test('refuses a wide typed array in the cause of an error and in a key', () => {
  const wide = new Float64Array(100);
  for (const value of [new Error('text', { cause: wide }), new Map([[wide, 1]])]) {
    expect(() => codec.encode(value)).toThrow('Float64Array');
  }
});

test.each([
  ['an error', new TypeError('m', { cause: 1 }), '93a9547970654572726f72a16d01'],
  ['a regular expression', /a/g, '92a161a167'],
  ['a Uint8ClampedArray', new Uint8ClampedArray([0, 1, 254]).subarray(1), 'c40201fe'],
  ['a DataView', new DataView(Uint8Array.of(1, 2, 3).buffer, 1), 'c4020203'],
  ['a Map with a boolean key', new Map([[true, 3]]), '81c303'],
  ['a text that is cut within an emoji', 'a\u{1F600}'.slice(0, 2), 'a461efbfbd'],
])('stores %s without a warning', (_, value, hex) => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  expect(encodeHex(value)).toBe(hex);
  expect(warn).not.toHaveBeenCalled();
});

test.each([
  ['a promise', [Promise.resolve()], 'value[0]'],
  ['a Blob', { file: new Blob(['x']) }, 'value.file'],
  ['keys that are equal as strings', new Map().set(1, 1).set('1', 2), 'value.1'],
  ['a date as a key', new Map().set(new Date(0), 1), 'value.(object)'],
])('refuses %s', (_, value, path) => {
  expect(() => encodeHex(value)).toThrow(`cannot store ${path},`);
});

test('random values are decoded as they were, or refused', async () => {
  const options = { withDate: true, withTypedArray: true, withUnicodeString: true };
  const values = [
    fc.constant(null),
    fc.boolean(),
    fc.maxSafeInteger(),
    fc.double().filter((n) => n !== 0),
    fc.string({ unit: 'binary' }),
  ];
  const show = (value) => inspect(structuredClone(value), { depth: null });
  let accepted = 0;
  for (const value of await fc.sample(fc.anything({ ...options, values }), { numRuns: 3_000, seed: 1 })) {
    let bytes: Uint8Array;
    try {
      bytes = codec.encode(value);
    } catch (error) {
      expect(error.code).toBe('invalid_argument');
      continue;
    }
    // Signed bytes are decoded as unsigned ones, and msgpackr renames this key.
    if (/__proto__/.test(show(value))) continue;
    accepted++;
    expect(show(codec.decode(bytes)).replace(/\s/g, '')).toBe(show(value).replace(/\s|Clamped/g, ''));
  }
  expect(accepted).toBeGreaterThan(500);
});
