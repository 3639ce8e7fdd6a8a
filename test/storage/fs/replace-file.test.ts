/**
 * Two processes write the small files of one directory, and the first one is suspended at each of its steps. S1, S6.
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { encodeMembership } from '../../../src/core/raft/confchange/membership.ts';
import type { BootResult } from '../../../src/storage/boot.ts';
import { type Identity, nextBoot, readIdentity, writeIdentity } from '../../../src/storage/datadir/identity.ts';
import { createMember } from '../../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../../src/storage/datadir/paths.ts';
import { replaceFile } from '../../../src/storage/fs/replace-file.ts';
import { scratchDirectory } from '../scratch.ts';
import { suspendAt } from '../suspend.ts';
import { boot, createOptions } from '../test-member.ts';

const stepsMax = 30;

/** Runs `trial` for each step until it returns undefined. Returns the distinct outcomes. */
async function collectOutcomes(trial: (step: number) => Promise<string | undefined>): Promise<string[]> {
  const outcomes = new Set<string>();
  for (let step = 0; step < stepsMax; step++) {
    const outcome = await trial(step);
    if (outcome === undefined) return [...outcomes].sort();
    outcomes.add(outcome.replace(/^.*(another process has taken|has just written to it).*$/, '$1'));
  }
  throw new Error('the steps have no end');
}

/** Creates a member whose first backend write raises its data format. */
async function freshMember(): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...createOptions, dataFormat: 4 });
  return paths;
}

async function changeIdentity(paths: DataPaths, change: (found: Identity) => Identity): Promise<Identity> {
  const path = memberPaths(paths.member).identity;
  const changed = change(await readIdentity(path));
  await writeIdentity(path, changed);
  return changed;
}

test('only one of two concurrent replacements succeeds', async () => {
  const outcomes = await collectOutcomes(async (step) => {
    const path = join(await scratchDirectory(), 'FILE');
    await replaceFile(path, 'old');
    const assertOwned = async (): Promise<void> => {
      if ((await readFile(path, 'latin1')) !== 'old') throw new Error('changed');
    };
    const write = (text: string) => () => replaceFile(path, text, { assertOwned });
    const outcome = await suspendAt(step, 'FILE', write('first'), write('second'));
    expect(await readFile(path, 'latin1')).toBe(outcome === undefined ? 'first' : 'second');
    return outcome;
  });
  expect(outcomes).toEqual(['Error: changed']);
});

test('the owner retries if another process removes its temporary file', async () => {
  const outcomes = await collectOutcomes(async (step) => {
    const directory = await scratchDirectory();
    const path = join(directory, 'FILE');
    await writeFile(`${path}.new`, 'of an older release');
    let checks = 0;
    const assertOwned = (): Promise<void> => (checks++ === 0 ? Promise.resolve() : Promise.reject(new Error('taken')));
    const loser = () => expect(replaceFile(path, 'loser', { assertOwned })).rejects.toThrow('taken');
    const outcome = await suspendAt(
      step,
      'FILE',
      () => replaceFile(path, 'owner', { assertOwned: () => Promise.resolve() }),
      loser,
    );
    expect(await readFile(path, 'latin1')).toBe('owner');
    if (outcome === undefined) expect(await readdir(directory)).toEqual(['FILE']);
    return outcome;
  });
  expect(outcomes).toEqual(['done']);
});

test.each<[string, (booted: BootResult) => Promise<unknown>]>([
  ['IDENTITY', ({ storage }) => storage.rewriteIdentity()],
  ['PEERS', ({ knownBoots }) => knownBoots.record(8n, 1)],
  ['MARKS', ({ secrets }) => secrets.learn(new Map([[8n, 'a'.repeat(32)]]))],
])(
  'a process that loses the directory while writing %s leaves the file unchanged and reports the takeover',
  { tags: ['slow'] },
  async (name, write) => {
    const outcomes = await collectOutcomes(async (step) => {
      const paths = await freshMember();
      const path = join(paths.member, name);
      const booted = await boot(paths);
      let theirs: string | undefined;
      const takeOver = async (): Promise<void> => {
        await changeIdentity(paths, nextBoot);
        theirs = await readFile(path, 'latin1');
        await replaceFile(path, theirs);
      };
      const outcome = await suspendAt(step, name, () => write(booted), takeOver);
      await booted.storage.close();
      if (outcome !== undefined) expect(await readFile(path, 'latin1')).toBe(theirs);
      return outcome;
    });
    expect(outcomes).toContain('another process has taken');
    // The last steps come after the rename.
    expect(outcomes.filter((outcome) => outcome !== 'done')).toHaveLength(1);
  },
);

test('a process that loses the directory does not overwrite MEMBERS', async () => {
  const outcomes = await collectOutcomes(async (step) => {
    const paths = await freshMember();
    const { members } = memberPaths(paths.member);
    const { storage, membership } = await boot(paths);
    const write = (): Promise<void> => {
      storage.updateMembers(
        encodeMembership({ ...membership, members: membership.members.map((item) => ({ ...item, name: 'x' })) }),
      );
      return storage.close();
    };
    const takeOver = () => changeIdentity(paths, nextBoot).then(() => replaceFile(members, 'theirs'));
    const outcome = await suspendAt(step, 'MEMBERS', write, takeOver);
    expect(await readFile(members, 'latin1')).toMatch(outcome === undefined ? / x$/m : /^theirs$/);
    return outcome;
  });
  expect(outcomes).toEqual(['done']);
});

test('a start does not undo a concurrent write to IDENTITY by a previous process', { tags: ['slow'] }, async () => {
  const outcomes = await collectOutcomes(async (step) => {
    const paths = await freshMember();
    const start = async (): Promise<void> => (await boot(paths)).storage.close();
    const raise = () => changeIdentity(paths, (found) => ({ ...found, dataFormat: 5 }));
    const outcome = await suspendAt(step, 'IDENTITY', start, raise);
    if (outcome !== undefined) expect((await readIdentity(memberPaths(paths.member).identity)).dataFormat).toBe(5);
    return outcome;
  });
  expect(outcomes).toEqual(['done', 'has just written to it']);
});
