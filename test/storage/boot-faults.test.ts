/**
 * Disk faults in the backend, IDENTITY and PEERS. Each must lead to a repair or to an error that names the file, and
 * any state that is served must be one that the log produced.
 * @module-tag slow
 */
import { cp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { StateLoader } from '../../src/core/state/state-loader.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { readBackend } from '../../src/storage/backend/open.ts';
import { formatChecksummed } from '../../src/storage/datadir/checksummed-text.ts';
import { readIdentity, writeIdentity } from '../../src/storage/datadir/identity.ts';
import { KnownBoots } from '../../src/storage/datadir/known-boots.ts';
import { createMember, disownMember } from '../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../src/storage/datadir/paths.ts';
import { pathExists } from '../../src/storage/fs/durable.ts';
import { tempDir } from '../support/temp.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  createOptions,
  freshMember,
  machineAt,
  memberGeneration,
  memberId,
  memberKey,
  run,
  stateAfterBoot,
} from './test-member.ts';

const lastIndex = 60;

/** Template data directories. Tests work on copies. */
interface Templates {
  /** The log begins at 1. */
  readonly untrimmed: DataPaths;
  /** The log is trimmed up to the backend's index. */
  readonly trimmed: DataPaths;
  /** An earlier state of `trimmed`. */
  readonly older: DataPaths;
}
let templates: Templates;

beforeAll(async () => {
  const make = async (dropLog: boolean, runs: readonly number[]): Promise<DataPaths> => {
    const paths = dataPaths(tempDir());
    await createMember(paths, createOptions);
    // Each restart flushes LevelDB's log to a table.
    for (const upTo of runs) await run(paths, { upTo, backendEvery: 10, dropLog });
    return paths;
  };
  templates = {
    untrimmed: await make(false, [25, lastIndex]),
    trimmed: await make(true, [25, lastIndex]),
    older: await make(true, [25]),
  };
});

async function copyTemplate(template: DataPaths): Promise<DataPaths> {
  const root = join(await scratchDirectory(), 'copy');
  await cp(template.root, root, { recursive: true });
  return dataPaths(root);
}

/** Returns the largest backend file whose name matches. */
async function backendFile(paths: DataPaths, pattern: RegExp): Promise<string> {
  const { backend } = memberGeneration(paths);
  let found: { path: string; size: number } | undefined;
  for (const name of await readdir(backend)) {
    if (!pattern.test(name)) continue;
    const path = join(backend, name);
    const size = (await readFile(path)).length;
    if (found === undefined || size > found.size) found = { path, size };
  }
  if (found === undefined) throw new Error(`the backend has no file like ${pattern}: ${await readdir(backend)}`);
  return found.path;
}

async function flip(path: string, offset: number, bit = 0): Promise<void> {
  const bytes = await readFile(path);
  bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit);
  await writeFile(path, bytes);
}

const table = /\.(ldb|sst)$/;
const levelLog = /\.log$/;

/** Faults that make the backend unusable. */
const losses: [string, (paths: DataPaths) => Promise<void>][] = [
  ['a bit flips in a table', async (paths) => flip(await backendFile(paths, table), 200)],
  ['a table is deleted', async (paths) => rm(await backendFile(paths, table))],
  ['a table is cut in half', async (paths) => truncateHalf(await backendFile(paths, table))],
  ['a table is empty', async (paths) => truncate(await backendFile(paths, table), 0)],
  ['CURRENT is deleted', async (paths) => rm(join(memberGeneration(paths).backend, 'CURRENT'))],
  ['CURRENT is empty', async (paths) => truncate(join(memberGeneration(paths).backend, 'CURRENT'), 0)],
  ['a bit flips in MANIFEST', async (paths) => flip(await backendFile(paths, /^MANIFEST/), 20)],
  ['MANIFEST is empty', async (paths) => truncate(await backendFile(paths, /^MANIFEST/), 0)],
  ['MANIFEST is deleted', async (paths) => rm(await backendFile(paths, /^MANIFEST/))],
  ['the backend directory is deleted', async (paths) => rm(memberGeneration(paths).backend, { recursive: true })],
  ['every file of the backend is deleted', async (paths) => emptyDirectory(memberGeneration(paths).backend)],
  ['OWNER is deleted', async (paths) => rm(join(memberGeneration(paths).backend, 'OWNER'))],
  ['a bit flips in OWNER', async (paths) => flip(join(memberGeneration(paths).backend, 'OWNER'), 30)],
  [
    'the backend belongs to another cluster',
    async (paths) => {
      const owner = join(memberGeneration(paths).backend, 'OWNER');
      const text = (await readFile(owner, 'latin1')).split('\n').slice(1, -2);
      const lines = text.map((line): [string, string] => line.split(' ') as [string, string]);
      const foreign = lines.map(([name, value]): [string, string] => [
        name,
        name === 'cluster' ? '0'.repeat(16) : value,
      ]);
      await writeFile(owner, formatChecksummed('image-owner', 1, foreign));
    },
  ],
];

