/** Packed versions are equivalent to individual records, and are verified as strictly. */
import { expect, test } from 'vitest';
import { crc32 } from '../../../../src/base/binary/crc.ts';
import { LastKey } from '../../../../src/base/binary/key-order.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { loadStateInSteps } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendRecord, RecordOrPack } from '../../../../src/core/store/backend.ts';
import { RecordPack } from '../../../../src/core/store/records/record-pack.ts';
import { RecordSum } from '../../../../src/core/store/records/record-sum.ts';
import { addPackToSum, unpackRecords } from '../../../../src/core/store/records/version-pack.ts';
import { MachineDriver, put } from '../../state/support/commands.ts';
import { encodePack, parsePacks, recordsWithValues } from '../../state/support/packs.ts';

/** Returns the loaded state's digest, or the corruption message. */
function load(...items: RecordOrPack[]): string {
  const machine = runToCompletion(loadStateInSteps(items));
  return machine instanceof StateMachine ? machine.digest() : machine.message;
}

test('D3: a batch groups its versions into few packs, including deferred versions', () => {
  const driver = new MachineDriver(new StateMachine());
  driver.entry(...Array.from({ length: 10_000 }, (_, n) => put(`k${n}`, 'v'.repeat(1_000))));
  const { ops } = driver.machine.takeBackendBatch()!;
  const packs = [...ops.packed!()].filter((item) => item instanceof RecordPack);
  expect(packs.length).toBeLessThan(100);
  expect([ops.length, packs.reduce((sum, { count }) => sum + count, 0)]).toEqual([10_001, 10_000]);
  expect(load([...ops].at(-1) as BackendRecord, ...packs)).toBe(driver.machine.digest());
});

test('packs that are read are limited in records and bytes, and a load pauses after each', () => {
  const { meta, versions, digest } = recordsWithValues([
    ...Array<number>(600).fill(0),
    200_000,
    50_000,
    50_000,
    50_000,
  ]);
  const packs = parsePacks(encodePack(versions));
  expect(packs.map(({ count }) => count)).toEqual([500, 100, 1, 2, 1]);
  expect([...loadStateInSteps([meta, ...packs])][1]).toBeGreaterThanOrEqual(500);
  expect(load(meta, ...packs)).toBe(digest);
});

test('unpacking adds checksums without modifying the pack', () => {
  const { versions } = recordsWithValues([0, 5, 5_000]);
  const bytes = encodePack(versions);
  const records = unpackRecords(parsePacks(bytes)).map(({ key, value }) => Buffer.concat([key, value]));
  expect(records.map((each) => each.readUInt32BE(each.length - 4) === crc32(each.subarray(0, -4)))).toEqual([
    true,
    true,
    true,
  ]);
  expect(bytes).toEqual(encodePack(versions));
});

test('S2: every bit flip and truncation of a pack is reported as corruption', { tags: ['slow'] }, () => {
  const { meta, versions } = recordsWithValues([0, 5, 20]);
  const bytes = encodePack(versions);
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const changed = Buffer.from(bytes);
    changed[bit >>> 3]! ^= 1 << (bit & 7);
    for (const wrong of [changed, bytes.subarray(0, bit >>> 3)]) {
      expect(load(meta, ...parsePacks(wrong))).toMatch(/digest of the records|out of order/);
    }
  }
});

test('S2: out-of-order versions are detected within packs, between packs and next to single records', () => {
  const { meta, versions, digest } = recordsWithValues([1, 1, 1]);
  const [a, b, c] = versions as [BackendRecord, BackendRecord, BackendRecord];
  const pack = (...some: BackendRecord[]): RecordPack => parsePacks(encodePack(some))[0]!;
  expect(load(meta, a, pack(b), c)).toBe(digest);
  for (const items of [[pack(a, c, b)], [pack(a, c), pack(b)], [b, pack(a, c)], [pack(a, c), b], [pack(a, a)]]) {
    expect(load(meta, ...items)).toMatch(/out of order/);
  }
});

test('S2: the order check compares all three words of a record key as unsigned', () => {
  const [version] = recordsWithValues([1]).versions as [BackendRecord];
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
  // Every pack ends with the highest key, so only the first two records decide the result.
  const last = versions.pop() as BackendRecord;
  for (const [i, one] of versions.entries()) {
    for (const [j, other] of versions.entries()) {
      expect(addPackToSum(parsePacks(encodePack([one, other, last]))[0]!, new RecordSum(), new LastKey())).toBe(i < j);
    }
  }
});
