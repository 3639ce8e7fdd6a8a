/** Scrubbing and repair of an open data directory, on real files. S7, S10, S11. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { fileFaults, listFiles } from '../../cluster/chaos/damage/file-faults.ts';
import { Prng } from '../../src/base/prng.ts';
import { loadState } from '../../src/core/state/state-loader.ts';
import { unpackRecords } from '../../src/core/store/records/version-pack.ts';
import { LevelStore } from '../../src/storage/backend/leveldb/store.ts';
import * as ownerFile from '../../src/storage/backend/owner-file.ts';
import { nextBoot, readIdentity, writeIdentity } from '../../src/storage/datadir/identity.ts';
import { createMember } from '../../src/storage/datadir/member.ts';
import { dataPaths } from '../../src/storage/datadir/paths.ts';
import { recordForced, wasForced } from '../../src/storage/force-new-cluster.ts';
import * as space from '../../src/storage/fs/space.ts';
import * as levelMetadata from '../../src/storage/scrub/level-metadata.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  createOptions,
  entryAt,
  machineAt,
  memberGeneration,
  memberId,
  run,
  stateAfterBoot,
  writeBackend,
  writeLog,
} from './test-member.ts';

/** An open member with a trimmed log, LevelDB tables, and writes since its start. */
async function openMember(dataFormat = 5) {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, { ...createOptions, dataFormat });
  await recordForced(paths, true);
  await run(paths, { upTo: 8, backendEvery: 7, dropLog: true });
  const hook = vi.fn();
  const booted = await boot(paths, { hook });
  const { storage, machine, repair } = booted;
  const callbacks = { state: () => machine, onDamage: vi.fn(), onMemoryDamage: vi.fn() };
  repair.callbacks = callbacks;
  machine.apply(entryAt(8));
  const member = {
    ...booted,
    paths,
    callbacks,
    hook,
    scrub: () => repair.scrub(() => Promise.resolve()),
    async append() {
      const entry = entryAt(machine.appliedIndex + 1);
      await writeLog(storage, { hardState: { term: 1, vote: memberId, commit: entry.index }, entries: [entry] });
      machine.apply(entry);
    },
    async write() {
      await member.append();
      await writeBackend(storage, machine.takeBackendBatch());
    },
    async damage(name = 'OWNER') {
      rmSync(join(memberGeneration(paths).backend, name));
      await member.scrub();
    },
    async expectIntactAfterRestart() {
      await storage.close();
      const index = machine.appliedIndex;
      expect(await stateAfterBoot(await boot(paths))).toEqual({ index, digest: machineAt(index).digest() });
    },
  };
  await member.write();
  await member.write();
  await expect
    .poll(() => readdirSync(memberGeneration(paths).log), { interval: 2, timeout: 20_000 })
    .toContain('000000000005.wal');
  return member;
}

const listGenerations = ({ member }) => readdirSync(member).filter((name) => name.startsWith('gen-'));

async function readBackup(file) {
  const chunks = [];
  for await (const chunk of file.chunks()) chunks.push(chunk);
  await file.close();
  return Buffer.concat(chunks);
}

test.each([5, 6])('a repair keeps data format %i, and removes the damaged generation', async (format) => {
  const member = await openMember(format);
  await member.damage();
  expect(member.callbacks.onDamage.mock.calls).toEqual([[expect.stringContaining('OWNER is missing')]]);
  await member.repair.run();
  await member.write();
  await member.storage.close();
  expect(listGenerations(member.paths)).toEqual(['gen-2']);
  expect(await readIdentity(join(member.paths.member, 'IDENTITY'))).toMatchObject({ dataFormat: format });
  await member.expectIntactAfterRestart();
});

test('corrupt memory is neither written nor saved, and the old files stay', async () => {
  const member = await openMember();
  await member.damage();
  const [{ bytes }] = member.machine.keyTable.blocks.all();
  bytes[bytes.indexOf('value')] ^= 1;
  await expect(member.repair.run()).rejects.toThrow(/^memory: .*digest/);
  await expect(member.repair.openSnapshotFile()).rejects.toThrow(/^memory: .*digest/);
  expect(member.callbacks.onMemoryDamage).toHaveBeenCalled();
  expect(listGenerations(member.paths)).toEqual(['gen-1']);
  await member.storage.close();
});

