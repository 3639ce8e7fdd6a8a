/** Versions in packs are the same records, and are checked as strictly. */
import { expect, test } from 'vitest';
import { crc32 } from '../../src/base/crc.ts';
import { LastKey } from '../../src/base/key-order.ts';
import { finish } from '../../src/base/steps.ts';
import { RecordSum } from '../../src/state/digest.ts';
import { Machine } from '../../src/state/machine.ts';
import { loadingMachine } from '../../src/state/machine-loader.ts';
import { sumsInOrder, unpacked } from '../../src/state/version-pack.ts';
import { VersionPartLoader } from '../../src/state/version-part.ts';
import type { ImagePiece, ImageRecord } from '../../src/store/image.ts';
import { RecordPack } from '../../src/store/record-pack.ts';
import { Feeder, put } from './commands.ts';
import { imageWith, packBytesOf, packsIn } from './packs.ts';

/** The digest of the state, or the damage. */
function loaded(...pieces: ImagePiece[]): string {
  const machine = finish(loadingMachine(pieces));
  return machine instanceof Machine ? machine.digest() : machine.what;
}

test('D3: a batch has its versions in a few packs, also those beyond what it keeps as records', () => {
  const feeder = new Feeder(new Machine());
  feeder.entry(...Array.from({ length: 10_000 }, (_, n) => put(`k${n}`, 'v'.repeat(1_000))));
  const { ops } = feeder.machine.takeImageBatch()!;
  const packs = [...ops.packed!()].filter((piece) => piece instanceof RecordPack);
  expect(packs.length).toBeLessThan(100);
  expect([ops.length, packs.reduce((sum, { count }) => sum + count, 0)]).toEqual([10_001, 10_000]);
  expect(loaded([...ops].at(-1) as ImageRecord, ...packs)).toBe(feeder.machine.digest());
});

test('packs that are read are limited in records and bytes, and a load pauses after each', () => {
  const { meta, versions, digest } = imageWith([...Array<number>(600).fill(0), 200_000, 50_000, 50_000, 50_000]);
  const packs = packsIn(packBytesOf(versions));
  expect(packs.map(({ count }) => count)).toEqual([500, 100, 1, 2, 1]);
  expect([...loadingMachine([meta, ...packs])][1]).toBeGreaterThanOrEqual(500);
  expect(loaded(meta, ...packs)).toBe(digest);
});

test('records of a pack get their checksums, and the pack stays as it is', () => {
  const { versions } = imageWith([0, 5, 5_000]);
  const bytes = packBytesOf(versions);
  const records = unpacked(packsIn(bytes)).map(({ key, value }) => Buffer.concat([key, value]));
  expect(records.map((each) => each.readUInt32BE(each.length - 4) === crc32(each.subarray(0, -4)))).toEqual([
    true,
    true,
    true,
  ]);
  expect(bytes).toEqual(packBytesOf(versions));
});

test('S2: no changed bit and no cut of a pack gives a state, or throws', { tags: ['slow'] }, () => {
  const { meta, versions } = imageWith([0, 5, 20]);
  const bytes = packBytesOf(versions);
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const changed = Buffer.from(bytes);
    changed[bit >>> 3]! ^= 1 << (bit & 7);
    for (const wrong of [changed, bytes.subarray(0, bit >>> 3)])
      expect(loaded(meta, ...packsIn(wrong))).toMatch(/digest of the records|out of order/);
  }
});

test('S2: versions out of order are damage, in a pack, between packs and beside single records', () => {
  const { meta, versions, digest } = imageWith([1, 1, 1]);
  const [a, b, c] = versions as [ImageRecord, ImageRecord, ImageRecord];
  const pack = (...some: ImageRecord[]): RecordPack => packsIn(packBytesOf(some))[0]!;
  const threadTakes = (pieces: ImagePiece[]): boolean => {
    const part = new VersionPartLoader();
    return pieces.every((piece) => part.add(piece));
  };
  expect([loaded(meta, a, pack(b), c), threadTakes([a, pack(b), c])]).toEqual([digest, true]);
  for (const pieces of [[pack(a, c, b)], [pack(a, c), pack(b)], [b, pack(a, c)], [pack(a, c), b], [pack(a, a)]])
    expect([loaded(meta, ...pieces), threadTakes(pieces)]).toEqual([expect.stringMatching(/out of order/), false]);
});

test('S2: the order in a pack is that of all three words of the record keys, without a sign', () => {
  const [version] = imageWith([1]).versions as [ImageRecord];
  const words = [0, 1, 2 ** 31, 2 ** 32 - 1];
  const versions = words.flatMap((high) =>
    words.flatMap((low) =>
      words.map((sub) => {
        const key = Buffer.from(version.key);
        for (const [at, word] of [high, low, sub].entries()) key.writeUInt32BE(word, 1 + 4 * at);
        return { key, value: version.value };
      }),
    ),
  );
  // The last one keeps the check between packs from deciding.
  const last = versions.pop() as ImageRecord;
  for (const [i, one] of versions.entries())
    for (const [j, other] of versions.entries())
      expect(sumsInOrder(packsIn(packBytesOf([one, other, last]))[0]!, new RecordSum(), new LastKey())).toBe(i < j);
});
