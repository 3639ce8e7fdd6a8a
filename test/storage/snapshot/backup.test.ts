/** A snapshot file (formats.md) is a complete, consistent copy of an intact backend. Also covers defragmentation. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendBatch, BackendRecord } from '../../../src/core/store/backend.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { toKeyValue } from '../../../src/core/store/mvcc/results.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { type Contents, MachineContents } from '../../../src/server/restore/contents.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { EtcdFile } from '../../../src/storage/format/bbolt/reader.ts';
import { readRevisionKey } from '../../../src/storage/format/bbolt/records.ts';
import { EtcdState } from '../../../src/storage/format/bbolt/state.ts';
import { openSnapshotFile, snapshotFileChunkBytes } from '../../../src/storage/snapshot/backup.ts';
import { BackendUnreadableError } from '../../../src/storage/snapshot/source.ts';
import { makeEntry, randomLog } from '../../core/state/support/commands.ts';
import { fileBytes } from '../format/bbolt/build-file.ts';
import { scratchDirectory } from '../scratch.ts';
import { entryAt, machineAt } from '../test-member.ts';

function write(backend: DiskBackend, batch: BackendBatch): Promise<void> {
  return new Promise((resolve, reject) => backend.write(batch, (error) => (error ? reject(error) : resolve())));
}

async function createBackendFrom(machine: StateMachine): Promise<DiskBackend> {
  const backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  const batch = machine.takeBackendBatch();
  if (batch !== undefined) await write(backend, batch);
  return backend;
}

async function read(backend: DiskBackend, leasesPerRange?: number): Promise<Buffer> {
  const file = await openSnapshotFile(backend, leasesPerRange);
  const chunks: Buffer[] = [];
  for await (const chunk of file.chunks()) chunks.push(chunk);
  await file.close();
  for (const chunk of chunks.slice(0, -1)) expect(chunk.length).toBe(snapshotFileChunkBytes);
  const body = Buffer.concat(chunks);
  expect([body.length, body.length % 512]).toEqual([file.totalBytes, 0]);
  return body;
}

/** Keys with their versions and leases, whose times are rounded up to seconds in files. */
function summarize(contents: Contents): unknown {
  const seconds = (ms: number): number => Math.ceil(ms / 1_000);
  const leases = [...contents.leases()].map((item) => [item.id, seconds(item.grantedMs), seconds(item.remainingMs)]);
  const versions = [...contents.versions()].map((each) => [each.key, toKeyValue(each)] as const);
  return [contents.revision, leases, versions.sort(([a], [b]) => (a < b ? -1 : 1))];
}

const parseState = (file: Buffer): EtcdState => new EtcdState(new EtcdFile(fileBytes(file)));