/** Faults that leave a consistent but older backend. */
const rollbacks: [string, (paths: DataPaths) => Promise<void>][] = [
  ['a bit flips in the first record of LevelDB’s log', async (paths) => flip(await backendFile(paths, levelLog), 40)],
  ['LevelDB’s log is cut in half', async (paths) => truncateHalf(await backendFile(paths, levelLog))],
  ['the end of LevelDB’s log is torn', async (paths) => truncateBy(await backendFile(paths, levelLog), 300)],
  ['LevelDB’s log is deleted', async (paths) => rm(await backendFile(paths, levelLog))],
  [
    'the backend is replaced by an older copy',
    async (paths) => {
      await rm(memberGeneration(paths).backend, { recursive: true });
      await cp(memberGeneration(templates.older).backend, memberGeneration(paths).backend, { recursive: true });
    },
  ],
];

async function truncateHalf(path: string): Promise<void> {
  await truncate(path, Math.floor((await readFile(path)).length / 2));
}
async function truncateBy(path: string, bytes: number): Promise<void> {
  await truncate(path, (await readFile(path)).length - bytes);
}
async function emptyDirectory(directory: string): Promise<void> {
  for (const name of await readdir(directory)) await rm(join(directory, name), { recursive: true });
}

describe('the backend', () => {
  test('the undamaged templates start', async () => {
    for (const template of [templates.untrimmed, templates.trimmed]) {
      const paths = await copyTemplate(template);
      const booted = await boot(paths);
      expect(booted.machine.appliedIndex).toBe(lastIndex);
      expect(booted.base.index > 0).toBe(template === templates.trimmed);
      expect(await stateAfterBoot(booted)).toEqual({ digest: machineAt(lastIndex).digest(), index: lastIndex });
    }
  });

  test.each(losses)('%s: rebuilt from a log that begins at 1, else from peers', async (_name, damage) => {
    for (const template of [templates.untrimmed, templates.trimmed]) {
      const paths = await copyTemplate(template);
      const hadDirectory = async () => (await readdir(memberGeneration(paths).backend).catch(() => [])).length > 0;
      await damage(paths);
      const expectsQuarantine = await hadDirectory();
      const lines: string[] = [];
      const booted = await boot(paths, { notice: (line) => void lines.push(line) });
      expect(booted.machine.appliedIndex).toBe(0);
      expect(booted.needsSnapshot).toBe(template === templates.trimmed);
      expect(lines.join('\n')).toMatch(
        /^\S+gen-1\/image: the backend is lost \(.+\); it is rebuilt from (the log|another member)/,
      );
      const { boot: start } = booted.identity;
      if (expectsQuarantine) expect(await pathExists(`${memberGeneration(paths).backend}.damaged-${start}`)).toBe(true);
      if (template === templates.trimmed) {
        await booted.storage.close();
        // The next start must not mistake the new, empty backend for the state.
        const again = await boot(paths);
        expect([again.machine.appliedIndex, again.needsSnapshot]).toEqual([0, true]);
        await again.storage.close();
      } else {
        expect(await stateAfterBoot(booted)).toEqual({ digest: machineAt(lastIndex).digest(), index: lastIndex });
        expect(await run(paths, { upTo: lastIndex + 5, backendEvery: 1 })).toBe(machineAt(lastIndex + 5).digest());
        const rebuilt = await boot(paths);
        expect(rebuilt.machine.appliedIndex).toBe(lastIndex + 5);
        await rebuilt.storage.close();
      }
    }
  });

  test.each(rollbacks)('%s: caught up from the log, or rebuilt from peers', async (_name, damage) => {
    for (const template of [templates.untrimmed, templates.trimmed]) {
      const paths = await copyTemplate(template);
      await damage(paths);
      const booted = await boot(paths);
      const { appliedIndex } = booted.machine;
      expect(appliedIndex).toBeLessThan(lastIndex);
      expect(booted.needsSnapshot).toBe(template === templates.trimmed && appliedIndex === 0);
      if (booted.needsSnapshot) await booted.storage.close();
      else {
        expect(booted.machine.digest()).toBe(machineAt(appliedIndex).digest());
        expect(await stateAfterBoot(booted)).toEqual({ digest: machineAt(lastIndex).digest(), index: lastIndex });
      }
    }
  });

  test('detects the gap left by a flipped bit in the middle of a long LevelDB log', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 400, backendEvery: 10 });
    const path = await backendFile(paths, levelLog);
    await flip(path, Math.floor((await readFile(path)).length / 3));
    const lines: string[] = [];
    const booted = await boot(paths, { notice: (line) => void lines.push(line) });
    expect(booted.machine.appliedIndex).toBe(0);
    expect(lines.join()).toContain('digest of the records is');
    expect(await stateAfterBoot(booted)).toEqual({ digest: machineAt(400).digest(), index: 400 });
  });

  test('any flipped bit leads to a lost backend or to a state that the log produced', async () => {
    const seed = Math.floor(Math.random() * 2 ** 32);
    const prng = new Prng(seed, 'image-faults');
    const { backend } = memberGeneration(templates.trimmed);
    const identity = { ...memberKey, generation: 1 };
    const digests = new Map<number, string>();
    let lost = 0;
    const flips = 150;
    for (let i = 0; i < flips; i++) {
      const copy = join(await scratchDirectory(), 'backend');
      await cp(backend, copy, { recursive: true });
      const name = prng.pick((await readdir(copy)).filter((file) => !/^LO/.test(file)).sort());
      const { length } = await readFile(join(copy, name));
      if (length === 0) continue;
      const offset = prng.below(length);
      await flip(join(copy, name), offset, prng.below(8));
      const found = await readBackend(copy, identity, new Scheduler());
      const description = `seed ${seed}, byte ${offset} of ${name}`;
      if (found.type === 'lost') {
        lost++;
        continue;
      }
      const { appliedIndex } = found.machine;
      if (!digests.has(appliedIndex)) digests.set(appliedIndex, machineAt(appliedIndex).digest());
      expect(found.machine.digest(), description).toBe(digests.get(appliedIndex));
      await found.backend.close();
    }
    expect(lost, `seed ${seed}`).toBeGreaterThan(flips / 4);
  });
});

