/**
 * S4: after the first failed write or sync nothing is acknowledged any more, and a restart trusts no byte that was not
 * synced.
 */

import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { WriteGroup } from '../../../src/core/raft/entry.ts';
import { FsWal } from '../../../src/storage/wal/fs-wal.ts';
import { realWalSyscalls, type WalSyscalls } from '../../../src/storage/wal/segment-files.ts';
import { tempDir } from '../../support/temp.ts';
import { entry, hardState, LogModel } from '../format/wal-model.ts';

const identity = { clusterId: 1n, memberId: 2n, generation: 1 };
const start = { index: 0, term: 0 };
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };
const eio = Object.assign(new Error('EIO: i/o error'), { code: 'EIO' });

function tryWrite(wal: FsWal, group: WriteGroup): Promise<Error | undefined> {
  return new Promise((resolve) => wal.write(group, resolve));
}

describe('a WAL on a failing disk', () => {
  let directory: string;
  beforeEach(() => {
    directory = join(tempDir(), 'log');
  });

  for (const broken of ['sync', 'write'] as const) {
    it(`reports the first failed ${broken}, and fails all later writes`, async () => {
      let fail = false;
      let callsAfterFailure = 0;
      const calls: WalSyscalls = {
        ...realWalSyscalls,
        write: (fd, bytes, offset, length, position, done) => {
          if (fail) callsAfterFailure += 1;
          if (fail && broken === 'write') setImmediate(() => done(eio, 0));
          else realWalSyscalls.write(fd, bytes, offset, length, position, (error, n) => done(fail ? eio : error, n));
        },
      };
      const options = { identity, base: start, initial: first, segmentBytes: 65536 };
      await (await FsWal.create(directory, options)).close();
      const { wal } = await FsWal.open(directory, { identity, segmentBytes: 65536, calls });
      const good: WriteGroup = { hardState: undefined, entries: [entry(2, 1, 300)] };
      expect(await tryWrite(wal, good)).toBeUndefined();

      fail = true;
      const bad: WriteGroup = { hardState: undefined, entries: [entry(3, 1, 300)] };
      expect(await tryWrite(wal, bad)).toBe(eio);
      // The disk has recovered, but the log must keep failing: the page cache may have marked unwritten data as clean.
      fail = false;
      const attempts = callsAfterFailure;
      expect(await tryWrite(wal, bad)).toBe(eio);
      expect(await tryWrite(wal, { hardState: hardState(2, 0n, 2), entries: [] })).toBe(eio);
      expect(callsAfterFailure).toBe(attempts);
      expect(wal.failure).toBe(eio);
      await wal.close();

      // The failed write may or may not be present. The acknowledged one must be.
      const { wal: again, loaded } = await FsWal.open(directory, { identity });
      const model = LogModel.created(start, first).after(good);
      expect([model.text(), model.after(bad).text()]).toContain(LogModel.of(loaded).text());
      await again.close();
    });
  }

  it('fails a later write if creating the spare fails', async () => {
    let broken = false;
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      rename: (from, to, done) => {
        if (broken) setImmediate(() => done(eio));
        else realWalSyscalls.rename(from, to, done);
      },
    };
    const options = { identity, base: start, initial: first, segmentBytes: 4096, calls };
    const wal = await FsWal.create(directory, options);
    broken = true;
    let error: Error | undefined;
    let writes = 0;
    for (let i = 2; error === undefined && i < 100; i++) {
      error = await tryWrite(wal, { hardState: undefined, entries: [entry(i, 1, 900)] });
      writes += 1;
    }
    expect(error).toBe(eio);
    expect(writes).toBeLessThan(10);
    await wal.close();
  });

  it('does not open when the repair of the end cannot be synced', async () => {
    await (await FsWal.create(directory, { identity, base: start, initial: first, segmentBytes: 4096 })).close();
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      write: (_fd, _bytes, _offset, _length, _position, done) => setImmediate(() => done(eio, 0)),
    };
    await expect(FsWal.open(directory, { identity, calls })).rejects.toBe(eio);
  });
});
