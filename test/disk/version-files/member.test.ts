/**
 * A member has version files only where they close no way back, and IDENTITY says so first (D5). It guards their merges.
 * @module-tag slow
 */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { sharedDataFormat } from '../../../src/base/data-format.ts';
import { createMember } from '../../../src/disk/data-dir.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../../src/disk/data-paths.ts';
import { nextBoot, writeIdentity } from '../../../src/disk/identity.ts';
import type { ImageBatch } from '../../../src/store/image.ts';
import { scratchDirectory } from '../scratch.ts';
import {
  boot,
  creation,
  generationOf,
  machineAt,
  memberId,
  membership,
  recordsAt,
  run,
  writeImage,
} from '../small-member.ts';

async function memberIn(dataFormat: number): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...creation, dataFormat });
  return paths;
}

async function found(paths: DataPaths): Promise<{ format: number; hasFiles: boolean; digest: string }> {
  const { identity, machine, disks } = await boot(paths);
  await disks.close();
  const hasFiles = readdirSync(generationOf(paths, identity.generation).image).some((name) =>
    name.endsWith('.versions'),
  );
  return { format: identity.dataFormat, hasFiles, digest: machine.digest() };
}

test.each([
  [1, 1],
  [3, 3],
  [4, 5],
])('a directory in format %i has %i after a write, and asks no more of other members', async (before, format) => {
  const paths = await memberIn(before);
  const digest = await run(paths, { upTo: 20, imageEvery: 10 });
  expect(await found(paths)).toEqual({ format, hasFiles: format === 5, digest });
  expect(sharedDataFormat(format)).toBe(before);
});

test('no file is written until IDENTITY names the format', async () => {
  const paths = await memberIn(4);
  const seam = (step: string): void => {
    if (step === 'rename') throw new Error('a crash');
  };
  const { disks } = await boot(paths, { seam });
  await expect(writeImage(disks, machineAt(5).takeImageBatch() as ImageBatch)).rejects.toThrow('a crash');
  await disks.close();
  expect(await found(paths)).toMatchObject({ format: 4, hasFiles: false });
});

test.each([
  [1, 1, 1],
  [1, 4, 5],
  [4, 1, 5],
])('a member in format %i that installs a snapshot of one in %i has %i', async (own, sender, format) => {
  const paths = await memberIn(own);
  const { disks } = await boot(paths);
  const meta = { index: 30, term: 1, configuration: membership.membership.configuration };
  const head = { from: 8n, to: memberId, term: 1, meta };
  await disks.stage.begin(head, sender);
  await disks.stage.chunk(recordsAt(30));
  await disks.stage.end();
  await disks.install(head, { hardState: { term: 1, vote: 0n, commit: 30 }, entries: [] });
  await disks.close();
  expect(await found(paths)).toEqual({ format, hasFiles: format === 5, digest: machineAt(30).digest() });
});

/** Each start has left a small file, so a merge is due. */
async function withTwoFiles(): Promise<DataPaths> {
  const paths = await memberIn(4);
  for (const upTo of [10, 20]) await run(paths, { upTo, imageEvery: 10 });
  return paths;
}

test('a member merges nothing once IDENTITY names a later start', async () => {
  const paths = await withTwoFiles();
  const { disks, identity } = await boot(paths);
  await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  await expect(disks.compactImage()).rejects.toThrow('another process has taken');
  await disks.close();
});

test('a file that a merge cannot read is reported for repair', async () => {
  const paths = await withTwoFiles();
  const { disks, repair } = await boot(paths);
  rmSync(join(generationOf(paths).image, '000001.versions'));
  await disks.compactImage();
  await disks.close();
  expect(repair.damage).toContain('000001.versions: it is missing');
});