describe('a snapshot file', () => {
  test('has keys, history and leases of the backend, in the format of etcd', async () => {
    const machine = machineAt(600);
    const backend = await createBackendFrom(machine);
    const file = await read(backend);
    await backend.close();
    expect(summarize(parseState(file))).toEqual(summarize(new MachineContents(machine)));
    const changes = [...new EtcdFile(fileBytes(file)).items('key')].map(({ key }) => readRevisionKey(key)?.revision);
    expect(changes).toEqual(Array.from({ length: 599 }, (_, i) => i + 2));
  });

  test('preserves random states', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const machine = new StateMachine();
      Array.from(randomLog(new Prng(seed), machine, 60));
      const backend = await createBackendFrom(machine);
      const state = parseState(await read(backend));
      await backend.close();
      expect(summarize(state)).toEqual(summarize(new MachineContents(machine)));
    }
  });

  test('sorts all leases, whatever the size of a range', async () => {
    const machine = new StateMachine();
    const prng = new Prng(5);
    const grants = Array.from({ length: 9_000 }, (): Command => {
      const id = (BigInt(prng.uint32()) << 32n) | BigInt(prng.uint32());
      return { type: 'grant', id: BigInt.asIntN(64, id), ttlMs: 1_000 * (1 + prng.below(9_000_000)) };
    });
    machine.apply(makeEntry(1, 1, grants));
    const backend = await createBackendFrom(machine);
    const [whole, parts] = [await read(backend), await read(backend, 2_000)];
    await backend.close();
    expect(parts.equals(whole)).toBe(true);
    expect([...parseState(whole).leases()]).toEqual([...new MachineContents(machine).leases()]);
  });

  test('is not affected by writes after it was opened', async () => {
    const machine = machineAt(300);
    const backend = await createBackendFrom(machine);
    const before = summarize(new MachineContents(machine));
    const file = await openSnapshotFile(backend);
    const chunks: Buffer[] = [];
    for await (const chunk of file.chunks()) {
      chunks.push(chunk);
      machine.apply(entryAt(machine.appliedIndex + 1));
      await write(backend, machine.takeBackendBatch() as BackendBatch);
    }
    await file.close();
    await backend.close();
    expect(summarize(parseState(Buffer.concat(chunks)))).toEqual(before);
  });

  test('cannot be opened from a damaged or empty backend', async () => {
    const backend = await createBackendFrom(machineAt(50));
    await backend.level.commit([{ key: Uint8Array.of(2, 0), value: Uint8Array.of(1) }]);
    await expect(openSnapshotFile(backend)).rejects.toBeInstanceOf(BackendUnreadableError);
    await backend.close();
    const empty = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
    await expect(openSnapshotFile(empty)).rejects.toThrow(/meta record is missing/);
    await empty.close();
  });

  test('reports damage that appears after it was opened', async () => {
    const backend = await createBackendFrom(machineAt(50));
    const onDamage = vi.spyOn(backend.owner, 'onDamage');
    const snapshot = backend.snapshot();
    vi.spyOn(backend, 'snapshot').mockReturnValue(snapshot);
    const file = await openSnapshotFile(backend);
    vi.spyOn(snapshot, 'chunks').mockImplementation(async function* () {
      yield [{ key: Uint8Array.of(2, 0), value: Uint8Array.of(1) }];
    });
    await expect(Array.fromAsync(file.chunks())).rejects.toBeInstanceOf(BackendUnreadableError);
    expect(onDamage).toHaveBeenCalledOnce();
    await file.close();
    await backend.close();
  });

  test('releases the backend if it is abandoned halfway', async () => {
    const backend = await createBackendFrom(machineAt(600));
    const file = await openSnapshotFile(backend);
    for await (const chunk of file.chunks()) {
      expect(chunk.length).toBe(snapshotFileChunkBytes);
      break;
    }
    await file.close();
    await backend.close();
    expect(backend.isOpen).toBe(false);
  });
});

test('defragmentation reclaims deleted space while writes continue', async () => {
  const directory = join(await scratchDirectory(), 'backend');
  const backend = await DiskBackend.create(directory, new Scheduler());
  const tableBytes = async (): Promise<number> => {
    const files = (await readdir(directory)).filter((name) => name.endsWith('.ldb'));
    const sizes = await Promise.all(files.map(async (name) => (await stat(join(directory, name))).size));
    return sizes.reduce((sum, size) => sum + size, 0);
  };
  const value = Buffer.alloc(1024, 'x');
  const key = (i: number) => Buffer.from([1, i >> 8, i & 0xff]);
  const ops = Array.from({ length: 8_000 }, (_, i) => ({ key: key(i), value }));
  await write(backend, { ops, appliedIndex: 1 });
  await backend.compact();
  const before = await tableBytes();
  expect(before).toBeGreaterThan(7 * 1024 * 1024);
  await write(backend, { ops: ops.map((op) => ({ key: op.key, value: undefined })), appliedIndex: 2 });
  const [after] = await Promise.all([
    backend.compact().then(tableBytes),
    write(backend, { ops: [{ key: key(9_000), value }], appliedIndex: 3 }),
  ]);
  expect(after).toBeLessThan(before / 10);
  const records: BackendRecord[] = [];
  for await (const chunk of backend.scan()) records.push(...chunk);
  expect(records.map((record) => [...record.key])).toEqual([[...key(9_000)]]);
  await backend.close();
});
