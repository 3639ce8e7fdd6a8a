/**
 * An image with version files has the records that were written, and gives back the space of those that were swept.
 * @module-tag slow
 */

import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { ImageSnapshot } from '../../../src/disk/level-image.ts';
import { VersionFiles } from '../../../src/disk/version-files/version-files.ts';
import type { ImagePiece } from '../../../src/store/image.ts';
import { del, put } from '../../state/commands.ts';
import { fileBytes, Subject, textsOf } from './subject.ts';

test.each([0, 1, 20])(
  'random changes, of which %i writes came before the first file, read as they were written',
  async (before) => {
    const prng = new Prng(BigInt(before), 'version files');
    const subject = await Subject.create();
    const held: [ImageSnapshot<ImagePiece>, string[]][] = [];
    for (let round = 0; round < 120; round++) {
      subject.image.mayUseFiles = round >= before;
      subject.change(prng);
      await subject.write();
      if (round < before) expect(subject.paths).toEqual([]);
      if (prng.chance(0.15)) held.push([subject.image.snapshot(), subject.wanted]);
      if (prng.chance(0.03)) await subject.image.compact();
      if (round % 15 < 14) continue;
      for (const [snapshot, wanted] of held.splice(0)) {
        expect(await textsOf(snapshot.chunks())).toEqual(wanted);
        await snapshot.close();
      }
      expect(await textsOf(subject.image.scan())).toEqual(subject.wanted);
      expect(await subject.reopen()).toBe(subject.machine.digest());
    }
    expect(subject.paths.length).toBeGreaterThan(1);
  },
);

test('a batch of many runs, with a value larger than one, is whole', async () => {
  const subject = await Subject.create();
  subject.fill(5_000, 'a');
  subject.feeder.do(put('large', '\xff'.repeat(5_000_000)));
  subject.fill(3_000, 'b', 2);
  subject.compact();
  await subject.write();
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(await textsOf(subject.image.scan())).toEqual(subject.wanted);
});

test('files that are mostly swept shrink without a further write', async () => {
  const subject = await Subject.create();
  for (let round = 0; round < 40; round++) {
    subject.fill(40, 'a');
    subject.feeder.do(put(`kept${round}`, 'k'.repeat(1_000)));
    await subject.write();
  }
  expect(subject.bytesInFiles).toBeGreaterThan(1_600_000);
  subject.compact();
  await subject.write();
  await vi.waitFor(() => expect(subject.bytesInFiles).toBeLessThan(2 * 80_000), 20_000);
  expect(await subject.reopen()).toBe(subject.machine.digest());
});

test('small writes and many starts leave few files, and little padding', async () => {
  const subject = await Subject.create();
  for (let round = 0; round < 100; round++) {
    if (round % 10 === 0) await subject.reopen();
    subject.feeder.do(put(`k${round}`, 'v'));
    await subject.write();
  }
  await vi.waitFor(() => expect(subject.paths.length).toBeLessThanOrEqual(2), 20_000);
  expect(subject.bytesInFiles).toBeLessThan(2 * fileBytes);
});

test('after a defragmentation no file has a swept value, once its last reader has ended', async () => {
  const subject = await Subject.create();
  const hasSecret = (): boolean => subject.paths.some((path) => readFileSync(path).includes('the secret'));
  subject.feeder.entry(put('s', 'the secret'), del('s'));
  subject.fill(20, 'a');
  await subject.write();
  const earlier = subject.image.snapshot();
  subject.compact();
  await subject.write();
  await subject.image.compact();
  const later = subject.image.snapshot();
  expect(hasSecret()).toBe(true);
  await earlier.close();
  await vi.waitFor(() => expect(hasSecret()).toBe(false), 20_000);
  expect(await textsOf(later.chunks())).toEqual(subject.wanted);
  await later.close();
});

test('a defragmentation ends with its own work, though later writes leave more to merge', async () => {
  const subject = await Subject.create();
  let mergesLeft = 100;
  const merge = vi.spyOn(VersionFiles.prototype, 'merge').mockImplementation(async () => --mergesLeft > 0);
  const isClean = await subject.image.compact();
  merge.mockRestore();
  expect([isClean, mergesLeft]).toEqual([true, 99]);
});

test('a reader keeps the files of its moment, and no later ones', async () => {
  const subject = await Subject.create();
  subject.fill(40, 'a');
  await subject.write();
  const [reader, wanted] = [subject.image.snapshot(), subject.wanted];
  for (let round = 0; round < 10; round++) {
    subject.fill(40, 'b');
    subject.compact();
    await subject.write();
  }
  await vi.waitFor(() => expect(subject.paths).toHaveLength(2), 20_000);
  expect(await textsOf(reader.chunks())).toEqual(wanted);
  await reader.close();
});

test('the bytes of a file and of the catalog are frozen', async () => {
  const subject = await Subject.create();
  subject.feeder.entry(put('k', 'old'), put('k', 'new'));
  subject.compact();
  await subject.write();
  const file = readFileSync(subject.paths[0] as string);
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
  expect(await textsOf(subject.image.level.range(Uint8Array.of(2), Uint8Array.of(3)))).toMatchInlineSnapshot(`
    [
      "02ff00000000000000020000000000000000 0000000000000002000000007180b490",
      "02ff000000000000000200000000ffffffff 00000000000000010000000000001000000000000000003100000001aa3353a8",
    ]
  `);
});
