import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { disownMember } from '../../src/disk/data-dir.ts';
import { dataPaths, memberPaths } from '../../src/disk/data-paths.ts';
import { readIdentity } from '../../src/disk/identity.ts';
import { residentOf } from '../../src/disk/resident.ts';
import { seal } from '../../src/disk/sealed-text.ts';
import { scratchDirectory } from './scratch.ts';
import { freshMember, membership, run } from './small-member.ts';

test('an empty directory has no resident, nor has one that is not there; nothing is made', async () => {
  const root = await scratchDirectory();
  expect(await residentOf(dataPaths(root))).toBeUndefined();
  expect(await residentOf(dataPaths(join(root, 'a', 'b')))).toBeUndefined();
  expect(await readdir(root)).toEqual([]);
});

test('who lives there is told without starting it', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 5, imageEvery: 5 });
  const { identity, members } = memberPaths(paths.member);
  const expected = await readIdentity(identity);
  expect(expected.boot).toBe(1);
  expect(await residentOf(paths)).toEqual({ identity: expected, membership: membership.membership });
  await rm(members);
  expect(await residentOf(paths)).toEqual({ identity: expected, membership: undefined });
  expect(await readdir(paths.root)).toEqual(['member']);
});

test('damage, a later format and a disowned directory are refused by file', { tags: ['posix'] }, async () => {
  const paths = await freshMember();
  const { identity, disowned } = memberPaths(paths.member);
  expect(disownMember(paths, 'nobody of ours has started yet', undefined)).toBe(false);
  expect(disownMember(paths, 'it comes with start 1', await readIdentity(identity))).toBe(true);
  await expect(residentOf(paths)).rejects.toMatchObject({ trouble: 'damaged', path: disowned });
  await expect(residentOf(paths)).rejects.toThrow(/newer start of this one \(it comes with start 1\); put back a copy/);
  await rm(disowned);
  await writeFile(identity, seal('identity', 99, []));
  await expect(residentOf(paths)).rejects.toMatchObject({ trouble: 'format', path: identity });
  await rm(identity);
  await expect(residentOf(paths)).rejects.toMatchObject({ trouble: 'missing', path: identity });
  await writeFile(join(paths.root, 'file'), '');
  await expect(residentOf(dataPaths(join(paths.root, 'file')))).rejects.toMatchObject({ trouble: 'fileSystem' });
});

test('a directory of etcd is named as what it is, and left alone', async () => {
  const paths = dataPaths(await scratchDirectory());
  await mkdir(join(paths.member, 'snap'), { recursive: true });
  await mkdir(join(paths.member, 'wal'));
  await writeFile(join(paths.member, 'snap', 'db'), 'bbolt');
  const refused = residentOf(paths);
  await expect(refused).rejects.toMatchObject({ trouble: 'foreign' });
  await expect(refused).rejects.toThrow(
    'this is a data directory of etcd; use another --data-dir, which `leasehold restore` can fill from this one',
  );
  expect(await readdir(paths.root)).toEqual(['member']);
  expect((await readdir(paths.member)).sort()).toEqual(['snap', 'wal']);
});
