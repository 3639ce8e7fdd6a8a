import { cp, mkdir, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { emptyLog } from '../../src/core/raft/confchange/bootstrap.ts';
import type { Membership } from '../../src/core/raft/confchange/membership.ts';
import { readIdentity, writeIdentity } from '../../src/storage/datadir/identity.ts';
import { memberExists } from '../../src/storage/datadir/inspect.ts';
import { createMember } from '../../src/storage/datadir/member.ts';
import { readMembers, writeMembers } from '../../src/storage/datadir/members-file.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../src/storage/datadir/paths.ts';
import { pathExists } from '../../src/storage/fs/durable.ts';
import type { WalProvider } from '../../src/storage/wal/fs-wal.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  createOptions,
  entryAt,
  freshMember,
  machineAt,
  memberGeneration,
  membership,
  run,
  stateAfterBoot,
  walProvider,
  writeBackend,
  writeLog,
} from './test-member.ts';

describe('createMember', () => {
  test.each([
    ['first', createOptions],
    ['joining', { ...createOptions, initial: emptyLog }],
  ])('a crash at any step leaves either no %s member or a complete one', { tags: ['slow'] }, async (_, creation) => {
    const steps: string[] = [];
    const complete = dataPaths(await scratchDirectory());
    await createMember(complete, { ...creation, hook: (step) => void steps.push(step) });
    expect(steps.length).toBeGreaterThanOrEqual(6);
    for (const crashStep of steps) {
      const paths = dataPaths(await scratchDirectory());
      const crash = createMember(paths, {
        ...creation,
        hook: (step) => {
          if (step === crashStep) throw new Error('crash');
        },
      });
      await expect(crash, crashStep).rejects.toThrow('crash');
      expect(await memberExists(paths), crashStep).toBe(crashStep === 'sync the name');
      if (!(await memberExists(paths))) await createMember(paths, creation);
      const booted = await boot(paths);
      expect(booted.identity.boot).toBe(1);
      expect(booted.entries).toEqual(creation.initial.entries);
      await booted.storage.close();
      expect(await readdir(paths.root)).toEqual(['member']);
    }
  });

  test('rejects an existing member, and restricts permissions to the owner', { tags: ['posix'] }, async () => {
    const paths = await freshMember();
    await expect(createMember(paths, createOptions)).rejects.toThrow(`${paths.member}: already holds a member`);
    for (const path of [paths.member, memberGeneration(paths).log, memberGeneration(paths).backend]) {
      expect((await stat(path)).mode & 0o777).toBe(0o700);
    }
    for (const path of [memberPaths(paths.member).identity, memberPaths(paths.member).peers]) {
      expect((await stat(path)).mode & 0o777).toBe(0o600);
    }
  });

  test('reports a file system error in one line', async () => {
    const paths = dataPaths(join(await scratchDirectory(), 'missing', 'deep'));
    await expect(createMember(paths, createOptions)).rejects.toThrow(
      /cannot create a member in it \(ENOENT\); check that/,
    );
    const full: WalProvider = {
      ...walProvider,
      create: async () => {
        throw Object.assign(new Error('ENOSPC: no space left'), { code: 'ENOSPC', syscall: 'write' });
      },
    };
    const other = dataPaths(await scratchDirectory());
    const failed = createMember(other, { ...createOptions, walProvider: full });
    await expect(failed).rejects.toMatchObject({ kind: 'fileSystem' });
    await expect(failed).rejects.toThrow(/cannot create a member in it \(ENOSPC\); free some space/);
    expect(await memberExists(other)).toBe(false);
  });
});

