/** The snapshot file (formats.md): all that the image has, of one moment, and no damaged image; and merging tables. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { openSnapshotFile, snapshotPieceBytes } from '../../src/disk/snapshot-file.ts';
import { ImageUnreadable } from '../../src/disk/snapshot-read.ts';
import { EtcdFile } from '../../src/etcd-file/reader.ts';
import { readRevisionKey } from '../../src/etcd-file/records.ts';
import { EtcdState } from '../../src/etcd-file/state.ts';
import { type Contents, MachineContents } from '../../src/restore/contents.ts';
import type { Command } from '../../src/state/command.ts';
import { keyValueOf } from '../../src/state/found.ts';
import { Machine } from '../../src/state/machine.ts';
import type { ImageBatch, ImageRecord } from '../../src/store/image.ts';
import { fileBytes } from '../etcd-file/file-of.ts';
import { entryOf, randomLog } from '../state/commands.ts';
import { scratchDirectory } from './scratch.ts';
import { entryAt, machineAt } from './small-member.ts';

function write(image: DiskImage, batch: ImageBatch): Promise<void> {
  return new Promise((resolve, reject) => image.write(batch, (error) => (error ? reject(error) : resolve())));
}

async function imageOf(machine: Machine): Promise<DiskImage> {
  const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  const batch = machine.takeImageBatch();
  if (batch !== undefined) await write(image, batch);
  return image;
}

async function read(image: DiskImage, leasesPerRange?: number): Promise<Buffer> {
  const file = await openSnapshotFile(image, leasesPerRange);
  const pieces: Buffer[] = [];
  for await (const piece of file.pieces()) pieces.push(piece);
  await file.close();
  for (const piece of pieces.slice(0, -1)) expect(piece.length).toBe(snapshotPieceBytes);
  const body = Buffer.concat(pieces);
  expect([body.length, body.length % 512]).toEqual([file.totalBytes, 0]);
  return body;
}

/** Keys with their versions and leases, whose times are rounded up to seconds in files. */
function contentsOf(contents: Contents): unknown {
  const seconds = (ms: number): number => Math.ceil(ms / 1_000);
  const leases = [...contents.leases()].map((one) => [one.id, seconds(one.grantedMs), seconds(one.remainingMs)]);
  const versions = [...contents.versions()].map((each) => [each.key, keyValueOf(each)] as const);
  return [contents.revision, leases, versions.sort(([a], [b]) => (a < b ? -1 : 1))];
}

const stateOf = (file: Buffer): EtcdState => new EtcdState(new EtcdFile(fileBytes(file)));

describe('a snapshot file', () => {
  test('has keys, history and leases of the image, in the format of etcd', async () => {
    const machine = machineAt(600);
    const image = await imageOf(machine);
    const file = await read(image);
    await image.close();
    expect(contentsOf(stateOf(file))).toEqual(contentsOf(new MachineContents(machine)));
    const changes = [...new EtcdFile(fileBytes(file)).items('key')].map(({ key }) => readRevisionKey(key)?.revision);
    expect(changes).toEqual(Array.from({ length: 599 }, (_, i) => i + 2));
  });

  test('has the same of any state that commands lead to', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const machine = new Machine();
      Array.from(randomLog(new Prng(seed), machine, 60));
      const image = await imageOf(machine);
      const state = stateOf(await read(image));
      await image.close();
      expect(contentsOf(state)).toEqual(contentsOf(new MachineContents(machine)));
    }
  });

  test('has all leases in order, however few are held at a time', async () => {
    const machine = new Machine();
    const prng = new Prng(5);
    const grants = Array.from({ length: 9_000 }, (): Command => {
      const id = (BigInt(prng.uint32()) << 32n) | BigInt(prng.uint32());
      return { type: 'grant', id: BigInt.asIntN(64, id), ttlMs: 1_000 * (1 + prng.below(9_000_000)) };
    });
    machine.apply(entryOf(1, 1, grants));
    const image = await imageOf(machine);
    const [whole, parts] = [await read(image), await read(image, 2_000)];
    await image.close();
    expect(parts.equals(whole)).toBe(true);
    expect([...stateOf(whole).leases()]).toEqual([...new MachineContents(machine).leases()]);
  });

  test('is of the moment when it was opened, whatever is written while it is read', async () => {
    const machine = machineAt(300);
    const image = await imageOf(machine);
    const before = contentsOf(new MachineContents(machine));
    const file = await openSnapshotFile(image);
    const pieces: Buffer[] = [];
    for await (const piece of file.pieces()) {
      pieces.push(piece);
      machine.apply(entryAt(machine.appliedIndex + 1));
      await write(image, machine.takeImageBatch() as ImageBatch);
    }
    await file.close();
    await image.close();
    expect(contentsOf(stateOf(Buffer.concat(pieces)))).toEqual(before);
  });

  test('is not begun of a damaged image, nor of an empty one', async () => {
    const image = await imageOf(machineAt(50));
    await write(image, { ops: [{ key: Uint8Array.of(2, 0), value: Uint8Array.of(1) }], appliedIndex: 51 });
    await expect(openSnapshotFile(image)).rejects.toBeInstanceOf(ImageUnreadable);
    await image.close();
    const empty = await DiskImage.create(join(await scratchDirectory(), 'image'));
    await expect(openSnapshotFile(empty)).rejects.toThrow(/meta record is missing/);
    await empty.close();
  });

  test('that is given up half read frees what was held for it: the image closes', async () => {
    const image = await imageOf(machineAt(600));
    const file = await openSnapshotFile(image);
    for await (const piece of file.pieces()) {
      expect(piece.length).toBe(snapshotPieceBytes);
      break;
    }
    await file.close();
    await image.close();
    expect(image.isOpen).toBe(false);
  });
});

test('merging tables gives back the room of what was deleted, while writes go on', async () => {
  const directory = join(await scratchDirectory(), 'image');
  const image = await DiskImage.create(directory);
  const sizeOf = async (): Promise<number> => {
    const files = (await readdir(directory)).filter((name) => name.endsWith('.ldb'));
    const sizes = await Promise.all(files.map(async (name) => (await stat(join(directory, name))).size));
    return sizes.reduce((sum, size) => sum + size, 0);
  };
  const value = Buffer.alloc(1024, 'x');
  const key = (i: number) => Buffer.from([2, i >> 8, i & 0xff]);
  const ops = Array.from({ length: 8_000 }, (_, i) => ({ key: key(i), value }));
  await write(image, { ops, appliedIndex: 1 });
  await image.compact();
  const before = await sizeOf();
  expect(before).toBeGreaterThan(7 * 1024 * 1024);
  await write(image, { ops: ops.map((op) => ({ key: op.key, value: undefined })), appliedIndex: 2 });
  const [tidied] = await Promise.all([
    image.compact().then(sizeOf),
    write(image, { ops: [{ key: key(9_000), value }], appliedIndex: 3 }),
  ]);
  expect(tidied).toBeLessThan(before / 10);
  const records: ImageRecord[] = [];
  for await (const chunk of image.scan()) records.push(...chunk);
  expect(records.map((record) => [...record.key])).toEqual([[...key(9_000)]]);
  await image.close();
});
