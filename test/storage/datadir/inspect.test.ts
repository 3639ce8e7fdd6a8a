import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { formatChecksummed } from '../../../src/storage/datadir/checksummed-text.ts';
import { readIdentity } from '../../../src/storage/datadir/identity.ts';
import { inspectDataDir } from '../../../src/storage/datadir/inspect.ts';
import { disownMember } from '../../../src/storage/datadir/member.ts';
import { dataPaths, memberPaths } from '../../../src/storage/datadir/paths.ts';
import { scratchDirectory } from '../scratch.ts';
import { freshMember, membership, run } from '../test-member.ts';

test('finds no member in an empty or missing directory, and creates nothing', async () => {
  const root = await scratchDirectory();
  expect(await inspectDataDir(dataPaths(root))).toBeUndefined();
  expect(await inspectDataDir(dataPaths(join(root, 'a', 'b')))).toBeUndefined();
  expect(await readdir(root)).toEqual([]);
});

test('identifies the member without starting it', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 5, backendEvery: 5 });
  const { identity, members } = memberPaths(paths.member);
  const expected = await readIdentity(identity);
  expect(expected.boot).toBe(1);
  expect(await inspectDataDir(paths)).toEqual({ identity: expected, membership: membership.membership });
  await rm(members);
  expect(await inspectDataDir(paths)).toEqual({ identity: expected, membership: undefined });
  expect(await readdir(paths.root)).toEqual(['member']);
});

test('rejects damage, a newer format and a disowned directory, naming the file', { tags: ['posix'] }, async () => {
  const paths = await freshMember();
  const { identity, disowned } = memberPaths(paths.member);
  expect(disownMember(paths, 'not booted yet', undefined)).toBe(false);
  expect(disownMember(paths, 'it presented boot 1; restore the newest', await readIdentity(identity))).toBe(true);
  await expect(inspectDataDir(paths)).rejects.toMatchObject({ kind: 'damaged', path: disowned });
  await expect(inspectDataDir(paths)).rejects.toThrow(
    /another boot of this member \(it presented boot 1\); if this is a clone, .*never switch to a clone's directory/,
  );
  await rm(disowned);
  await writeFile(identity, formatChecksummed('identity', 99, []));
  await expect(inspectDataDir(paths)).rejects.toMatchObject({ kind: 'format', path: identity });
  await rm(identity);
  await expect(inspectDataDir(paths)).rejects.toMatchObject({ kind: 'missing', path: identity });
  await writeFile(join(paths.root, 'file'), '');
  await expect(inspectDataDir(dataPaths(join(paths.root, 'file')))).rejects.toMatchObject({ kind: 'fileSystem' });
});

test('recognizes an etcd directory and leaves it unchanged', async () => {
  const paths = dataPaths(await scratchDirectory());
  await mkdir(join(paths.member, 'snap'), { recursive: true });
  await mkdir(join(paths.member, 'wal'));
  await writeFile(join(paths.member, 'snap', 'db'), 'bbolt');
  const rejected = inspectDataDir(paths);
  await expect(rejected).rejects.toMatchObject({ kind: 'foreign' });
  await expect(rejected).rejects.toThrow(
    'this is a data directory of etcd; use another --data-dir, which `leasehold restore` can fill from this one',
  );
  expect(await readdir(paths.root)).toEqual(['member']);
  expect((await readdir(paths.member)).sort()).toEqual(['snap', 'wal']);
});
