/**
 * S7: startup never removes or overwrites a copy of the state until another that is at least as recent is durable.
 * @module-tag slow
 */
import { cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { baseDataFormat } from '../../../src/base/data-format.ts';
import { initialLog, initialMembership } from '../../../src/core/raft/confchange/bootstrap.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import * as tables from '../../../src/storage/backend/load.ts';
import { DataDirError } from '../../../src/storage/datadir/error.ts';
import { readIdentity, writeIdentity } from '../../../src/storage/datadir/identity.ts';
import { createMember } from '../../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../../src/storage/datadir/paths.ts';
import { pathExists } from '../../../src/storage/fs/durable.ts';
import { hashFiles } from '../hash-files.ts';
import { scratchDirectory } from '../scratch.ts';
import {
  boot,
  createOptions,
  freshMember,
  machineAt,
  memberGeneration,
  memberId,
  membership,
  recordsAt,
  run,
  stateAfterBoot,
  writeBackend,
} from '../test-member.ts';

const lastIndex = 240;

/** Creates a member with a trimmed WAL. With `alone`, it is the only member of its cluster. */
async function createTrimmedMember(alone = false, dataFormat?: number): Promise<DataPaths & { digest: string }> {
  let paths = await freshMember();
  if (alone) {
    const { membership, payload } = initialMembership('alone', [
      { id: memberId, name: 'n1', peerUrls: ['http://a:1'] },
    ]);
    paths = dataPaths(await scratchDirectory());
    await createMember(paths, { ...createOptions, membership, initial: initialLog(payload) });
  }
  const { identity } = memberPaths(paths.member);
  if (dataFormat !== undefined) await writeIdentity(identity, { ...(await readIdentity(identity)), dataFormat });
  return { ...paths, digest: await run(paths, { upTo: lastIndex, backendEvery: 20, dropLog: true }) };
}

async function listQuarantined(paths: DataPaths, generation = 1): Promise<string[]> {
  const names = await readdir(memberGeneration(paths, generation).directory);
  return names.filter((name) => name.startsWith('image.')).sort();
}

const ownerPath = (backend: string): string => join(backend, 'OWNER');

describe('a lost backend with a trimmed WAL', () => {
  test('stays quarantined across restarts, and is not displaced by the empty one', async () => {
    const paths = await createTrimmedMember();
    const { backend } = memberGeneration(paths);
    const before = await hashFiles(backend);
    await rename(ownerPath(backend), join(paths.root, 'OWNER'));
    const quarantined = `${backend}.damaged-2`;
    const lines: string[] = [];
    for (let start = 0; start < 10; start++) {
      const booted = await boot(paths, { notice: (line) => void lines.push(line) });
      expect([booted.needsSnapshot, booted.machine.appliedIndex]).toEqual([true, 0]);
      await booted.storage.close();
      expect(await listQuarantined(paths)).toEqual(['image.damaged-2']);
    }
    expect(lines).toHaveLength(10);
    expect(lines[0]).toMatch(
      /OWNER is missing\); it is rebuilt from another member; the old files are kept in .*damaged-2 until/,
    );
    // Tables are never rewritten, but LevelDB may have flushed its logs to new ones.
    const tableHashes = (files: Record<string, string>) =>
      Object.entries(files).filter(([name]) => name.endsWith('.ldb'));
    expect(Object.entries(await hashFiles(quarantined))).toEqual(expect.arrayContaining(tableHashes(before)));

    // Once the quarantined backend is fixed, it is restored.
    await rename(join(paths.root, 'OWNER'), ownerPath(quarantined));
    const booted = await boot(paths, { notice: (line) => void lines.push(line) });
    expect(lines.slice(10).join('\n')).toMatch(/image: restored from .*image.damaged-2, which is intact/);
    expect([booted.needsSnapshot, booted.machine.appliedIndex]).toEqual([false, lastIndex]);
    expect(await stateAfterBoot(booted)).toEqual({ digest: paths.digest, index: lastIndex });
    expect(await listQuarantined(paths)).toEqual([]);
  });

  test('is restored from the image.damaged directory of data format 1', async () => {
    const paths = await createTrimmedMember(true);
    const { backend } = memberGeneration(paths);
    // Such a directory has the backend moved aside, and an empty one in its place.
    const empty = await freshMember();
    await rename(backend, `${backend}.damaged`);
    await cp(memberGeneration(empty).backend, backend, { recursive: true });
    await cp(ownerPath(`${backend}.damaged`), ownerPath(backend));
    const booted = await boot(paths);
    expect(booted.needsSnapshot).toBe(false);
    expect(await stateAfterBoot(booted)).toEqual({ digest: paths.digest, index: lastIndex });
  });

  test('is removed when a newer snapshot is installed', async () => {
    const paths = await createTrimmedMember();
    await rm(ownerPath(memberGeneration(paths).backend));
    const { storage } = await boot(paths);
    expect(await listQuarantined(paths)).toHaveLength(1);
    const index = lastIndex + 20;
    const { configuration } = membership.membership;
    const header: SnapshotHeader = { from: 8n, to: memberId, term: 1, meta: { index, term: 1, configuration } };
    await storage.stage.begin(header);
    await storage.stage.chunk(recordsAt(index));
    await storage.stage.end();
    await storage.install(header, { hardState: { term: 1, vote: 0n, commit: index }, entries: [] });
    await storage.close();
    expect(await pathExists(memberGeneration(paths).directory)).toBe(false);
    const again = await boot(paths);
    expect(await stateAfterBoot(again)).toEqual({ digest: machineAt(index).digest(), index });
  });

  test('of a single member fails every start without changes, until it is fixed', async () => {
    const paths = await createTrimmedMember(true);
    const { backend } = memberGeneration(paths);
    await rename(ownerPath(backend), join(paths.root, 'OWNER'));
    const before = await hashFiles(paths.member);
    for (let start = 0; start < 3; start++) {
      const rejected = boot(paths);
      await expect(rejected).rejects.toMatchObject({ kind: 'damaged', path: backend });
      await expect(rejected).rejects.toThrow(
        /backend is lost \(its file OWNER is missing\), .* no longer begins at 1, .* nothing was changed: .* a backup$/,
      );
      expect(await hashFiles(paths.member)).toEqual(before);
    }
    await rename(join(paths.root, 'OWNER'), ownerPath(backend));
    expect(await stateAfterBoot(await boot(paths))).toEqual({
      digest: paths.digest,
      index: lastIndex,
    });
  });

  test('of a single member starts if only a checksum is damaged, even with an old DAMAGED marker', async () => {
    const paths = await createTrimmedMember(true, baseDataFormat);
    const { backend } = memberGeneration(paths);
    const file = join(backend, '000001.versions');
    const bytes = await readFile(file);
    await writeFile(file, bytes.fill(0, bytes.readUInt32BE(0), bytes.readUInt32BE(0) + 4));
    await writeFile(join(backend, 'DAMAGED'), '');
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: paths.digest, index: lastIndex });
  });

  test('of a single member fails the start if a record is damaged', async () => {
    const paths = await createTrimmedMember(true, baseDataFormat);
    const file = join(memberGeneration(paths).backend, '000001.versions');
    const bytes = await readFile(file);
    await writeFile(file, bytes.fill(0, bytes.readUInt32BE(0) - 1, bytes.readUInt32BE(0)));
    await expect(boot(paths)).rejects.toThrow(/does not match its checksum.* a backup$/);
  });

  test('keeps the remains of an interrupted install', async () => {
    const paths = await createTrimmedMember();
    const leftover = join(paths.member, 'gen-7');
    await mkdir(leftover);
    await rename(ownerPath(memberGeneration(paths).backend), join(paths.root, 'OWNER'));
    await (await boot(paths)).storage.close();
    expect(await pathExists(leftover)).toBe(true);
    await rename(join(paths.root, 'OWNER'), ownerPath(`${memberGeneration(paths).backend}.damaged-2`));
    await (await boot(paths)).storage.close();
    expect(await pathExists(leftover)).toBe(false);
  });
});

