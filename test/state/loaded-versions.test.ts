/** WebAssembly sums and writes the versions of a pack as TypeScript does one by one. The digest of a load does not cover what it writes. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { LastKey } from '../../src/base/key-order.ts';
import { finish } from '../../src/base/steps.ts';
import { Viewed } from '../../src/base/viewed.ts';
import { Blocks } from '../../src/state/blocks.ts';
import { RecordSum } from '../../src/state/digest.ts';
import { CRC_BYTES } from '../../src/state/image-fields.ts';
import { LoadedVersions } from '../../src/state/loaded-versions.ts';
import { ASCENDS, BEGINS, PLAIN_SHIFT } from '../../src/state/version-marks.ts';
import { sumsInOrder } from '../../src/state/version-pack.ts';
import {
  FIELD,
  VERSION_FAMILY,
  VERSION_HEAD_BYTES,
  VERSION_KEY_BYTES,
  VersionRecord,
} from '../../src/state/version-record.ts';
import { PACK_BYTES } from '../../src/state/wasm/memory.ts';
import { RecordPack } from '../../src/store/record-pack.ts';
import { imageWith, packBytesOf, packsIn } from './packs.ts';

const firstPut = {
  modRevision: 2n,
  sub: 0,
  createRevision: 2n,
  version: 1n,
  lease: 0n,
  key: Buffer.from('k') as Uint8Array,
  value: Buffer.alloc(0) as Uint8Array,
};
type Content = typeof firstPut;

/** Also of numbers that no state has. */
function recordOf(fields: Partial<Content>): Buffer {
  const { key, value, sub, lease, ...counts } = { ...firstPut, ...fields };
  const head = Buffer.alloc(VERSION_HEAD_BYTES, VERSION_FAMILY);
  for (const [name, count] of Object.entries(counts)) head.writeBigUInt64BE(count, FIELD[name as keyof typeof counts]);
  head.writeUInt32BE(sub, FIELD.sub);
  head.writeBigInt64BE(lease, FIELD.lease);
  head.writeUInt32BE(key.length, FIELD.keyLength);
  return Buffer.concat([head, key, value, Buffer.alloc(CRC_BYTES)]);
}

const bytesOf = (records: readonly Buffer[]): Buffer =>
  packBytesOf(
    records.map((all) => ({ key: all.subarray(0, VERSION_KEY_BYTES), value: all.subarray(VERSION_KEY_BYTES) })),
  );

/** One pack, however large. */
function packOf(records: readonly Buffer[]): RecordPack {
  const bytes = bytesOf(records);
  return new RecordPack(new Viewed(bytes), 0, bytes.length, records.length);
}

function all(loaded: LoadedVersions): unknown[] {
  const { blocks, runs, contentBytes } = finish(loaded.handing());
  return [
    [loaded.count, contentBytes],
    blocks.map(({ memory, end, usedBytes }) => [Buffer.from(memory).toString('latin1'), end, usedBytes]),
    runs.map(({ places, sorted, wholeFrom }) => [places.join(), sorted.join(), wholeFrom]),
    runs.map(({ marks }) => marks.map((mark) => mark & BEGINS).join()),
  ];
}

function expectAlike(records: readonly Buffer[], packs: readonly RecordPack[], runSize?: number): void {
  const [single, packed] = [0, 1].map(() => new LoadedVersions(new Blocks(), runSize)) as LoadedVersions[];
  const takes = records.every((bytes) =>
    single!.add(new VersionRecord(new Viewed(bytes), 0, bytes.length - CRC_BYTES)),
  );
  expect(packs.every((pack) => packed!.addPack(pack))).toBe(takes);
  expect(all(packed!)).toEqual(all(single!));
}

const count = fc.constantFrom(1n, 1n, 1n, 2n, 2n, 2n ** 31n, 2n ** 32n - 1n, 2n ** 32n + 1n, 2n ** 53n - 1n);
/** All bits set make a NaN, which a copy of doubles would change. */
const filled = (...lengths: number[]) =>
  fc.oneof(
    fc.uint8Array({ maxLength: 40, size: 'max' }),
    fc
      .tuple(fc.constantFrom(...lengths), fc.constantFrom('ab', '\xff'))
      .map(([size, text]) => Buffer.alloc(size, text, 'latin1')),
  );
const content: fc.Arbitrary<Content> = fc
  .record({
    modRevision: count,
    sub: fc.constantFrom(0, 0, 1, 127, 128, 2 ** 32 - 1),
    createRevision: count,
    version: fc.oneof(count, count, count, fc.constant(0n)),
    lease: fc.constantFrom(0n, 0n, 5n, -6n, 2n ** 32n),
    key: filled(1, 7, 20, 20, 511, 512),
    value: filled(0, 1, 100, 100, 748, 749, 3_000),
  })
  .map((each) =>
    each.version === 0n ? { ...each, createRevision: each.createRevision % 4n, value: Buffer.alloc(0) } : each,
  );

test('versions of a pack need no object, but for the first of a block', () => {
  const loaded = new LoadedVersions(new Blocks(true));
  const add = vi.spyOn(loaded, 'add');
  for (const pack of packsIn(packBytesOf(imageWith(Array<number>(600).fill(100)).versions))) loaded.addPack(pack);
  const others = [{ version: 0n }, { version: 5n, lease: 7n }, { sub: 200 }, { modRevision: 2n ** 40n }];
  loaded.addPack(packOf(others.map(recordOf)));
  expect([loaded.count, add.mock.calls.length]).toEqual([604, 1]);
});

