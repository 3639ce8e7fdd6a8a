/**
 * D5: nothing is written in a data format before IDENTITY records it. Unknown formats are rejected without changing a
 * byte, and older formats remain readable.
 * @module-tag slow
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { crc32 } from '../../src/base/binary/crc.ts';
import { release } from '../../src/base/release.ts';
import type { SnapshotHeader } from '../../src/core/raft/message.ts';
import { sealRecord } from '../../src/core/store/records/records.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { peekMeta } from '../../src/storage/backend/leveldb/peek-meta.ts';
import { formatChecksummed } from '../../src/storage/datadir/checksummed-text.ts';
import { readIdentity } from '../../src/storage/datadir/identity.ts';
import { type DataPaths, memberPaths } from '../../src/storage/datadir/paths.ts';
import { SnapshotRejectedError } from '../../src/storage/snapshot/stage.ts';
import { toLegacyRecords } from '../core/state/support/legacy-backend.ts';
import { formatIsRaisedFirst, newerBackendIsPreserved, withFormat } from './format-scenarios.ts';
import { hashFiles } from './hash-files.ts';
import { downgradeBackend, readMetaRecord, writeInto } from './legacy-backend.ts';
import {
  boot,
  entryAt,
  freshMember,
  machineAt,
  memberGeneration,
  memberId,
  membership,
  recordsAt,
  run,
  stateAfterBoot,
  writeBackend,
  writeLog,
} from './test-member.ts';

async function writeNewerFormat(path: string, title: string): Promise<void> {
  await writeFile(path, formatChecksummed(title, 77, [['something', 'new']]));
}

const newerFormats: [string, string, (paths: DataPaths) => Promise<void>][] = [
  ['IDENTITY', 'data format 77', (paths) => writeNewerFormat(memberPaths(paths.member).identity, 'identity')],
  [
    'OWNER',
    'backend owner format 77',
    (paths) => writeNewerFormat(join(memberGeneration(paths).backend, 'OWNER'), 'image-owner'),
  ],
  [
    'the meta record of the backend',
    'image format 77',
    async (paths) => {
      const { backend } = memberGeneration(paths);
      await writeInto(backend, [withFormat(77, await readMetaRecord(backend))]);
    },
  ],
  [
    'a segment of the log',
    'log format 77',
    async (paths) => {
      const { log } = memberGeneration(paths);
      const path = join(log, (await readdir(log)).sort()[0] ?? '');
      const bytes = await readFile(path);
      bytes.writeUInt32LE(77, 12);
      bytes.writeUInt32LE(crc32(bytes.subarray(12, 512)), 8);
      await writeFile(path, bytes);
    },
  ],
];

describe('a format from a newer release', () => {
  test.each(newerFormats)(
    'in %s is rejected at every start, and nothing changes',
    async (_where, description, raise) => {
      const paths = await freshMember();
      await run(paths, { upTo: 60, backendEvery: 10 });
      await raise(paths);
      const before = await hashFiles(paths.root);
      for (let start = 0; start < 3; start++) {
        const rejected = boot(paths);
        await expect(rejected).rejects.toMatchObject({ kind: 'format' });
        await expect(rejected).rejects.toThrow(
          `written in ${description} by a newer leasehold, this is ${release}; start the leasehold that wrote it, or restore a backup`,
        );
        expect(await hashFiles(paths.root)).toEqual(before);
      }
    },
  );

  test('in a later record is rejected, and the state is preserved', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, backendEvery: 10 });
    const { backend } = memberGeneration(paths);
    const unknownRecord = sealRecord({ bytes: Buffer.from('\x09what\0\0\0\0', 'latin1'), keyLength: 1 });
    await writeInto(backend, [unknownRecord]);
    for (let start = 0; start < 2; start++) {
      await expect(boot(paths)).rejects.toMatchObject({ kind: 'format', path: backend });
      expect((await peekMeta(backend, new Scheduler()))?.type).toBe('meta');
    }
    await writeInto(backend, [{ key: unknownRecord.key, value: undefined }]);
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(60).digest(), index: 60 });
  });

  test('in a snapshot from a peer is rejected at the first record', async () => {
    const paths = await freshMember();
    const { storage } = await boot(paths);
    const { configuration } = membership.membership;
    await storage.stage.begin({ from: 8n, to: memberId, term: 1, meta: { index: 40, term: 1, configuration } });
    const [meta] = recordsAt(40);
    const chunk = storage.stage.chunk(meta === undefined ? [] : [withFormat(77, meta)]);
    await expect(chunk).rejects.toThrow(SnapshotRejectedError);
    await expect(chunk).rejects.toThrow(
      /it sends is written in image format 77 by a newer leasehold, .* start the leasehold/,
    );
    await storage.close();
    expect(await readdir(paths.member)).not.toContain('gen-2');
  });
});

describe('IDENTITY', () => {
  const identityPath = (paths: DataPaths) => memberPaths(paths.member).identity;

  test('names the data format and the release', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, backendEvery: 10, dropLog: true });
    const { clusterId, boot: start, bootToken } = await readIdentity(identityPath(paths));
    const hex = (id: bigint) => id.toString(16).padStart(16, '0');
    const lines = `cluster ${hex(clusterId)}\nmember ${hex(memberId)}\ngeneration 1\nboot ${start}\ntoken ${hex(bootToken)}\n`;
    const body = `leasehold identity format 5\n${lines}release ${release}\n`;
    const crc = crc32(Buffer.from(body)).toString(16).padStart(8, '0');
    expect(await readFile(identityPath(paths), 'latin1')).toBe(`${body}crc ${crc}\n`);
  });

  test('is updated once, before the first entry in a newer format is written', async () => {
    const steps: string[] = [];
    const paths = await freshMember();
    const { storage, entries } = await boot(paths, { hook: (step) => void steps.push(step) });
    const group = (index: number) => ({ hardState: undefined, entries: [entryAt(index)] });
    const last = entries.length;
    await writeLog(storage, group(last + 1));
    expect(steps).toEqual([]);
    const formats: number[] = [];
    const write = storage.current.wal.write.bind(storage.current.wal);
    storage.current.wal.write = (entry, done) => {
      formats.push(storage.identity.dataFormat);
      write(entry, done);
    };
    for (const index of [last + 2, last + 3]) {
      await new Promise<void>((resolve, reject) => {
        storage.writeLog(group(index), (error) => (error === undefined ? resolve() : reject(error)), 6);
      });
    }
    expect(formats).toEqual([6, 6]);
    expect(steps).toEqual(['write new file', 'sync new file', 'rename', 'sync directory of renamed file']);
    expect(await readIdentity(identityPath(paths))).toEqual(storage.identity);
    await storage.close();
    const again = await boot(paths);
    await again.storage.close();
    expect(again.identity.dataFormat).toBe(6);
  });

  test('blocks writes in a newer format if it cannot be updated', async () => {
    const paths = await freshMember();
    const { storage, entries } = await boot(paths, {
      hook: () => {
        throw new Error('EIO');
      },
    });
    const group = { hardState: undefined, entries: [entryAt(entries.length + 1)] };
    const written = new Promise<Error | undefined>((resolve) => storage.writeLog(group, resolve, 6));
    expect((await written)?.message).toBe('EIO');
    await storage.close();
    const again = await boot(paths);
    expect([again.entries.length, again.identity.dataFormat]).toEqual([entries.length, 5]);
    await again.storage.close();
  });
});

describe('a backend in format 2', () => {
  test.each([false, true])('is loaded, and is upgraded by the first write (trimmed WAL: %s)', async (dropLog) => {
    const paths = await freshMember();
    const upTo = 240;
    await run(paths, { upTo, backendEvery: 20, dropLog });
    const { backend } = memberGeneration(paths);
    await downgradeBackend(backend);
    for (const writes of [false, true]) {
      const lines: string[] = [];
      const { storage, machine, needsSnapshot } = await boot(paths, { notice: (line) => void lines.push(line) });
      expect([lines, needsSnapshot]).toEqual([[], false]);
      expect([machine.appliedIndex, machine.digest()]).toEqual([upTo, machineAt(upTo).digest()]);
      expect(await peekMeta(backend, new Scheduler())).toMatchObject({ format: 2 });
      if (writes) {
        const next = entryAt(upTo + 1);
        machine.apply(next);
        await writeLog(storage, { hardState: { term: 1, vote: memberId, commit: upTo }, entries: [next] });
        const batch = machine.takeBackendBatch();
        if (batch !== undefined) await writeBackend(storage, batch);
      }
      await storage.close();
    }
    expect(await peekMeta(backend, new Scheduler())).toMatchObject({ format: 3 });
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(upTo + 1).digest(), index: upTo + 1 });
  });

  test('can be installed from a snapshot', async () => {
    const paths = await freshMember();
    const { storage } = await boot(paths);
    const index = 40;
    const { configuration } = membership.membership;
    const header: SnapshotHeader = { from: 8n, to: memberId, term: 1, meta: { index, term: 1, configuration } };
    await storage.stage.begin(header);
    await storage.stage.chunk(toLegacyRecords(recordsAt(index)));
    await storage.stage.end();
    await storage.install(header, { hardState: { term: 1, vote: 0n, commit: index }, entries: [] });
    await storage.close();
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(index).digest(), index });
  });
});

test.each([newerBackendIsPreserved, formatIsRaisedFirst])('%o passes', async (scenario) => {
  await expect(scenario()).resolves.toBeUndefined();
});