test('a compaction during every check of the files is not damage', async () => {
  const member = await openMember();
  const expectations = vi.spyOn(LevelStore.prototype, 'expectedFiles');
  const { findMetadataDamage } = levelMetadata;
  const findings = [];
  let written = Promise.resolve();
  const checks = vi.spyOn(levelMetadata, 'findMetadataDamage').mockImplementation(async (...args) => {
    await expectations.mock.contexts.at(-1).compact();
    findings.push(await findMetadataDamage(...args));
    written = member.write();
    return findings.at(-1);
  });
  onTestFinished(() => {
    for (const spy of [expectations, checks]) spy.mockRestore();
  });
  await member.scrub();
  await written;
  expect(findings[0]).toMatch(/lacks the last write/);
  expect(member.repair.damage).toBeUndefined();
  await member.storage.close();
});

describe('a running member', { tags: ['slow', 'posix'] }, () => {
  const files = [
    'IDENTITY',
    'PEERS',
    'MARKS',
    'MEMBERS',
    'OWNER',
    'CURRENT',
    'MANIFEST',
    '.ldb',
    '.log',
    '1.versions',
    '2.versions',
    '3.wal',
    '4.wal',
    '5.wal',
  ];
  const cases = files.flatMap((file) =>
    (/^[A-Z]+$/.test(file) && file !== 'MANIFEST' ? ['deleted', 'bit flipped'] : Object.keys(fileFaults)).map(
      (fault) => [file, fault],
    ),
  );

  test.each([...cases, ['FORCED', 'deleted']])('finds and repairs %s, %s', async (file, fault) => {
    const member = await openMember();
    await member.knownBoots.record(8n, 3, 1n);
    const name = listFiles(member.paths.member).find((each) => each.includes(file));
    fileFaults[fault](join(member.paths.member, name), new Prng(1, file));
    await member.scrub();
    expect(member.repair.damage).toMatch(file === 'CURRENT' ? /CURRENT|MANIFEST/ : file);
    await member.write();
    await member.repair.run();
    await member.scrub();
    expect(member.repair.damage).toBeUndefined();
    await member.storage.close();
    const again = await boot(member.paths);
    expect([again.knownBoots.highestBoot(8n), again.secrets.known, await wasForced(member.paths)]).toEqual([
      3,
      member.secrets.known,
      true,
    ]);
    expect(await stateAfterBoot(again)).toEqual({ index: 11, digest: machineAt(11).digest() });
  });

  test('S11: damage to a table that LevelDB no longer uses, but has not deleted yet, affects no start', async () => {
    const member = await openMember();
    const { backend } = memberGeneration(member.paths);
    const table = join(backend, readdirSync(backend).find((name) => name.endsWith('.ldb')) as string);
    const bytes = readFileSync(table);
    await member.storage.compactBackend();
    writeFileSync(table, bytes.fill(0, 0, 16), { flag: 'wx' });
    await member.scrub();
    expect(member.repair.damage).toBeUndefined();
    await member.expectIntactAfterRestart();
  });

  test('finds no damage while segments roll over and are dropped, and files are merged', async () => {
    const member = await openMember();
    let isWriting = true;
    const scrubbing = (async () => {
      while (isWriting) await member.scrub();
    })();
    for (let i = 0; i < 50; i++) {
      await member.write();
      member.storage.dropLogUpTo(member.machine.appliedIndex);
      if (i % 10 === 0) await member.storage.compactBackend();
    }
    isWriting = false;
    await scrubbing;
    expect(member.repair.damage).toBeUndefined();
    await member.storage.close();
  });

  test('keeps every acknowledged write after a crash at any step of a repair', async () => {
    const member = await openMember();
    const copyRoot = await scratchDirectory();
    // A start tolerates this damage, so it must succeed after every step.
    await member.damage('LOCK');
    const crashes = [];
    member.hook.mockImplementation((step) => {
      const root = join(copyRoot, String(crashes.length));
      // Unfinished segments are renamed in the background, and a start deletes them.
      cpSync(member.paths.root, root, { recursive: true, filter: (path) => !path.endsWith('.wal.new') });
      crashes.push({ step, root, acknowledged: member.machine.appliedIndex });
    });
    const repaired = member.repair.run();
    await vi.waitUntil(() => crashes.length > 0, { interval: 1, timeout: 20_000 });
    while (member.repair.damage !== undefined) await member.append();
    await repaired;
    await member.expectIntactAfterRestart();
    expect(crashes.map(({ step }) => step)).toEqual(
      expect.arrayContaining(['write stage', 'make log', 'rename', 'switch']),
    );
    for (const { step, root, acknowledged } of crashes) {
      const { index, digest } = await stateAfterBoot(await boot(dataPaths(root)));
      expect(index, step).toBeGreaterThanOrEqual(acknowledged);
      expect(digest, step).toBe(machineAt(index).digest());
    }
  });

  test.each(['stage directory', 'write stage', 'make log', 'sync generation', 'sync new file'])(
    'continues in the old generation after an error at "%s"',
    async (failing) => {
      const member = await openMember();
      await member.damage('LOCK');
      let written = Promise.resolve();
      member.hook.mockImplementation((step) => {
        if (step !== failing) return;
        written = member.write();
        throw new Error('EIO');
      });
      await expect(member.repair.run()).rejects.toThrow('EIO');
      await written;
      expect(listGenerations(member.paths)).toEqual(['gen-1']);
      await member.expectIntactAfterRestart();
    },
  );

  test('writes nothing while the commit is in doubt, and repeats the commit', async () => {
    const member = await openMember();
    await member.damage();
    const events = [];
    member.hook.mockImplementation((step) => {
      if (step !== 'sync directory of renamed file' || events.push('commit') > 1) return;
      void member.write().then(() => events.push('written'));
      throw new Error('EIO');
    });
    await member.repair.run();
    await expect.poll(() => events, { timeout: 20_000 }).toEqual(['commit', 'commit', 'written']);
    await member.expectIntactAfterRestart();
  });

  test('keeps a vote and a replaced log suffix that arrive after the copy has begun', async () => {
    const member = await openMember();
    await writeLog(member.storage, { hardState: undefined, entries: [entryAt(11), entryAt(12), entryAt(13)] });
    await member.damage();
    const hardState = { term: 2, vote: 8n, commit: 11 };
    member.hook.mockImplementation((step) => {
      if (step === 'sync generation') void writeLog(member.storage, { hardState, entries: [entryAt(12, 2)] });
    });
    await member.repair.run();
    await member.storage.close();
    const again = await boot(member.paths);
    await again.storage.close();
    expect(again).toMatchObject({
      hardState,
      entries: [
        { index: 11, term: 1 },
        { index: 12, term: 2 },
      ],
    });
  });

  test('without space, names the remedy, keeps its log, and serves backups and snapshots from memory', async () => {
    const member = await openMember();
    const backup = await readBackup(await member.repair.openSnapshotFile());
    rmSync(join(memberGeneration(member.paths).backend, '000001.versions'));
    expect((await readBackup(await member.repair.openSnapshotFile())).equals(backup)).toBe(true);
    const measure = vi.spyOn(space, 'measureSpace').mockResolvedValue({ freeBytes: 2 ** 26, reserveBytes: 2 ** 26 });
    onTestFinished(() => measure.mockRestore());
    await expect(member.repair.run()).rejects.toThrow('not enough disk space; free another 33 MiB');
    for (let i = 0; i < 6; i++) {
      await member.write().then(() => member.storage.dropLogUpTo(member.machine.appliedIndex));
    }
    expect(readdirSync(memberGeneration(member.paths).log)).toContain('000000000003.wal');
    const source = await member.repair.openSnapshot();
    const records = [];
    for await (const chunk of source.chunks) records.push(...unpackRecords(chunk));
    await source.close();
    expect(loadState(records).digest()).toBe(machineAt(16).digest());
    measure.mockRestore();
    await member.repair.run();
    await member.expectIntactAfterRestart();
  });

  test('survives a failed backend write while only a small file is damaged', async () => {
    const member = await openMember();
    rmSync(join(member.paths.member, 'PEERS'));
    await member.scrub();
    vi.spyOn(member.storage.current.backend.level, 'commit').mockRejectedValueOnce(
      new Error('No space left on device'),
    );
    await member.write();
    await member.repair.run();
    expect(member.storage.identity.generation).toBe(2);
    await member.expectIntactAfterRestart();
  });

  test('acknowledges a failed WAL write only once the new generation has it', async () => {
    const member = await openMember();
    await member.damage();
    vi.spyOn(member.storage.current.wal, 'write').mockImplementationOnce((_, done) => done(new Error('EIO')));
    const done = vi.fn();
    member.storage.writeLog({ hardState: undefined, entries: [entryAt(11)] }, done);
    expect((await readBackup(await member.repair.openSnapshotFile())).includes('value 10')).toBe(true);
    expect(done).not.toHaveBeenCalled();
    await member.repair.run();
    await expect.poll(() => done.mock.calls, { timeout: 20_000 }).toEqual([[]]);
    member.machine.apply(entryAt(11));
    await member.expectIntactAfterRestart();
  });

  test('completes a repair while the old WAL cannot create its next segment', async () => {
    const member = await openMember();
    await member.damage();
    mkdirSync(join(memberGeneration(member.paths).log, '000000000006.wal.new'));
    // Fills segment 5.
    while (member.machine.appliedIndex < 15) await member.write();
    const blocked = member.write();
    await member.repair.run();
    await blocked;
    await member.expectIntactAfterRestart();
  });

  test('repairs after an attempt that could not create the new backend', async () => {
    const member = await openMember();
    await member.damage();
    vi.spyOn(ownerFile, 'writeOwner').mockRejectedValueOnce(new Error('ENOSPC'));
    await expect(member.repair.run()).rejects.toThrow('ENOSPC');
    await member.repair.run();
    await member.expectIntactAfterRestart();
  });

  test('lets a backup finish that began before the repair', async () => {
    const member = await openMember();
    const backup = await readBackup(await member.repair.openSnapshotFile());
    const file = await member.repair.openSnapshotFile();
    await member.damage();
    await member.repair.run();
    expect((await readBackup(file)).equals(backup)).toBe(true);
    await member.expectIntactAfterRestart();
  });

  test('survives writes into a deleted data directory, and fills it again once it exists', async () => {
    const member = await openMember();
    rmSync(member.paths.root, { recursive: true });
    const writing = (async () => {
      for (let i = 0; i < 12; i++) await member.write();
    })();
    await expect.poll(() => member.repair.damage, { timeout: 20_000 }).toContain('ENOENT');
    await expect(member.repair.run()).rejects.toThrow('put it back or create it');
    mkdirSync(member.paths.root);
    await member.repair.run();
    await writing;
    await member.expectIntactAfterRestart();
  });

  test('does not repair a directory that another process has taken over', async () => {
    const member = await openMember();
    await member.damage();
    await writeIdentity(join(member.paths.member, 'IDENTITY'), nextBoot(member.storage.identity));
    await expect(member.repair.run()).rejects.toThrow('another process');
    await expect(member.append()).rejects.toThrow('another process');
    expect(listGenerations(member.paths)).toEqual(['gen-1']);
    await member.storage.close();
  });

  test('never repairs and receives a snapshot at the same time', async () => {
    const member = await openMember();
    const header = { from: 8n, to: memberId, term: 1, meta: { index: 20, term: 1 } };
    await member.damage();
    await member.storage.stage.begin(header);
    await expect(member.repair.run()).rejects.toThrow('a snapshot is arriving');
    await member.storage.stage.abort();
    const rejected = vi.fn();
    member.hook.mockImplementationOnce(() => void member.storage.stage.begin(header).catch(rejected));
    await member.repair.run();
    expect(rejected).toHaveBeenCalledOnce();
    await member.expectIntactAfterRestart();
  });
});