test('D3: versions of packs give the blocks and runs that they give one by one', { tags: ['slow'] }, () => {
  const contents = fc.array(content, { minLength: 1, maxLength: 150, size: 'max' });
  const trial = fc.property(contents, fc.integer({ min: 1, max: 200 }), (drawn, runSize) => {
    const records = drawn.map(recordOf);
    expectAlike(records, packsIn(bytesOf(records)), runSize);
  });
  fc.assert(trial, { numRuns: 200 });
});

test.each<[string, Partial<Content>]>([
  ['the longest narrow value', { value: Buffer.alloc(65_535, 'v') }],
  ['a wide value', { value: Buffer.alloc(65_536, 'v') }],
  ['a value that is kept apart', { value: Buffer.alloc(PACK_BYTES + 1, 'v') }],
  ['an unknown cause', { version: 0n, createRevision: 4n }],
  ['a cause in the high word', { version: 0n, createRevision: 2n ** 32n }],
  ['a version in the high word', { version: 2n ** 32n }],
  ...[53n, 55n, 56n, 63n].flatMap((bit) =>
    ['modRevision', 'createRevision', 'version'].map((name): [string, Partial<Content>] => [
      `bit ${bit} of ${name}`,
      { [name]: 2n ** bit + 1n },
    ]),
  ),
])('D3: a pack with %s is taken or refused as its records are', (_, fields) => {
  // So many that the open block has room for it.
  const before = Array.from({ length: 300 }, () => recordOf({ value: Buffer.alloc(1_000) }));
  const records = [{}, fields, {}].map(recordOf);
  expectAlike([...before, ...records], [...packsIn(bytesOf(before)), packOf(records)]);
});

test('D3: a pack of the smallest records, whose versions are larger, is taken up to any size', () => {
  const record = recordOf({ key: Buffer.from('k'), sub: 128, version: 2n, lease: 1n });
  const most = Math.floor(PACK_BYTES / record.length);
  for (const length of [most, most + 1]) {
    const records = Array<Buffer>(length).fill(record);
    expectAlike(Array<Buffer[]>(4).fill(records).flat(), Array<RecordPack>(4).fill(packOf(records)));
  }
});

test('W3: a gap in history is found between any two changes, wherever a pack ends', () => {
  const revisions = [5n, 6n, 7n, 2n ** 32n - 1n, 2n ** 32n, 2n ** 32n + 5n, 2n ** 32n + 6n, 2n ** 33n];
  const changes = revisions.flatMap((modRevision) => [0, 1, 2].map((sub) => recordOf({ modRevision, sub })));
  for (const one of changes)
    for (const other of changes) {
      const records = [recordOf({}), one, other];
      expectAlike(records, [packOf(records)]);
      expectAlike(records, [packOf(records.slice(0, 2)), packOf([other])]);
    }
});

test('a version is marked if its key is short, and above the one before it', () => {
  const tail = fc.array(fc.constantFrom(0, 1, 255), { maxLength: 3 });
  const key = fc
    .tuple(fc.constantFrom(0, 14, 15, 16, 31, 253, 254), tail)
    .map(([shared, bytes]) => Buffer.concat([Buffer.alloc(shared, 1), Buffer.from(bytes)]));
  const trial = fc.property(
    fc.array(fc.record({ key, value: tail.map((bytes) => Buffer.from(bytes)) }), { maxLength: 50, size: 'max' }),
    (drawn) => {
      const loaded = new LoadedVersions(new Blocks(true));
      loaded.addPack(packOf([{}, ...drawn].map(recordOf)));
      const marked = Array.from(finish(loaded.handing()).runs[0]!.marks.subarray(1), (mark) => (mark & ASCENDS) !== 0);
      expect(marked).toEqual(
        drawn.map(({ key }, at) => at > 0 && key.length <= 255 && key.compare(drawn[at - 1]!.key) > 0),
      );
    },
  );
  fc.assert(trial, { numRuns: 200 });
});

test('a version is marked with the length of a short key if it is a first put without a lease', () => {
  const key = fc.constantFrom(1, 255, 256, 257).map((length) => Buffer.alloc(length));
  const trial = fc.property(fc.array(fc.tuple(content, key), { maxLength: 50, size: 'max' }), (drawn) => {
    const loaded = new LoadedVersions(new Blocks(true));
    const contents = drawn.map(([each, bytes]) => ({ ...each, key: bytes }));
    for (const each of [{}, ...contents]) loaded.addPack(packOf([recordOf(each)]));
    const lengths = Array.from(finish(loaded.handing()).runs[0]!.marks.subarray(1), (mark) => mark >>> PLAIN_SHIFT);
    const isPlain = (each: Content): boolean =>
      each.version === 1n && each.createRevision === each.modRevision && each.lease === 0n && each.key.length <= 255;
    expect(lengths).toEqual(contents.map((each) => (isPlain(each) ? each.key.length : 0)));
  });
  fc.assert(trial, { numRuns: 200 });
});

test('S2: the sum of a pack is that of its records', () => {
  const trial = fc.property(fc.array(content, { minLength: 1, maxLength: 100, size: 'max' }), (drawn) => {
    const records = drawn.map((each, at) => recordOf({ ...each, modRevision: BigInt(at) }));
    const [single, packed, lastKey] = [new RecordSum(), new RecordSum(), new LastKey()];
    for (const bytes of records) single.add(bytes, 0, bytes.length - CRC_BYTES);
    expect(packsIn(bytesOf(records)).every((pack) => sumsInOrder(pack, packed, lastKey))).toBe(true);
    expect(packed.hex()).toBe(single.hex());
  });
  fc.assert(trial, { numRuns: 200 });
});
