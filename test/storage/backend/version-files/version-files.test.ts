/**
 * A backend with version files returns the records that were written, and reclaims the space of swept ones.
 * @module-tag slow
 */

import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import type { RecordOrPack } from '../../../../src/core/store/backend.ts';
import type { BackendSnapshot } from '../../../../src/storage/backend/leveldb/store.ts';
import { VersionFiles } from '../../../../src/storage/backend/version-files/version-files.ts';
import { del, put } from '../../../core/state/support/commands.ts';
import { BackendFixture, dumpRecords, fileBytes } from './fixture.ts';

test.each([0, 1, 20])('random changes round-trip, with %i writes before the first version file', async (before) => {
  const prng = new Prng(BigInt(before), 'version files');
  const fixture = await BackendFixture.create();
  const held: [BackendSnapshot<RecordOrPack>, string[]][] = [];
  for (let round = 0; round < 120; round++) {
    fixture.change(prng);
    await fixture.write({ isInFiles: round >= before });
    if (round < before) expect(fixture.paths).toEqual([]);
    if (prng.chance(0.15)) held.push([fixture.backend.snapshot(), fixture.expected]);
    if (prng.chance(0.03)) await fixture.backend.compact();
    if (round % 15 < 14) continue;
    for (const [snapshot, expected] of held.splice(0)) {
      expect(await dumpRecords(snapshot.chunks())).toEqual(expected);
      await snapshot.close();
    }
    expect(await dumpRecords(fixture.backend.scan())).toEqual(fixture.expected);
    expect(await fixture.reopen()).toBe(fixture.machine.digest());
  }
  expect(fixture.paths.length).toBeGreaterThan(1);
});

test('a batch of many runs round-trips, including a value larger than a run', async () => {
  const fixture = await BackendFixture.create();
  fixture.fill(5_000, 'a');
  fixture.driver.do(put('large', '\xff'.repeat(5_000_000)));
  fixture.fill(3_000, 'b', 2);
  fixture.compact();
  await fixture.write();
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  expect(await dumpRecords(fixture.backend.scan())).toEqual(fixture.expected);
});

test('files that are mostly swept shrink without a further write', async () => {
  const fixture = await BackendFixture.create();
  for (let round = 0; round < 40; round++) {
    fixture.fill(40, 'a');
    fixture.driver.do(put(`kept${round}`, 'k'.repeat(1_000)));
    await fixture.write();
  }
  expect(fixture.bytesInFiles).toBeGreaterThan(1_600_000);
  fixture.compact();
  await fixture.write();
  await vi.waitFor(() => expect(fixture.bytesInFiles).toBeLessThan(2 * 80_000), 20_000);
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
});

test('small writes and many starts leave few files, and little padding', async () => {
  const fixture = await BackendFixture.create();
  for (let round = 0; round < 100; round++) {
    if (round % 10 === 0) await fixture.reopen();
    fixture.driver.do(put(`k${round}`, 'v'));
    await fixture.write();
  }
  await vi.waitFor(() => expect(fixture.paths.length).toBeLessThanOrEqual(2), 20_000);
  expect(fixture.bytesInFiles).toBeLessThan(2 * fileBytes);
});

test('after a defragmentation no file has a swept value, once its last reader has ended', async () => {
  const fixture = await BackendFixture.create();
  const hasSecret = (): boolean => fixture.paths.some((path) => readFileSync(path).includes('the secret'));
  fixture.driver.entry(put('s', 'the secret'), del('s'));
  fixture.fill(20, 'a');
  await fixture.write();
  const earlier = fixture.backend.snapshot();
  fixture.compact();
  await fixture.write();
  await fixture.backend.compact();
  const later = fixture.backend.snapshot();
  expect(hasSecret()).toBe(true);
  await earlier.close();
  await vi.waitFor(() => expect(hasSecret()).toBe(false), 20_000);
  expect(await dumpRecords(later.chunks())).toEqual(fixture.expected);
  await later.close();
});

test('a defragmentation finishes even if later writes leave more to merge', async () => {
  const fixture = await BackendFixture.create();
  let mergesLeft = 100;
  const merge = vi.spyOn(VersionFiles.prototype, 'merge').mockImplementation(async () => --mergesLeft > 0);
  const isClean = await fixture.backend.compact();
  merge.mockRestore();
  expect([isClean, mergesLeft]).toEqual([true, 99]);
});

test('a reader retains the files of its snapshot, but no later ones', async () => {
  const fixture = await BackendFixture.create();
  fixture.fill(40, 'a');
  await fixture.write();
  const [reader, expected] = [fixture.backend.snapshot(), fixture.expected];
  for (let round = 0; round < 10; round++) {
    fixture.fill(40, 'b');
    fixture.compact();
    await fixture.write();
  }
  await vi.waitFor(() => expect(fixture.paths).toHaveLength(2), 20_000);
  expect(await dumpRecords(reader.chunks())).toEqual(expected);
  await reader.close();
});

test('the bytes of a file and of the catalog are frozen', async () => {
  const fixture = await BackendFixture.create();
  fixture.driver.entry(put('k', 'old'), put('k', 'new'));
  fixture.compact();
  await fixture.write();
  const file = readFileSync(fixture.paths[0] as string);
  expect(file.length).toBe(4_096);
  expect(
    file
      .toString('hex')
      .replace(/(00)+$/, '')
      .match(/.{1,98}/g),
  ).toMatchInlineSnapshot(`
    [
      "00000066000000310200000000000000020000000000000000000000020000000000000001000000000000000000000001",
      "6b6f6c64000000310200000000000000030000000000000000000000020000000000000002000000000000000000000001",
      "6b6e657730626c9e",
    ]
  `);
  expect(await dumpRecords(fixture.backend.level.range(Uint8Array.of(2), Uint8Array.of(3)))).toMatchInlineSnapshot(`
    [
      "02ff00000000000000020000000000000000 0000000000000002000000007180b490",
      "02ff000000000000000200000000ffffffff 00000000000000010000000000001000000000000000003100000001aa3353a8",
    ]
  `);
});