describe('a lost backend with a complete WAL', () => {
  test('stays quarantined until the new backend has caught up', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, backendEvery: 20 });
    await rm(ownerPath(memberGeneration(paths).backend));
    const { storage, machine, entries } = await boot(paths);
    expect(await listQuarantined(paths)).toEqual(['image.damaged-2']);
    for (const entry of entries) {
      machine.apply(entry);
      if (entry.index !== 59 && entry.index !== 60) continue;
      const batch = machine.takeBackendBatch();
      if (batch !== undefined) await writeBackend(storage, batch);
      if (entry.index === 59) expect(await listQuarantined(paths)).toEqual(['image.damaged-2']);
    }
    await storage.close();
    expect(await listQuarantined(paths)).toEqual([]);
  });

  test('gets a new name for each loss, and is removed by a later run', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, backendEvery: 20 });
    const { backend } = memberGeneration(paths);
    for (let start = 2; start <= 4; start++) {
      await rm(ownerPath(backend));
      await (await boot(paths)).storage.close();
    }
    expect(await listQuarantined(paths)).toEqual(['image.damaged-2', 'image.damaged-3', 'image.damaged-4']);
    expect(await run(paths, { upTo: 80, backendEvery: 80 })).toBe(machineAt(80).digest());
    expect(await listQuarantined(paths)).toEqual([]);
  });
});

