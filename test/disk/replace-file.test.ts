/** Two processes write the small files of one directory, and the first one is suspended at each of its steps. S1, S6. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Booted } from '../../src/disk/boot.ts';
import { createMember } from '../../src/disk/data-dir.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../src/disk/data-paths.ts';
import { type Identity, nextBoot, readIdentity, writeIdentity } from '../../src/disk/identity.ts';
import { replaceFile } from '../../src/disk/replace-file.ts';
import type { ImageBatch } from '../../src/store/image.ts';
import { encodeMembership } from '../../src/store/membership.ts';
import { scratchDirectory } from './scratch.ts';
import { boot, creation, machineAt, writeImage } from './small-member.ts';
import { suspendedAt } from './suspended.ts';

const stepsMax = 30;

/** Calls `trial` with each step, until that says that there is none. Returns the different ends. */
async function endsOf(trial: (step: number) => Promise<string | undefined>): Promise<string[]> {
  const ends = new Set<string>();
  for (let step = 0; step < stepsMax; step++) {
    const end = await trial(step);
    if (end === undefined) return [...ends].sort();
    ends.add(end.replace(/^.*(another process has taken|has just written to it).*$/, '$1'));
  }
  throw new Error('the steps have no end');
}

/** Its first write of the image raises its format. */
async function freshMember(): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...creation, dataFormat: 4 });
  return paths;
}

async function changeIdentity(paths: DataPaths, change: (found: Identity) => Identity): Promise<Identity> {
  const path = memberPaths(paths.member).identity;
  const changed = change(await readIdentity(path));
  await writeIdentity(path, changed);
  return changed;
}

test('of two that change the same text, one succeeds', async () => {
  const ends = await endsOf(async (step) => {
    const path = join(await scratchDirectory(), 'FILE');
    await replaceFile(path, 'old');
    const guard = async (): Promise<void> => {
      if ((await readFile(path, 'latin1')) !== 'old') throw new Error('changed');
    };
    const write = (text: string) => () => replaceFile(path, text, { guard });
    const end = await suspendedAt(step, 'FILE', write('first'), write('second'));
    expect(await readFile(path, 'latin1')).toBe(end === undefined ? 'first' : 'second');
    return end;
  });
  expect(ends).toEqual(['Error: changed']);
});

test('the owner writes again if another process removes his draft', async () => {
  const ends = await endsOf(async (step) => {
    const directory = await scratchDirectory();
    const path = join(directory, 'FILE');
    await writeFile(`${path}.new`, 'of an older release');
    let looks = 0;
    const guard = (): Promise<void> => (looks++ === 0 ? Promise.resolve() : Promise.reject(new Error('taken')));
    const loser = () => expect(replaceFile(path, 'loser', { guard })).rejects.toThrow('taken');
    const end = await suspendedAt(
      step,
      'FILE',
      () => replaceFile(path, 'owner', { guard: () => Promise.resolve() }),
      loser,
    );
    expect(await readFile(path, 'latin1')).toBe('owner');
    if (end === undefined) expect(await readdir(directory)).toEqual(['FILE']);
    return end;
  });
  expect(ends).toEqual(['done']);
});

test.each<[string, (booted: Booted) => Promise<unknown>]>([
  ['IDENTITY', ({ disks }) => writeImage(disks, machineAt(5).takeImageBatch() as ImageBatch)],
  ['PEERS', ({ knownBoots }) => knownBoots.note(8n, 1)],
  ['MARKS', ({ marks }) => marks.learn(new Map([[8n, 'a'.repeat(32)]]))],
])(
  'who loses the directory while he writes %s leaves that file as it is, and says why',
  { tags: ['slow'] },
  async (name, write) => {
    const ends = await endsOf(async (step) => {
      const paths = await freshMember();
      const path = join(paths.member, name);
      const booted = await boot(paths);
      let theirs: string | undefined;
      const takeOver = async (): Promise<void> => {
        await changeIdentity(paths, nextBoot);
        theirs = await readFile(path, 'latin1');
        await replaceFile(path, theirs);
      };
      const end = await suspendedAt(step, name, () => write(booted), takeOver);
      await booted.disks.close();
      if (end !== undefined) expect(await readFile(path, 'latin1')).toBe(theirs);
      return end;
    });
    expect(ends).toContain('another process has taken');
    // The last steps are behind its rename.
    expect(ends.filter((end) => end !== 'done')).toHaveLength(1);
  },
);

test('nor does he overwrite MEMBERS', async () => {
  const ends = await endsOf(async (step) => {
    const paths = await freshMember();
    const { members } = memberPaths(paths.member);
    const { disks, membership } = await boot(paths);
    const write = (): Promise<void> => {
      disks.noteMembers(
        encodeMembership({ ...membership, members: membership.members.map((one) => ({ ...one, name: 'x' })) }),
      );
      return disks.close();
    };
    const takeOver = () => changeIdentity(paths, nextBoot).then(() => replaceFile(members, 'theirs'));
    const end = await suspendedAt(step, 'MEMBERS', write, takeOver);
    expect(await readFile(members, 'latin1')).toMatch(end === undefined ? / x$/m : /^theirs$/);
    return end;
  });
  expect(ends).toEqual(['done']);
});

test('a start does not undo what an earlier process writes to IDENTITY meanwhile', { tags: ['slow'] }, async () => {
  const ends = await endsOf(async (step) => {
    const paths = await freshMember();
    const start = async (): Promise<void> => (await boot(paths)).disks.close();
    const raise = () => changeIdentity(paths, (found) => ({ ...found, dataFormat: 5 }));
    const end = await suspendedAt(step, 'IDENTITY', start, raise);
    if (end !== undefined) expect((await readIdentity(memberPaths(paths.member).identity)).dataFormat).toBe(5);
    return end;
  });
  expect(ends).toEqual(['done', 'has just written to it']);
});
