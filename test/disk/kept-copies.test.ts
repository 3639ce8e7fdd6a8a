/**
 * S7: no start removes or overwrites a copy of the state before another that holds as much was written and synced.
 * @module-tag slow
 */
import { cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { versionFilesDataFormat } from '../../src/base/data-format.ts';
import { createMember } from '../../src/disk/data-dir.ts';
import { DataDirError } from '../../src/disk/data-dir-error.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../src/disk/data-paths.ts';
import { isThere } from '../../src/disk/durable.ts';
import { readIdentity, writeIdentity } from '../../src/disk/identity.ts';
import * as tables from '../../src/disk/image-load.ts';
import { initialLog, initialMembership } from '../../src/raft/membership.ts';
import type { SnapshotHead } from '../../src/raft/message.ts';
import { bytesBelow } from './bytes-below.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  creation,
  freshMember,
  generationOf,
  machineAt,
  memberId,
  membership,
  recordsAt,
  run,
  stateAfterBoot,
  writeImage,
} from './small-member.ts';

const lastIndex = 240;

/** A member whose log no longer begins at 1; `alone`: the only one of its cluster. */
async function cutMember(alone = false, dataFormat?: number): Promise<DataPaths & { digest: string }> {
  let paths = await freshMember();
  if (alone) {
    const { membership, payload } = initialMembership('alone', [
      { id: memberId, name: 'n1', peerUrls: ['http://a:1'] },
    ]);
    paths = dataPaths(await scratchDirectory());
    await createMember(paths, { ...creation, membership, initial: initialLog(payload) });
  }
  const { identity } = memberPaths(paths.member);
  if (dataFormat !== undefined) await writeIdentity(identity, { ...(await readIdentity(identity)), dataFormat });
  return { ...paths, digest: await run(paths, { upTo: lastIndex, imageEvery: 20, dropLog: true }) };
}

/** What lies aside in the member's generation. */
async function asideOf(paths: DataPaths, generation = 1): Promise<string[]> {
  const names = await readdir(generationOf(paths, generation).directory);
  return names.filter((name) => name.startsWith('image.')).sort();
}

const owner = (image: string): string => join(image, 'OWNER');

describe('a lost image whose log was cut', () => {
  test('stays aside however often the member starts, and the empty one takes nobody’s place', async () => {
    const paths = await cutMember();
    const { image } = generationOf(paths);
    const before = await bytesBelow(image);
    await rename(owner(image), join(paths.root, 'OWNER'));
    const kept = `${image}.damaged-2`;
    const lines: string[] = [];
    for (let start = 0; start < 10; start++) {
      const booted = await boot(paths, { notice: (line) => void lines.push(line) });
      expect([booted.needsSnapshot, booted.machine.appliedIndex]).toEqual([true, 0]);
      await booted.disks.close();
      expect(await asideOf(paths)).toEqual(['image.damaged-2']);
    }
    expect(lines).toHaveLength(10);
    expect(lines[0]).toMatch(
      /OWNER is missing\); it is rebuilt from another member; what was there stays in .*damaged-2 until/,
    );
    // Tables are never rewritten; LevelDB's own logs may have become some.
    const tablesOf = (files: Record<string, string>) => Object.entries(files).filter(([name]) => name.endsWith('.ldb'));
    expect(Object.entries(await bytesBelow(kept))).toEqual(expect.arrayContaining(tablesOf(before)));

    // The cause is undone, where the image lies now: it is taken back.
    await rename(join(paths.root, 'OWNER'), owner(kept));
    const booted = await boot(paths, { notice: (line) => void lines.push(line) });
    expect(lines.slice(10).join('\n')).toMatch(/image: taken back from .*image.damaged-2, which is whole/);
    expect([booted.needsSnapshot, booted.machine.appliedIndex]).toEqual([false, lastIndex]);
    expect(await stateAfterBoot(booted)).toEqual({ digest: paths.digest, index: lastIndex });
    expect(await asideOf(paths)).toEqual([]);
  });

  test('of release 0.1.0, which put it aside as image.damaged, is taken back', async () => {
    const paths = await cutMember(true);
    const { image } = generationOf(paths);
    // What 0.1.0 leaves of a cluster of one whose image it did not know: an empty image in its place, and the state beside it.
    const empty = await freshMember();
    await rename(image, `${image}.damaged`);
    await cp(generationOf(empty).image, image, { recursive: true });
    await cp(owner(`${image}.damaged`), owner(image));
    const booted = await boot(paths);
    expect(booted.needsSnapshot).toBe(false);
    expect(await stateAfterBoot(booted)).toEqual({ digest: paths.digest, index: lastIndex });
  });

  test('goes when another member’s image is installed, which holds more', async () => {
    const paths = await cutMember();
    await rm(owner(generationOf(paths).image));
    const { disks } = await boot(paths);
    expect(await asideOf(paths)).toHaveLength(1);
    const index = lastIndex + 20;
    const { configuration } = membership.membership;
    const head: SnapshotHead = { from: 8n, to: memberId, term: 1, meta: { index, term: 1, configuration } };
    await disks.stage.begin(head);
    await disks.stage.chunk(recordsAt(index));
    await disks.stage.end();
    await disks.install(head, { hardState: { term: 1, vote: 0n, commit: index }, entries: [] });
    await disks.close();
    expect(await isThere(generationOf(paths).directory)).toBe(false);
    const again = await boot(paths);
    expect(await stateAfterBoot(again)).toEqual({ digest: machineAt(index).digest(), index });
  });

  test('alone: refused at each start with everything in its place, and well once the cause is undone', async () => {
    const paths = await cutMember(true);
    const { image } = generationOf(paths);
    await rename(owner(image), join(paths.root, 'OWNER'));
    const before = await bytesBelow(paths.member);
    for (let start = 0; start < 3; start++) {
      const refused = boot(paths);
      await expect(refused).rejects.toMatchObject({ trouble: 'damaged', path: image });
      await expect(refused).rejects.toThrow(
        /image is lost \(its file OWNER is missing\), .* no longer begins at 1, .* nothing was changed: .* a backup$/,
      );
      expect(await bytesBelow(paths.member)).toEqual(before);
    }
    await rename(join(paths.root, 'OWNER'), owner(image));
    expect(await stateAfterBoot(await boot(paths))).toEqual({
      digest: paths.digest,
      index: lastIndex,
    });
  });

  test('alone, with a damaged checksum over intact records: it starts, even with the DAMAGED marker of 0.2.0', async () => {
    const paths = await cutMember(true, versionFilesDataFormat);
    const { image } = generationOf(paths);
    const file = join(image, '000001.versions');
    const bytes = await readFile(file);
    await writeFile(file, bytes.fill(0, bytes.readUInt32BE(0), bytes.readUInt32BE(0) + 4));
    await writeFile(join(image, 'DAMAGED'), '');
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: paths.digest, index: lastIndex });
  });

  test('alone, with a damaged record: the start is refused', async () => {
    const paths = await cutMember(true, versionFilesDataFormat);
    const file = join(generationOf(paths).image, '000001.versions');
    const bytes = await readFile(file);
    await writeFile(file, bytes.fill(0, bytes.readUInt32BE(0) - 1, bytes.readUInt32BE(0)));
    await expect(boot(paths)).rejects.toThrow(/does not match its checksum.* a backup$/);
  });

  test('what is left of an install stays while the image is lost', async () => {
    const paths = await cutMember();
    const left = join(paths.member, 'gen-7');
    await mkdir(left);
    await rename(owner(generationOf(paths).image), join(paths.root, 'OWNER'));
    await (await boot(paths)).disks.close();
    expect(await isThere(left)).toBe(true);
    await rename(join(paths.root, 'OWNER'), owner(`${generationOf(paths).image}.damaged-2`));
    await (await boot(paths)).disks.close();
    expect(await isThere(left)).toBe(false);
  });
});

