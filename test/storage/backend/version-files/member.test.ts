/**
 * A member uses version files only if that does not prevent a downgrade, and records their format in IDENTITY first
 * (D5). Merges check ownership.
 * @module-tag slow
 */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { sharedDataFormat } from '../../../../src/base/data-format.ts';
import type { BackendBatch } from '../../../../src/core/store/backend.ts';
import { nextBoot, writeIdentity } from '../../../../src/storage/datadir/identity.ts';
import { createMember } from '../../../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../../../src/storage/datadir/paths.ts';
import { scratchDirectory } from '../../scratch.ts';
import {
  boot,
  createOptions,
  machineAt,
  memberGeneration,
  memberId,
  membership,
  recordsAt,
  run,
  writeBackend,
} from '../../test-member.ts';

async function createMemberInFormat(dataFormat: number): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...createOptions, dataFormat });
  return paths;
}

async function inspect(paths: DataPaths): Promise<{ format: number; hasFiles: boolean; digest: string }> {
  const { identity, machine, storage } = await boot(paths);
  await storage.close();
  const hasFiles = readdirSync(memberGeneration(paths, identity.generation).backend).some((name) =>
    name.endsWith('.versions'),
  );
  return { format: identity.dataFormat, hasFiles, digest: machine.digest() };
}

test.each([
  [1, 1],
  [3, 3],
  [4, 5],
])(
  'a directory in format %i is in format %i after a write, and requires no newer format of its peers',
  async (before, format) => {
    const paths = await createMemberInFormat(before);
    const digest = await run(paths, { upTo: 20, backendEvery: 10 });
    expect(await inspect(paths)).toEqual({ format, hasFiles: format === 5, digest });
    expect(sharedDataFormat(format)).toBe(before);
  },
);

test('no file is written until IDENTITY names the format', async () => {
  const paths = await createMemberInFormat(4);
  const hook = (step: string): void => {
    if (step === 'rename') throw new Error('a crash');
  };
  const { storage } = await boot(paths, { hook });
  await expect(writeBackend(storage, machineAt(5).takeBackendBatch() as BackendBatch)).rejects.toThrow('a crash');
  await storage.close();
  expect(await inspect(paths)).toMatchObject({ format: 4, hasFiles: false });
});

test.each([
  [1, 1, 1],
  [1, 4, 5],
  [4, 1, 5],
])('a member in format %i that installs a snapshot in format %i ends in format %i', async (own, sender, format) => {
  const paths = await createMemberInFormat(own);
  const { storage } = await boot(paths);
  const meta = { index: 30, term: 1, configuration: membership.membership.configuration };
  const header = { from: 8n, to: memberId, term: 1, meta };
  await storage.stage.begin(header, sender);
  await storage.stage.chunk(recordsAt(30));
  await storage.stage.end();
  await storage.install(header, { hardState: { term: 1, vote: 0n, commit: 30 }, entries: [] });
  await storage.close();
  expect(await inspect(paths)).toEqual({ format, hasFiles: format === 5, digest: machineAt(30).digest() });
});

/** Each start has left a small file, so a merge is due. */
async function withTwoFiles(): Promise<DataPaths> {
  const paths = await createMemberInFormat(4);
  for (const upTo of [10, 20]) await run(paths, { upTo, backendEvery: 10 });
  return paths;
}

test('a member merges nothing once IDENTITY names a later start', async () => {
  const paths = await withTwoFiles();
  const { storage, identity } = await boot(paths);
  await writeIdentity(memberPaths(paths.member).identity, nextBoot(identity));
  await expect(storage.compactBackend()).rejects.toThrow('another process has taken');
  await storage.close();
});

test('a file that a merge cannot read is reported for repair', async () => {
  const paths = await withTwoFiles();
  const { storage, repair } = await boot(paths);
  rmSync(join(memberGeneration(paths).backend, '000001.versions'));
  await storage.compactBackend();
  await storage.close();
  expect(repair.damage).toContain('000001.versions: it is missing');
});
