/** The short way for usual versions of a pack writes what the general one does. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { finish } from '../../src/base/steps.ts';
import { Viewed } from '../../src/base/viewed.ts';
import { Blocks } from '../../src/state/blocks.ts';
import { CRC_BYTES } from '../../src/state/image-fields.ts';
import { versionRecordBytes, writeVersionRecord } from '../../src/state/image-records.ts';
import type { VersionContent } from '../../src/state/key-version.ts';
import { LoadedVersions } from '../../src/state/loaded-versions.ts';
import { ASCENDS, BEGINS } from '../../src/state/version-marks.ts';
import { VERSION_KEY_BYTES, VersionRecord } from '../../src/state/version-record.ts';
import { loneVersion } from '../../src/state/version-writer.ts';
import { imageWith, packBytesOf, packsIn } from './packs.ts';

const count = fc.constantFrom(1, 1, 1, 2, 2, 2 ** 31, 2 ** 32 - 1, 2 ** 32 + 1);
/** All bits set make a NaN, which a copy of doubles would change. */
const filled = (...lengths: number[]) =>
  fc
    .tuple(fc.constantFrom(...lengths), fc.constantFrom('ab', '\xff'))
    .map(([size, text]) => Buffer.alloc(size, text, 'latin1'));
const content: fc.Arbitrary<VersionContent> = fc
  .record({
    modRevision: count,
    sub: fc.constantFrom(0, 0, 1, 127, 128),
    createRevision: count,
    version: fc.oneof(count, count, count, fc.constant(0)),
    lease: fc.constantFrom(0n, 0n, 5n, -6n, 2n ** 32n),
    key: filled(1, 7, 20, 20, 511, 512),
    value: filled(0, 1, 100, 100, 748, 749, 3_000),
  })
  .map((each) => (each.version === 0 ? { ...each, createRevision: 1, value: Buffer.alloc(0) } : each));

function recordOf(of: VersionContent): Viewed {
  const version = loneVersion(of);
  const room = new Viewed(Buffer.alloc(versionRecordBytes(version)));
  writeVersionRecord(room, 0, version);
  return room;
}

const split = ({ bytes }: Viewed) => ({
  key: bytes.subarray(0, VERSION_KEY_BYTES),
  value: bytes.subarray(VERSION_KEY_BYTES),
});
const firstPut = { modRevision: 2, createRevision: 2, version: 1, lease: 0n, value: Buffer.alloc(0) };

test('usual versions of a pack need no object, but for the first of a block', () => {
  const loaded = new LoadedVersions(new Blocks(true), 9);
  const add = vi.spyOn(loaded, 'add');
  for (const pack of packsIn(packBytesOf(imageWith(Array<number>(600).fill(100)).versions))) loaded.addPack(pack);
  expect([loaded.count, add.mock.calls.length]).toEqual([600, 1]);
});

test('a usual version is marked if its key is short, and not below the one before it', () => {
  const keys = ['a', 'b', 'c', 'c', 'ca', 'c', 'd'.repeat(256), 'e'.repeat(257), 'f', 'e'];
  const records = keys.map((key, sub) => recordOf({ ...firstPut, sub, key: Buffer.from(key) }));
  const loaded = new LoadedVersions(new Blocks(), 9);
  for (const pack of packsIn(packBytesOf(records.map(split)))) loaded.addPack(pack);
  const marked = finish(loaded.handing()).runs.flatMap(({ marks }) => Array.from(marks, (mark) => mark & ASCENDS));
  expect(keys.filter((_, at) => marked[at] !== 0)).toEqual(['c', 'c', 'ca', 'd'.repeat(256), 'f']);
});

test('D3: versions of packs give the blocks and runs that they give one by one', () => {
  const all = (loaded: LoadedVersions): unknown[] => {
    const { blocks, runs, contentBytes } = finish(loaded.handing());
    return [
      [loaded.count, contentBytes],
      blocks.map(({ memory, end, usedBytes }) => [Buffer.from(memory).toString('latin1'), end, usedBytes]),
      runs.map(({ places, sorted, wholeFrom }) => [places.join(), sorted.join(), wholeFrom]),
      runs.map(({ marks }) => marks.map((mark) => mark & BEGINS).join()),
    ];
  };
  const contents = fc.array(content, { minLength: 1, maxLength: 150, size: 'max' });
  const trial = fc.property(contents, fc.integer({ min: 1, max: 200 }), (drawn, runSize) => {
    const records = drawn.map(recordOf);
    const [single, packed] = [
      new LoadedVersions(new Blocks(), 9, runSize),
      new LoadedVersions(new Blocks(), 9, runSize),
    ];
    for (const room of records) single.add(new VersionRecord(room, 0, room.bytes.length - CRC_BYTES));
    for (const pack of packsIn(packBytesOf(records.map(split)))) packed.addPack(pack);
    expect(packed.count).toBe(drawn.length);
    expect(all(packed)).toEqual(all(single));
  });
  fc.assert(trial, { numRuns: 200 });
});