describe('a lost image whose log begins at 1', () => {
  test('stays aside until the new one holds as much, and is removed then', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 20 });
    await rm(owner(generationOf(paths).image));
    const { disks, machine, entries } = await boot(paths);
    expect(await asideOf(paths)).toEqual(['image.damaged-2']);
    for (const entry of entries) {
      machine.apply(entry);
      if (entry.index !== 59 && entry.index !== 60) continue;
      const batch = machine.takeImageBatch();
      if (batch !== undefined) await writeImage(disks, batch);
      if (entry.index === 59) expect(await asideOf(paths)).toEqual(['image.damaged-2']);
    }
    await disks.close();
    expect(await asideOf(paths)).toEqual([]);
  });

  test('is removed by the next start if there was no time before; a second loss takes a name of its own', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 20 });
    const { image } = generationOf(paths);
    for (let start = 2; start <= 4; start++) {
      await rm(owner(image));
      await (await boot(paths)).disks.close();
    }
    expect(await asideOf(paths)).toEqual(['image.damaged-2', 'image.damaged-3', 'image.damaged-4']);
    expect(await run(paths, { upTo: 80, imageEvery: 80 })).toBe(machineAt(80).digest());
    expect(await asideOf(paths)).toEqual([]);
  });
});

test('a state that this process cannot hold ends the start before any of it is loaded, and before anything changes', async () => {
  const paths = await cutMember();
  const { identity } = memberPaths(paths.member);
  const before = await readFile(identity);
  const weigh = async (): Promise<void> => {
    throw new DataDirError('fileSystem', paths.member, 'too much for this heap');
  };
  await expect(boot(paths, { weigh })).rejects.toThrow('too much for this heap');
  expect(await readFile(identity)).toEqual(before);
  expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: paths.digest, index: lastIndex });
});

describe('a disk that fails', () => {
  test('an image that cannot be read is lost, with a warning that somebody must act on', async () => {
    const paths = await cutMember();
    const eio = Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO', syscall: 'read' });
    const check = vi.spyOn(tables, 'damagedTable').mockRejectedValue(eio);
    const urgent: string[] = [];
    try {
      const booted = await boot(paths, { notice: (line, isUrgent) => void (isUrgent === true && urgent.push(line)) });
      expect(booted.needsSnapshot).toBe(true);
      await booted.disks.close();
    } finally {
      check.mockRestore();
    }
    expect(urgent).toEqual([expect.stringMatching(/gen-1\/image: THE DISK FAILED TO READ IT; look at the kernel log/)]);
    // It was the disk, and the disk reads again: nothing is lost.
    const again = await boot(paths);
    expect(await stateAfterBoot(again)).toEqual({ digest: paths.digest, index: lastIndex });
  });
});

test('a start that is refused for its log leaves image, IDENTITY and MEMBERS as they are', async () => {
  const paths = await cutMember();
  await rm(memberPaths(paths.member).members);
  const { log } = generationOf(paths);
  const [segment = ''] = (await readdir(log)).sort();
  const bytes = await readFile(join(log, segment));
  bytes.fill(0xff, 1024, 1100);
  await writeFile(join(log, segment), bytes);
  const before = await bytesBelow(paths.member);
  await expect(boot(paths)).rejects.toThrow(log);
  const after = await bytesBelow(paths.member);
  expect(after['IDENTITY']).toBe(before['IDENTITY']);
  expect(after['MEMBERS']).toBeUndefined();
  expect(await asideOf(paths)).toEqual([]);
});