test('a state that does not fit in memory fails the start before anything is loaded or changed', async () => {
  const paths = await createTrimmedMember();
  const { identity } = memberPaths(paths.member);
  const before = await readFile(identity);
  const checkMemory = async (): Promise<void> => {
    throw new DataDirError('fileSystem', paths.member, 'too much for this heap');
  };
  await expect(boot(paths, { checkMemory })).rejects.toThrow('too much for this heap');
  expect(await readFile(identity)).toEqual(before);
  expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: paths.digest, index: lastIndex });
});

describe('a failing disk', () => {
  test('an unreadable backend is treated as lost, with an urgent warning', async () => {
    const paths = await createTrimmedMember();
    const eio = Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO', syscall: 'read' });
    const check = vi.spyOn(tables, 'checkTables').mockRejectedValue(eio);
    const urgent: string[] = [];
    try {
      const booted = await boot(paths, { notice: (line, isUrgent) => void (isUrgent === true && urgent.push(line)) });
      expect(booted.needsSnapshot).toBe(true);
      await booted.storage.close();
    } finally {
      check.mockRestore();
    }
    expect(urgent).toEqual([expect.stringMatching(/gen-1\/image: disk read error; check the kernel log/)]);
    // Once the disk works again, nothing is lost.
    const again = await boot(paths);
    expect(await stateAfterBoot(again)).toEqual({ digest: paths.digest, index: lastIndex });
  });
});

test('a start that fails on the WAL leaves the backend, IDENTITY and MEMBERS unchanged', async () => {
  const paths = await createTrimmedMember();
  await rm(memberPaths(paths.member).members);
  const { log } = memberGeneration(paths);
  const [segment = ''] = (await readdir(log)).sort();
  const bytes = await readFile(join(log, segment));
  bytes.fill(0xff, 1024, 1100);
  await writeFile(join(log, segment), bytes);
  const before = await hashFiles(paths.member);
  await expect(boot(paths)).rejects.toThrow(log);
  const after = await hashFiles(paths.member);
  expect(after['IDENTITY']).toBe(before['IDENTITY']);
  expect(after['MEMBERS']).toBeUndefined();
  expect(await listQuarantined(paths)).toEqual([]);
});
