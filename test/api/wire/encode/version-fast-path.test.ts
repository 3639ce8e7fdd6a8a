/** Compares the fast path for key versions with protobufjs, across all varint length boundaries. */
import { expect, test } from 'vitest';
import { fastVersionSize, putVersionFast, smallFieldSize } from '../../../../src/api/wire/encode/version-fast-path.ts';
import { wire } from '../../../../src/api/wire/messages.ts';
import type { KeyVersion, VersionContent } from '../../../../src/store/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../../../src/store/mvcc/memory/version-writer.ts';
import { toKeyValue } from '../../../../src/store/mvcc/results.ts';
import { rangeResponse } from './reference-responses.ts';

const int32Max = 2 ** 31 - 1;
const start = 5;
const filler = 0xaa;

const text = (length: number): Uint8Array => Uint8Array.from({ length }, (_, at) => 1 + (at % 251));
const defaults = { key: text(9), value: text(20), sub: 0, createRevision: 7, modRevision: 7, version: 1, lease: 0n };
const createVersion = (more: Partial<VersionContent>): KeyVersion => createDetachedVersion({ ...defaults, ...more });

/** Returns the encoded field, if any, and checks that no other byte changed. */
function encodeFast({ block, at }: KeyVersion, withValue = true, capacity = 1_000): Buffer | undefined {
  const buffer = Buffer.alloc(start + capacity, filler);
  const end = putVersionFast({ buffer, view: new DataView(buffer.buffer), offset: start }, 2, block, at, withValue);
  const others = Buffer.concat([buffer.subarray(0, start), buffer.subarray(Math.max(start, end))]);
  expect(others.equals(Buffer.alloc(others.length, filler))).toBe(true);
  return end === 0 ? undefined : buffer.subarray(start, end);
}

function expectSame(version: KeyVersion, withValue = true): void {
  const { kvs = [] } = rangeResponse(
    { type: 'range', kvs: [toKeyValue(version, withValue)], more: false, count: 1 },
    {},
  );
  const theirs = Buffer.from(wire.RangeResponse.encode({ kvs }));
  const size = fastVersionSize(version.block, version.at, withValue);
  expect([smallFieldSize(size) + size, encodeFast(version, withValue)?.toString('hex')]).toEqual([
    theirs.length,
    theirs.toString('hex'),
  ]);
}

const longest = { createRevision: int32Max - 1, modRevision: int32Max, version: int32Max, lease: -1n };

test.each([
  ['shortest', {}],
  ['longest', longest],
  ['counted', { createRevision: 200, modRevision: 20_000, version: 3 }],
  ['leased', { lease: 0xffff_ffffn }],
])('keys and values of all lengths match protobufjs, with the %s numbers', (_, numbers) => {
  for (let length = 1; length <= 511; length++) {
    for (const withValue of [true, false]) expectSame(createVersion({ ...numbers, key: text(length) }), withValue);
  }
  for (let length = 0; length <= 759; length++) expectSame(createVersion({ ...numbers, value: text(length) }));
});

test('numbers of all lengths match protobufjs', () => {
  for (let bits = 1; bits <= 31; bits++) {
    for (const number of [2 ** (bits - 1), 2 ** bits - 1]) {
      expectSame(createVersion({ createRevision: number, modRevision: number }));
      expectSame(
        createVersion({ createRevision: number, modRevision: int32Max, version: number, lease: BigInt(number) << 32n }),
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
  ...[0, int32Max + 1, 2 ** 32 + 1].flatMap((number): (readonly [string, Partial<VersionContent>])[] => [
    [`the revision ${number}`, { modRevision: number }],
    [`a creation at ${number}`, { createRevision: number }],
  ]),
  ['a version of 32 bits', { version: int32Max + 1 }],
  ['a version of 33 bits', { version: 2 ** 32 + 1 }],
])('%s falls back to the general encoder', (_, more) => {
  const version = createVersion(more);
  expect([fastVersionSize(version.block, version.at, true), encodeFast(version)]).toEqual([0, undefined]);
});

test('nothing is written where it does not fit', () => {
  const version = createVersion({ ...longest, key: text(130), value: text(130) });
  const { length } = encodeFast(version) as Buffer;
  expect([encodeFast(version, true, length)?.length, encodeFast(version, true, length - 1)]).toEqual([
    length,
    undefined,
  ]);
});
