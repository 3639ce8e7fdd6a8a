/**
 * A member records the format of version files in IDENTITY before it writes any (D5). Merges check ownership.
 * @module-tag slow
 */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { nextBoot, readIdentity, writeIdentity } from '../../../../src/storage/datadir/identity.ts';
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
} from '../../test-member.ts';

async function createMemberInFormat(dataFormat: number): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...createOptions, dataFormat });
  return paths;
}

async function inspect(paths: DataPaths): Promise<{ format: number; hasFiles: boolean; digest: string }> {
  const { machine, storage } = await boot(paths);
  await storage.close();
  const identity = await readIdentity(memberPaths(paths.member).identity);
  const hasFiles = readdirSync(memberGeneration(paths, identity.generation).backend).some((name) =>
    name.endsWith('.versions'),
  );
  return { format: identity.dataFormat, hasFiles, digest: machine.digest() };
}

test.each([1, 3, 4])('a start raises format %i to 5, and then writes version files', async (before) => {
  const paths = await createMemberInFormat(before);
  expect(await inspect(paths)).toMatchObject({ format: 5, hasFiles: false });
  const digest = await run(paths, { upTo: 20, backendEvery: 10 });
  expect(await inspect(paths)).toEqual({ format: 5, hasFiles: true, digest });
});

test('an installed snapshot is in version files', async () => {
  const paths = await createMemberInFormat(1);
  const { storage } = await boot(paths);
  const meta = { index: 30, term: 1, configuration: membership.membership.configuration };
  const header = { from: 8n, to: memberId, term: 1, meta };
  await storage.stage.begin(header);
  await storage.stage.chunk(recordsAt(30));
  await storage.stage.end();
  await storage.install(header, { hardState: { term: 1, vote: 0n, commit: 30 }, entries: [] });
  await storage.close();
  expect(await inspect(paths)).toEqual({ format: 5, hasFiles: true, digest: machineAt(30).digest() });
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
