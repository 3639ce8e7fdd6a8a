/** @module-tag slow */
import { cpSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { WriteGroup } from '../../../src/core/raft/entry.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import { loadState } from '../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendRecord } from '../../../src/core/store/backend.ts';
import { encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';
import { unpackRecords } from '../../../src/core/store/records/version-pack.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import type { BootResult } from '../../../src/storage/boot.ts';
import { type DataPaths, dataPaths } from '../../../src/storage/datadir/paths.ts';
import { pathExists } from '../../../src/storage/fs/durable.ts';
import { BackendEmptyError, BackendUnreadableError, openSnapshot } from '../../../src/storage/snapshot/source.ts';
import { SnapshotRejectedError } from '../../../src/storage/snapshot/stage.ts';
import { scratchDirectory } from '../scratch.ts';
import {
  backendRecords,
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
} from '../test-member.ts';

const oldIndex = 12;
const index = 40;
const { configuration } = membership.membership;
const header: SnapshotHeader = { from: 8n, to: memberId, term: 3, meta: { index, term: 1, configuration } };
/** The hard state and the entry after the snapshot, which Raft keeps. */
const log: WriteGroup = { hardState: { term: 3, vote: 8n, commit: index }, entries: [entryAt(index + 1)] };

async function bootFollower(hook?: (step: string) => void): Promise<{ paths: DataPaths; booted: BootResult }> {
  const paths = await freshMember();
  await run(paths, { upTo: oldIndex, backendEvery: 5 });
  return { paths, booted: await boot(paths, hook === undefined ? {} : { hook }) };
}

async function stream(booted: BootResult, records: readonly BackendRecord[], snapshotHeader = header): Promise<void> {
  const { stage } = booted.storage;
  await stage.begin(snapshotHeader);
  for (let i = 0; i < records.length; i += 10) await stage.chunk(records.slice(i, i + 10));
}

describe('installing a snapshot', () => {
  test('creates the next generation, from which the member continues', async () => {
    const { paths, booted } = await bootFollower();
    await stream(booted, recordsAt(index));
    const staged = await booted.storage.stage.end();
    expect(staged.header).toBe(header);
    let readBack = 0;
    for await (const chunk of staged.chunks) readBack += unpackRecords(chunk).length;
    expect([staged.recordCount, readBack]).toEqual([recordsAt(index).length, recordsAt(index).length]);
    await booted.storage.install(header, log);
    expect(booted.storage.identity).toEqual({ ...booted.identity, generation: 2 });
    expect((await readdir(paths.member)).sort()).toEqual(['IDENTITY', 'MARKS', 'MEMBERS', 'PEERS', 'gen-2']);

    // The new generation is now the open one.
    const machine = machineAt(index + 1);
    machine.takeBackendBatch();
    const next = entryAt(index + 2);
    machine.apply(next);
    await writeLog(booted.storage, { hardState: undefined, entries: [next] });
    const source = await openSnapshot(booted.storage.current.backend);
    expect(source.meta).toEqual(header.meta);
    await source.close();
    await booted.storage.close();

    const again = await boot(paths);
    expect(again.identity).toMatchObject({ generation: 2, boot: booted.identity.boot + 1 });
    expect(again.base).toEqual({ index, term: 1 });
    expect(again.hardState).toEqual(log.hardState);
    expect(again.entries.map((entry) => entry.index)).toEqual([index + 1, index + 2]);
    expect(again.machine.appliedIndex).toBe(index);
    expect(again.membership.configuration).toEqual(configuration);
    expect(again.needsSnapshot).toBe(false);
    expect(await stateAfterBoot(again)).toEqual({ digest: machine.digest(), index: index + 2 });
  });

  test('a crash leaves the old generation before IDENTITY is renamed, and the new one after', async () => {
    const steps: string[] = [];
    const copies: string[] = [];
    let root = '';
    let recording = false;
    const copyRoot = await scratchDirectory();
    const copy = (step: string): void => {
      if (!recording) return;
      const to = join(copyRoot, String(steps.length));
      steps.push(step);
      copies.push(to);
      // Copy the files as a kill at this step would leave them.
      cpSync(root, to, { recursive: true });
    };
    const { paths, booted } = await bootFollower(copy);
    root = paths.root;
    recording = true;
    await stream(booted, recordsAt(index));
    await booted.storage.stage.end();
    await booted.storage.install(header, log);
    copy('after');
    await booted.storage.close();

    expect(steps).toEqual([
      'stage directory',
      'write stage',
      'verify stage',
      'make log',
      'sync generation',
      'write new file',
      'sync new file',
      'rename',
      'sync directory of renamed file',
      'switch',
      'remove old generation',
      'after',
    ]);
    const commit = steps.indexOf('rename');
    for (const [i, copyPath] of copies.entries()) {
      const found = dataPaths(copyPath);
      const after = await boot(found);
      const isNew = i > commit;
      expect(after.identity.generation, steps[i]).toBe(isNew ? 2 : 1);
      expect(after.machine.appliedIndex, steps[i]).toBe(isNew ? index : 10);
      expect(after.base.index).toBe(isNew ? index : 0);
      const last = isNew ? index + 1 : oldIndex;
      expect(await stateAfterBoot(after), steps[i]).toEqual({ digest: machineAt(last).digest(), index: last });
      expect((await readdir(found.member)).sort()).toEqual([
        'IDENTITY',
        'MARKS',
        'MEMBERS',
        'PEERS',
        isNew ? 'gen-2' : 'gen-1',
      ]);
    }
  });

  test('installs and writes exclude each other', async () => {
    const { booted } = await bootFollower();
    await stream(booted, recordsAt(index));
    await booted.storage.stage.end();
    const write = writeLog(booted.storage, { hardState: undefined, entries: [entryAt(oldIndex + 1)] });
    await expect(booted.storage.install(header, log)).rejects.toThrow('writes must end');
    await write;
    const installing = booted.storage.install(header, log);
    expect(() => booted.storage.writeLog(log, () => undefined)).toThrow('nothing must be written');
    expect(() => booted.storage.writeBackend({ ops: [], appliedIndex: 1 }, () => undefined)).toThrow(
      'nothing must be written',
    );
    expect(() => booted.storage.dropLogUpTo(1)).toThrow('nothing must be written');
    await expect(booted.storage.stage.begin(header)).rejects.toThrow(SnapshotRejectedError);
    await installing;
    await booted.storage.close();
  });

  test('nothing new is staged until the old generation is gone: the node installs one snapshot at a time', async () => {
    let early: Promise<void> | undefined;
    const { booted } = await bootFollower((step) => {
      if (step === 'remove old generation') early = booted.storage.stage.begin(header);
    });
    await stream(booted, recordsAt(index));
    await booted.storage.stage.end();
    const installed = booted.storage.install(header, log);
    await installed;
    await expect(early).rejects.toThrow(SnapshotRejectedError);
    await booted.storage.stage.begin(header);
    await booted.storage.close();
  });

  test('requires the staged snapshot and a hard state', async () => {
    const { booted } = await bootFollower();
    await expect(booted.storage.install(header, log)).rejects.toThrow('must be staged before');
    await booted.storage.close();
    const second = (await bootFollower()).booted;
    await stream(second, recordsAt(index));
    await second.storage.stage.end();
    await expect(second.storage.install(header, { ...log, hardState: undefined })).rejects.toThrow('hard state');
    const other = { ...header, meta: { ...header.meta, index: index + 1 } };
    await expect(second.storage.install(other, log)).rejects.toThrow('the staged one');
    await second.storage.close();
  });

  test('works repeatedly', async () => {
    const { paths, booted } = await bootFollower();
    for (let round = 1; round <= 4; round++) {
      const i = index + round * 3;
      const next = { ...header, meta: { ...header.meta, index: i } };
      await stream(booted, recordsAt(i), next);
      await booted.storage.stage.end();
      await booted.storage.install(next, { hardState: { term: 3, vote: 0n, commit: i }, entries: [] });
      expect((await readdir(paths.member)).sort()).toEqual([
        'IDENTITY',
        'MARKS',
        'MEMBERS',
        'PEERS',
        `gen-${1 + round}`,
      ]);
    }
    await booted.storage.close();
    const again = await boot(paths);
    expect(await stateAfterBoot(again)).toEqual({ digest: machineAt(index + 12).digest(), index: index + 12 });
  });
});

describe('a large snapshot', () => {
  const machine = machineAt(index - 1);
  const put = { type: 'put', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } as const;
  const commands = Array.from({ length: 40 }, (_, seq) => {
    const command = { ...put, key: Buffer.from(`large ${seq}`), value: Buffer.alloc(2 ** 20, seq) };
    return encodeCommand({ origin: { member: memberId, boot: 2, seq }, command });
  });
  machine.apply({ index, term: 1, kind: 'commands', payload: packCommands(commands) });
  const records = backendRecords(machine);

  test('is read back from disk with the same digest', async () => {
    const { booted } = await bootFollower();
    await stream(booted, records);
    const read: BackendRecord[] = [];
    for await (const chunk of (await booted.storage.stage.end()).chunks) read.push(...unpackRecords(chunk));
    const loaded = loadState(read);
    expect(loaded instanceof StateMachine && loaded.digest()).toBe(machine.digest());
    await booted.storage.close();
  });

  test.each(['first', 'last'])('S4: is not staged if its %s write fails', async (which) => {
    const { paths, booted } = await bootFollower();
    const { write } = DiskBackend.prototype;
    const failing = which === 'first' ? records[0] : records.at(-1);
    const spy = vi.spyOn(DiskBackend.prototype, 'write').mockImplementation(function (this: DiskBackend, batch, done) {
      if ([...batch.ops].some((op) => op === failing)) setTimeout(() => done(new Error('no space')), 20);
      else write.call(this, batch, done);
    });
    onTestFinished(() => spy.mockRestore());
    await expect(stream(booted, records).then(() => booted.storage.stage.end())).rejects.toThrow('no space');
    expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(false);
    await booted.storage.close();
  });
});

describe('an invalid snapshot stream', () => {
  const good = recordsAt(index);
  const changed = (i: number, change: (record: BackendRecord) => BackendRecord | undefined): BackendRecord[] =>
    good.flatMap((record, other) => (other === i ? (change(record) ?? []) : record));
  const flipped = (bytes: Uint8Array, i: number): Uint8Array => {
    const copy = Uint8Array.from(bytes);
    copy[i] = (copy[i] ?? 0) ^ 1;
    return copy;
  };
  const middle = Math.floor(good.length / 2);
  const streams: [string, readonly BackendRecord[], SnapshotHeader][] = [
    ['nothing', [], header],
    ['the meta record alone', good.slice(0, 1), header],
    ['no meta record', good.slice(1), header],
    ['cut at the end', good.slice(0, -1), header],
    ['a record lost in the middle', changed(middle, () => undefined), header],
    ['a byte of a value', changed(middle, ({ key, value }) => ({ key, value: flipped(value, 5) })), header],
    ['a byte of a key', changed(middle, ({ key, value }) => ({ key: flipped(key, 5), value })), header],
    ['a byte of the meta record', changed(0, ({ key, value }) => ({ key, value: flipped(value, 9) })), header],
    ['a record too many', [...good, { key: Buffer.from([9]), value: Buffer.from('more') }], header],
    ['records of another time', [...recordsAt(index + 1).slice(0, 1), ...good.slice(1)], header],
    ['another index than its header', good, { ...header, meta: { ...header.meta, index: index + 1 } }],
    ['another term than its header', good, { ...header, meta: { ...header.meta, term: 2 } }],
  ];

  test.each(streams)(
    '%s: is rejected and cleaned up, and a valid one is accepted afterwards',
    async (_name, records, snapshotHeader) => {
      const { paths, booted } = await bootFollower();
      await stream(booted, records, snapshotHeader);
      await expect(booted.storage.stage.end()).rejects.toThrow(SnapshotRejectedError);
      expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(false);
      await stream(booted, good);
      await booted.storage.stage.end();
      await booted.storage.install(header, log);
      await booted.storage.close();
      expect((await stateAfterBoot(await boot(paths))).digest).toBe(machineAt(index + 1).digest());
    },
  );

  test('abort removes a partial snapshot, and only discard removes a staged one', async () => {
    const { paths, booted } = await bootFollower();
    const { stage } = booted.storage;
    await stream(booted, good.slice(0, 20));
    expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(true);
    await stage.abort();
    expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(false);
    await expect(stage.chunk(good)).rejects.toThrow('no snapshot is being received');
    await expect(stage.end()).rejects.toThrow('no snapshot is being received');

    // A new stream replaces one that is still arriving.
    await stream(booted, good.slice(0, 20));
    await stream(booted, good);
    await stage.end();
    await expect(stage.begin(header)).rejects.toThrow('another snapshot waits');
    await stage.abort();
    expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(true);
    await stage.discard();
    expect(await pathExists(memberGeneration(paths, 2).directory)).toBe(false);
    await booted.storage.close();
    expect(await stateAfterBoot(await boot(paths))).toMatchObject({ index: oldIndex });
  });
});

describe('reading a snapshot', () => {
  test('is consistent despite concurrent writes, and can be installed by another member', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: index, backendEvery: index });
    const sender = await boot(paths);
    const source = await openSnapshot(sender.storage.current.backend);
    expect(source.meta).toEqual(header.meta);

    const { machine } = sender;
    machine.apply(entryAt(index + 1));
    const batch = machine.takeBackendBatch();
    await writeLog(sender.storage, { hardState: undefined, entries: [entryAt(index + 1)] });
    if (batch !== undefined) await writeBackend(sender.storage, batch);

    const receiver = await bootFollower();
    const { stage } = receiver.booted.storage;
    await stage.begin({ ...header, meta: source.meta });
    for await (const chunk of source.chunks) await stage.chunk(chunk);
    await source.close();
    await stage.end();
    await receiver.booted.storage.install(header, log);
    await receiver.booted.storage.close();
    await sender.storage.close();
    const after = await stateAfterBoot(await boot(receiver.paths));
    expect(after).toEqual({ digest: machineAt(index + 1).digest(), index: index + 1 });
  });

  test('an empty backend, and one with a bad record, are not sent', async () => {
    const fresh = await boot(await freshMember());
    await expect(openSnapshot(fresh.storage.current.backend)).rejects.toThrow(BackendEmptyError);
    await fresh.storage.close();

    const { booted } = await bootFollower();
    const { key, value } = recordsAt(10).at(-1) as BackendRecord;
    const bad = Uint8Array.from(value);
    bad[3] = (bad[3] ?? 0) ^ 4;
    await writeBackend(booted.storage, { ops: [{ key, value: bad }], appliedIndex: 10 });
    const source = await openSnapshot(booted.storage.current.backend);
    const read = async (): Promise<void> => {
      for await (const chunk of source.chunks) expect(chunk.length).toBeGreaterThan(0);
    };
    await expect(read()).rejects.toThrow(BackendUnreadableError);
    await source.close();
    await booted.storage.close();
  });

  test('an abandoned stream releases its resources', async () => {
    const { booted } = await bootFollower();
    onTestFinished(() => booted.storage.close());
    const { backend } = booted.storage.current;
    const snapshot = backend.snapshot();
    const released: string[] = [];
    vi.spyOn(backend, 'snapshot').mockReturnValueOnce({
      async *chunks() {
        try {
          yield* snapshot.chunks();
        } finally {
          released.push('iterator');
        }
      },
      close: () => snapshot.close().then(() => void released.push('snapshot')),
    });
    const source = await openSnapshot(backend);
    expect(released).toEqual([]);
    await source.close();
    expect(released).toEqual(['iterator', 'snapshot']);
  });
});