test('a bug while loading the backend is not treated as damage', async () => {
  const paths = await copyTemplate(templates.untrimmed);
  const load = vi.spyOn(StateLoader.prototype, 'finishInSteps').mockImplementation(() => {
    throw new TypeError('a bug');
  });
  await expect(boot(paths)).rejects.toThrow('a bug');
  load.mockRestore();
  const booted = await boot(paths);
  expect(booted.machine.appliedIndex).toBe(lastIndex);
  await booted.storage.close();
});

describe('the WAL at startup', () => {
  test('a flipped bit in the middle is reported with the file name, and nothing changes', async () => {
    const paths = await copyTemplate(templates.untrimmed);
    const [segment] = (await readdir(memberGeneration(paths).log)).sort();
    const path = join(memberGeneration(paths).log, segment ?? '');
    await flip(path, (await readFile(path)).indexOf('value 10 ') + 3);
    const before = await readdir(memberGeneration(paths).backend);
    await expect(boot(paths)).rejects.toMatchObject({ kind: 'damaged' });
    await expect(boot(paths)).rejects.toThrow(path);
    expect((await readdir(memberGeneration(paths).backend)).length).toBeGreaterThanOrEqual(before.length - 1);
    expect(await pathExists(`${memberGeneration(paths).backend}.damaged`)).toBe(false);
  });
});