describe('boot', () => {
  test('each successful start increments the boot counter and generates a token', async () => {
    const paths = await freshMember();
    const tokens = new Set<bigint>();
    for (let start = 1; start <= 3; start++) {
      const { identity, storage } = await boot(paths);
      expect(identity.boot).toBe(start);
      expect(await readIdentity(memberPaths(paths.member).identity)).toEqual(identity);
      tokens.add(identity.bootToken);
      await storage.close();
    }
    expect(tokens.size).toBe(3);
    await rm(memberGeneration(paths).log, { recursive: true });
    await expect(boot(paths)).rejects.toThrow(`${memberGeneration(paths).log}: the WAL is missing`);
    expect((await readIdentity(memberPaths(paths.member).identity)).boot).toBe(3);
  });

  test('restores the state from the backend and the WAL at any backend index', { tags: ['slow'] }, async () => {
    for (const backendEvery of [1, 7, 20, 1000]) {
      const paths = await freshMember();
      const digest = await run(paths, { upTo: 40, backendEvery });
      expect(digest).toBe(machineAt(40).digest());
      const booted = await boot(paths);
      expect(booted.machine.appliedIndex).toBe(backendEvery > 40 ? 0 : 40 - (40 % backendEvery));
      expect(booted.needsSnapshot).toBe(false);
      expect(booted.membership).toEqual(membership.membership);
      expect(await stateAfterBoot(booted)).toEqual({ digest, index: 40 });
    }
  });

  test('restarts repeatedly from a trimmed WAL', { tags: ['slow'] }, async () => {
    const paths = await freshMember();
    let digest = '';
    for (let round = 1; round <= 5; round++) {
      digest = await run(paths, { upTo: round * 60, backendEvery: 20, dropLog: true });
      expect(digest).toBe(machineAt(round * 60).digest());
    }
    const booted = await boot(paths);
    expect(booted.base.index).toBeGreaterThan(0);
    expect(booted.machine.appliedIndex).toBe(300);
    expect(await stateAfterBoot(booted)).toEqual({ digest, index: 300 });
  });

  test('removes and logs other generations, and keeps unknown directories', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 5, backendEvery: 5 });
    for (const name of ['gen-2', 'gen-7', 'gen-x', 'notes']) {
      await mkdir(join(paths.member, name, 'image'), { recursive: true });
    }
    const lines: string[] = [];
    const booted = await boot(paths, { notice: (line) => void lines.push(line) });
    expect((await readdir(paths.member)).sort()).toEqual([
      'IDENTITY',
      'MARKS',
      'MEMBERS',
      'PEERS',
      'gen-1',
      'gen-x',
      'notes',
    ]);
    expect(lines.filter((line) => line.includes('removed')).length).toBe(2);
    expect((await stateAfterBoot(booted)).index).toBe(5);
  });

  test('rejects an IDENTITY from before an install, and keeps the newer generation', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 5, backendEvery: 5 });
    const identityFile = memberPaths(paths.member).identity;
    const older = await readIdentity(identityFile);
    await rename(memberGeneration(paths, 1).directory, memberGeneration(paths, 2).directory);
    await writeIdentity(identityFile, older);
    await expect(boot(paths)).rejects.toMatchObject({ kind: 'missing' });
    expect(await pathExists(memberGeneration(paths, 2).log)).toBe(true);
  });

  test('rejects a WAL that ends before the backend, and changes nothing', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 10, backendEvery: 10 });
    // Replace the WAL with an older copy that is valid by itself.
    const older = await freshMember();
    await run(older, { upTo: 6, backendEvery: 1000 });
    await replace(memberGeneration(older).log, memberGeneration(paths).log);
    const rejected = boot(paths);
    await expect(rejected).rejects.toMatchObject({ kind: 'damaged' });
    await expect(rejected).rejects.toThrow(memberGeneration(paths).log);
    expect(await pathExists(`${memberGeneration(paths).backend}.damaged`)).toBe(false);
    await expect(boot(paths)).rejects.toThrow(memberGeneration(paths).log);
  });

  test('rebuilds a backend whose last term differs from the WAL', async () => {
    const paths = await freshMember();
    const { storage, machine, entries } = await boot(paths);
    for (const entry of entries) machine.apply(entry);
    machine.apply(entryAt(2, 1));
    const batch = machine.takeBackendBatch();
    await writeLog(storage, { hardState: undefined, entries: [entryAt(2, 1)] });
    if (batch !== undefined) await writeBackend(storage, batch);
    await writeLog(storage, { hardState: { term: 2, vote: 0n, commit: 1 }, entries: [entryAt(2, 2)] });
    await storage.close();
    const lines: string[] = [];
    const booted = await boot(paths, { notice: (line) => void lines.push(line) });
    expect(booted.machine.appliedIndex).toBe(0);
    expect(lines.join()).toContain('index 2 is of term 1, the log has term 2 there');
    await booted.storage.close();
  });

  test('takes the membership from the state, the WAL, MEMBERS or the flags, in that order', {
    tags: ['slow'],
  }, async () => {
    const others = {
      configuration: { voters: [7n, 9n], learners: [] },
      members: [7n, 9n].map((id) => ({ id, name: `other ${id}`, peerUrls: [`http://h:${id}`] })),
    };
    const bootMembership = async (paths: DataPaths, initial?: Membership): Promise<Membership> => {
      const booted = await boot(paths, { initial });
      await booted.storage.close();
      expect(await readMembers(memberPaths(paths.member).members)).toEqual(booted.membership);
      return booted.membership;
    };
    const paths = await freshMember();
    const file = memberPaths(paths.member).members;
    await writeMembers(file, others);
    expect(await bootMembership(paths, others), 'the log').toEqual(membership.membership);
    await run(paths, { upTo: 200, backendEvery: 20, dropLog: true });
    await writeMembers(file, others);
    expect(await bootMembership(paths, others), 'the state').toEqual(membership.membership);
    await rm(memberGeneration(paths).backend, { recursive: true });
    expect(await bootMembership(paths, others), 'MEMBERS').toEqual(membership.membership);
    await rm(file);
    await expect(boot(paths)).rejects.toThrow(/no member list found .*; pass --initial-cluster once/);
    expect(await pathExists(file)).toBe(false);
    expect(await bootMembership(paths, others), 'the flags').toEqual(others);
  });
});

/** Replaces the directory `to` with a copy of `from`. */
async function replace(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  await cp(from, to, { recursive: true });
}
