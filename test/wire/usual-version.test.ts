/** The fast way of lists against protobufjs, at every size at which a length takes another byte. */
import { expect, test } from 'vitest';
import { keyValueOf } from '../../src/state/found.ts';
import type { KeyVersion, VersionContent } from '../../src/state/key-version.ts';
import { loneVersion } from '../../src/state/version-writer.ts';
import { rangeResponse } from '../../src/wire/convert.ts';
import { wire } from '../../src/wire/messages.ts';
import { putUsual, smallSize, usualSize } from '../../src/wire/usual-version.ts';

const most = 2 ** 31 - 1;
const start = 5;
const mark = 0xaa;

const text = (length: number): Uint8Array => Uint8Array.from({ length }, (_, at) => 1 + (at % 251));
const usual = { key: text(9), value: text(20), sub: 0, createRevision: 7, modRevision: 7, version: 1, lease: 0n };
const versionOf = (more: Partial<VersionContent>): KeyVersion => loneVersion({ ...usual, ...more });

/** The field, if it is written; nothing else may change. */
function written({ block, at }: KeyVersion, withValue = true, roomBytes = 1_000): Buffer | undefined {
  const buffer = Buffer.alloc(start + roomBytes, mark);
  const end = putUsual({ buffer, view: new DataView(buffer.buffer), at: start }, 2, block, at, withValue);
  const others = Buffer.concat([buffer.subarray(0, start), buffer.subarray(Math.max(start, end))]);
  expect(others.equals(Buffer.alloc(others.length, mark))).toBe(true);
  return end === 0 ? undefined : buffer.subarray(start, end);
}

function expectSame(version: KeyVersion, withValue = true): void {
  const { kvs = [] } = rangeResponse(
    { type: 'range', kvs: [keyValueOf(version, withValue)], more: false, count: 1 },
    {},
  );
  const theirs = Buffer.from(wire.RangeResponse.encode({ kvs }));
  const size = usualSize(version.block, version.at, withValue);
  expect([smallSize(size) + size, written(version, withValue)?.toString('hex')]).toEqual([
    theirs.length,
    theirs.toString('hex'),
  ]);
}

const longest = { createRevision: most - 1, modRevision: most, version: most, lease: -1n };

test.each([
  ['shortest', {}],
  ['longest', longest],
  ['counted', { createRevision: 200, modRevision: 20_000, version: 3 }],
  ['leased', { lease: 0xffff_ffffn }],
])('keys and values of all lengths have the bytes of protobufjs, with the %s numbers', (_, numbers) => {
  for (let length = 1; length <= 511; length++) {
    for (const withValue of [true, false]) expectSame(versionOf({ ...numbers, key: text(length) }), withValue);
  }
  for (let length = 0; length <= 759; length++) expectSame(versionOf({ ...numbers, value: text(length) }));
});

test('so have numbers of all lengths', () => {
  for (let bits = 1; bits <= 31; bits++) {
    for (const number of [2 ** (bits - 1), 2 ** bits - 1]) {
      expectSame(versionOf({ createRevision: number, modRevision: number }));
      expectSame(
        versionOf({ createRevision: number, modRevision: most, version: number, lease: BigInt(number) << 32n }),
      );
    }
  }
});

test.each<readonly [string, Partial<VersionContent>]>([
  ['a deletion', { version: 0, createRevision: 0 }],
  ['an empty key', { key: text(0) }],
  ['a long key', { key: text(512) }],
  ['a long value', { value: text(65_536) }],
  ['a late change of a txn', { sub: 128 }],
  ...[0, most + 1, 2 ** 32 + 1].flatMap((number): (readonly [string, Partial<VersionContent>])[] => [
    [`the revision ${number}`, { modRevision: number }],
    [`a creation at ${number}`, { createRevision: number }],
  ]),
  ['a version of 32 bits', { version: most + 1 }],
  ['a version of 33 bits', { version: 2 ** 32 + 1 }],
])('%s is left to the general way', (_, more) => {
  const version = versionOf(more);
  expect([usualSize(version.block, version.at, true), written(version)]).toEqual([0, undefined]);
});

test('nothing is written where it does not fit', () => {
  const version = versionOf({ ...longest, key: text(130), value: text(130) });
  const { length } = written(version) as Buffer;
  expect([written(version, true, length)?.length, written(version, true, length - 1)]).toEqual([length, undefined]);
});