describe('IDENTITY and PEERS', () => {
  const identityPath = (paths: DataPaths): string => memberPaths(paths.member).identity;
  const rows: [string, string, (paths: DataPaths) => Promise<void>][] = [
    ['IDENTITY is empty', 'damaged', (paths) => truncate(identityPath(paths), 0)],
    ['a bit flips in IDENTITY', 'damaged', (paths) => flip(identityPath(paths), 60)],
    ['IDENTITY is deleted', 'missing', (paths) => rm(identityPath(paths))],
    ['PEERS is empty', 'damaged', (paths) => truncate(memberPaths(paths.member).peers, 0)],
    ['PEERS is deleted', 'missing', (paths) => rm(memberPaths(paths.member).peers)],
    ['the member’s directory is empty', 'missing', (paths) => emptyDirectory(paths.member)],
    ['the log directory is deleted', 'missing', (paths) => rm(memberGeneration(paths).log, { recursive: true })],
    ['the generation is deleted', 'missing', (paths) => rm(memberGeneration(paths).directory, { recursive: true })],
  ];
  test.each(rows)('%s: every start fails as %s, with a one-line error', async (_name, kind, damage) => {
    const paths = await copyTemplate(templates.untrimmed);
    await damage(paths);
    for (let start = 0; start < 2; start++) {
      const rejected = boot(paths);
      await expect(rejected).rejects.toMatchObject({ name: 'DataDirError', kind });
      await expect(rejected).rejects.toThrow(/^\/\S+\/member\/\S+: [^\n]+$/);
    }
  });

  test('a valid IDENTITY of another member is rejected by the WAL', async () => {
    const paths = await copyTemplate(templates.untrimmed);
    const identity = await readIdentity(identityPath(paths));
    await writeIdentity(identityPath(paths), { ...identity, memberId: 8n });
    await expect(boot(paths)).rejects.toThrow(memberGeneration(paths).log);
  });
});

test('a disowned directory never starts again', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 5, backendEvery: 5 });
  const before = await readIdentity(memberPaths(paths.member).identity);
  const reason = 'member 7 was seen at start 9 and comes with start 1';
  // If another process has booted from the directory meanwhile, it must not be marked.
  expect(disownMember(paths, reason, { ...before, boot: before.boot - 1 })).toBe(false);
  expect(disownMember(paths, reason, { ...before, bootToken: before.bootToken + 1n })).toBe(false);
  expect(await pathExists(memberPaths(paths.member).disowned)).toBe(false);
  expect(disownMember(paths, reason, before)).toBe(true);
  for (let start = 0; start < 10; start++) {
    await expect(boot(paths)).rejects.toMatchObject({ kind: 'damaged', path: memberPaths(paths.member).disowned });
  }
  // The boot counter is unchanged. Otherwise a stale copy would eventually appear to be newer.
  expect(await readIdentity(memberPaths(paths.member).identity)).toEqual(before);
});

test('a peer that saw a later boot detects a stale copy of the directory', async () => {
  const peersFile = join(await scratchDirectory(), 'PEERS');
  await KnownBoots.create(peersFile);
  const paths = await freshMember();
  /** One start, as a peer sees it. */
  const start = async (): Promise<string> => {
    const { identity, storage } = await boot(paths);
    await storage.close();
    const peer = await KnownBoots.open(peersFile);
    const verdict = peer.check(memberId, identity.boot, identity.bootToken);
    if (verdict !== 'older') await peer.record(memberId, identity.boot, identity.bootToken);
    return verdict;
  };
  expect(await start()).toBe('new');
  const copy = join(await scratchDirectory(), 'copy');
  await cp(paths.root, copy, { recursive: true });
  expect(await start()).toBe('new');
  // The copy reuses the last boot number of the original, so only the token differs.
  await rm(paths.root, { recursive: true });
  await cp(copy, paths.root, { recursive: true });
  expect(await start()).toBe('older');
  // A copy that is several boots behind is detected by its number.
  await rm(paths.root, { recursive: true });
  const before = await freshMember();
  await cp(before.root, paths.root, { recursive: true });
  expect(await start()).toBe('older');
});
