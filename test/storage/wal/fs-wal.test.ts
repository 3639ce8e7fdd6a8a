import { constants } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Prng } from '../../../src/base/prng.ts';
import type { LogBase, WriteGroup } from '../../../src/core/raft/entry.ts';
import { parseSegmentName, segmentName } from '../../../src/storage/format/wal-segment.ts';
import { FsWal, type FsWalOpenOptions } from '../../../src/storage/wal/fs-wal.ts';
import { realWalSyscalls, type WalSyscalls } from '../../../src/storage/wal/segment-files.ts';
import { tempDir } from '../../support/temp.ts';
import { type ReopenResult, type WalHarness, walContract } from '../format/wal-contract.ts';
import { entries, entry, hardState, LogModel } from '../format/wal-model.ts';
import { CrashingCalls } from './crashing-calls.ts';

const identity = { clusterId: 0xc1n, memberId: 0xa1n, generation: 1 };
const start = { index: 0, term: 0 };
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };

function writeGroup(wal: FsWal, group: WriteGroup): Promise<void> {
  return new Promise((resolve, reject) =>
    wal.write(group, (error) => (error === undefined ? resolve() : reject(error))),
  );
}

class FsHarness implements WalHarness {
  readonly #root: string;
  #wal: FsWal | undefined;
  #crashing = new CrashingCalls();
  #segmentBytes = 0;

  constructor(root: string) {
    this.#root = root;
  }

  get wal(): FsWal {
    if (this.#wal === undefined) throw new Error('no log was created');
    return this.#wal;
  }

  get #directory(): string {
    return join(this.#root, 'log');
  }

  async create(base: LogBase, initial: WriteGroup, segmentBytes: number): Promise<void> {
    this.#segmentBytes = segmentBytes;
    const calls = this.#crashing.calls;
    this.#wal = await FsWal.create(this.#directory, { identity, base, initial, segmentBytes, calls });
  }

  write(group: WriteGroup): Promise<void> {
    return writeGroup(this.wal, group);
  }

  async reopen(expected: Omit<FsWalOpenOptions, 'identity'> = {}): Promise<ReopenResult> {
    await this.#wal?.close();
    this.#wal = undefined;
    return this.#open(expected);
  }

  async crashDuring(group: WriteGroup, prng: Prng): Promise<ReopenResult & { acknowledged: boolean }> {
    const crashing = this.#crashing;
    let acknowledged = false;
    const stopped = crashing.stopAfter(prng.below(6));
    const written = writeGroup(this.wal, group).then(() => {
      acknowledged = true;
    });
    this.#wal = undefined;
    // If the write completes first, the crash interrupts whatever follows, such as the creation of a spare.
    await Promise.race([stopped, written]);
    await crashing.stopAfter(0);
    crashing.crash(prng);
    return { ...(await this.#open({})), acknowledged };
  }

  async segmentNames(): Promise<string[]> {
    return (await readdir(this.#directory)).filter((name) => parseSegmentName(name) !== undefined).sort();
  }

  async end(): Promise<void> {
    await this.#wal?.close();
    this.#wal = undefined;
    await rm(this.#root, { recursive: true, force: true });
  }

  async #open(expected: Omit<FsWalOpenOptions, 'identity'>): Promise<ReopenResult> {
    this.#crashing = new CrashingCalls();
    const options = { identity, segmentBytes: this.#segmentBytes, calls: this.#crashing.calls, ...expected };
    let opened: Awaited<ReturnType<typeof FsWal.open>>;
    try {
      opened = await FsWal.open(this.#directory, options);
    } catch (error) {
      // A rejected log can be reopened with other expectations.
      this.#wal = undefined;
      throw error;
    }
    this.#wal = opened.wal;
    return opened;
  }
}

walContract('on files', async () => new FsHarness(tempDir()), Number(process.env['SEEDS'] ?? 15));

describe('FsWal', () => {
  let directory: string;
  beforeEach(() => {
    directory = tempDir();
  });

  it('preallocates the current and the spare segment with owner-only permissions', { tags: ['posix'] }, async () => {
    const wal = await FsWal.create(join(directory, 'log'), {
      identity,
      base: start,
      initial: first,
      segmentBytes: 8192,
    });
    await wal.close();
    for (const segment of [1, 2]) {
      const { mode, size } = await stat(join(directory, 'log', segmentName(segment)));
      expect(mode & 0o777).toBe(0o600);
      expect(size).toBe(8192);
    }
    expect((await stat(join(directory, 'log'))).mode & 0o777).toBe(0o700);
    expect(wal.sizeBytes).toBe(8192);
  });

  it('cannot be created over an existing log', async () => {
    const options = { identity, base: start, initial: first, segmentBytes: 8192 };
    await (await FsWal.create(directory, options)).close();
    await expect(FsWal.create(directory, options)).rejects.toThrow(/already holds a log/);
  });

  it('reports a lack of space for the spare, and fails only when the current segment is full', async () => {
    const full: WalSyscalls = {
      ...realWalSyscalls,
      // There is no space for a new file.
      open: (path, flags, mode, done) => {
        if ((flags & constants.O_CREAT) !== 0 && !path.endsWith(`${segmentName(1)}.new`)) {
          setImmediate(() => done(Object.assign(new Error('ENOSPC: no space left'), { code: 'ENOSPC' }), -1));
        } else realWalSyscalls.open(path, flags, mode, done);
      },
    };
    const low: number[] = [];
    const onSpaceLow = (): void => {
      low.push(wal.reserveBytes);
    };
    const options = { identity, base: start, initial: first, segmentBytes: 65_536, calls: full, onSpaceLow };
    const wal: FsWal = await FsWal.create(join(directory, 'log'), options);
    let model = LogModel.created(start, first);
    let failure: Error | undefined;
    for (let i = 2; failure === undefined; i++) {
      const group: WriteGroup = { hardState: undefined, entries: [entry(i, 1, 900)] };
      const reserveBytes = wal.reserveBytes;
      await writeGroup(wal, group).then(
        () => {
          model = model.after(group);
        },
        (error: Error) => {
          failure = error;
          expect(reserveBytes).toBe(0);
        },
      );
    }
    expect(failure).toMatchObject({ code: 'ENOSPC' });
    expect(wal.failure).toBe(failure);
    expect(low.length).toBeGreaterThan(0);
    expect(low[0]).toBeLessThan(65_536);
    expect(wal.spaceLow).toBe(true);
    expect(model.last.index).toBeGreaterThan(5);
    await wal.close();
    const { wal: reopened, loaded } = await FsWal.open(join(directory, 'log'), { identity });
    expect(LogModel.of(loaded).text()).toBe(model.text());
    await reopened.close();
  });

  it('creates the spare once space is available again', async () => {
    let full = true;
    let attempts = 0;
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      open: (path, flags, mode, done) => {
        if ((flags & constants.O_CREAT) !== 0 && path.endsWith(`${segmentName(2)}.new`)) attempts += 1;
        if ((flags & constants.O_CREAT) !== 0 && full && attempts > 0) {
          full = false;
          setImmediate(() => done(Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }), -1));
        } else realWalSyscalls.open(path, flags, mode, done);
      },
    };
    let spaceIsLow: () => void = () => undefined;
    const low = new Promise<void>((resolve) => {
      spaceIsLow = resolve;
    });
    const path = join(directory, 'log');
    const options = {
      identity,
      base: start,
      initial: first,
      segmentBytes: 8192,
      calls,
      onSpaceLow: () => spaceIsLow(),
    };
    const wal = await FsWal.create(path, options);
    await low;
    expect(wal.reserveBytes).toBeLessThan(8192);
    expect(wal.spaceLow).toBe(true);
    // The first write that needs it tries again at once.
    for (let i = 2; i < 30; i++) await writeGroup(wal, { hardState: undefined, entries: [entry(i, 1, 900)] });
    expect(attempts).toBe(2);
    expect(wal.failure).toBeUndefined();
    expect(wal.spaceLow).toBe(false);
    await wal.close();
  });

  it('retries and delays writes instead of failing when descriptors run out', async () => {
    let rejections = 0;
    let isFailing = true;
    const low: number[] = [];
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      open: (path, flags, mode, done) => {
        if (!isFailing || path.endsWith(`${segmentName(1)}.new`) || path === directory) {
          realWalSyscalls.open(path, flags, mode, done);
          return;
        }
        rejections += 1;
        const code = rejections % 2 === 0 ? 'ENFILE' : 'EMFILE';
        setImmediate(() => done(Object.assign(new Error(`${code}: too many open files`), { code }), -1));
      },
    };
    const options = { identity, segmentBytes: 16_384, calls, onSpaceLow: () => low.push(1) };
    const wal = await FsWal.create(directory, { ...options, base: start, initial: first });
    let model = LogModel.created(start, first);
    const writing = (async () => {
      for (let i = 2; i < 12; i++) {
        const group: WriteGroup = { hardState: undefined, entries: [entry(i, 1, 900)] };
        await writeGroup(wal, group);
        model = model.after(group);
      }
    })();
    // The current segment has space for two more writes. The next one waits for a descriptor.
    while (rejections < 3) await new Promise((resolve) => setTimeout(resolve, 10));
    expect(model.last.index).toBe(3);
    isFailing = false;
    await writing;
    expect(wal.failure).toBeUndefined();
    expect(wal.spaceLow).toBe(false);
    expect(low).toEqual([]);
    await wal.close();
    const { wal: reopened, loaded } = await FsWal.open(directory, { identity });
    expect(LogModel.of(loaded).text()).toBe(model.text());
    await reopened.close();
  });

  it('continues after a short write', async () => {
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      write: (fd, bytes, offset, length, position, done) =>
        realWalSyscalls.write(fd, bytes, offset, Math.min(length, 700), position, done),
    };
    const wal = await FsWal.create(directory, { identity, base: start, initial: first, segmentBytes: 65536, calls });
    const group: WriteGroup = { hardState: undefined, entries: entries(2, 20, 1, 500) };
    await writeGroup(wal, group);
    await wal.close();
    const { wal: reopened, loaded } = await FsWal.open(directory, { identity });
    expect(LogModel.of(loaded).text()).toBe(LogModel.created(start, first).after(group).text());
    await reopened.close();
  });

  it('syncs the directory after each rename and before writing to the file (M21)', async () => {
    const paths = new Map<number, string>();
    const unsyncedNames = new Set<string>();
    let renames = 0;
    const early: string[] = [];
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      open: (path, flags, mode, done) =>
        realWalSyscalls.open(path, flags, mode, (error, fd) => {
          paths.set(fd, path);
          done(error, fd);
        }),
      rename: (from, to, done) => {
        renames += 1;
        unsyncedNames.add(to);
        for (const [fd, path] of paths) if (path === from) paths.set(fd, to);
        realWalSyscalls.rename(from, to, done);
      },
      fsync: (fd, done) =>
        realWalSyscalls.fsync(fd, (error) => {
          if (paths.get(fd) === directory) unsyncedNames.clear();
          done(error);
        }),
      write: (fd, bytes, offset, length, position, done) => {
        // A seal requires the next segment's name to be durable, and a group that of its own segment.
        if (unsyncedNames.has(paths.get(fd) ?? '')) early.push(`${paths.get(fd)} at ${position}`);
        if (position >= 4096) for (const name of unsyncedNames) early.push(`seal before the name ${name}`);
        realWalSyscalls.write(fd, bytes, offset, length, position, done);
      },
    };
    const wal = await FsWal.create(directory, { identity, base: start, initial: first, segmentBytes: 4096, calls });
    for (let i = 2; i < 30; i++) await writeGroup(wal, { hardState: undefined, entries: [entry(i, 1, 300)] });
    await wal.close();
    expect(renames).toBeGreaterThan(4);
    expect(early).toEqual([]);
  });

  it('writes only to files opened with O_DSYNC (S1)', { tags: ['linux'] }, async () => {
    const flagsByFd = new Map<number, number>();
    const written: number[] = [];
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      open: (path, flags, mode, done) =>
        realWalSyscalls.open(path, flags, mode, (error, fd) => {
          flagsByFd.set(fd, flags);
          done(error, fd);
        }),
      write: (fd, bytes, offset, length, position, done) => {
        written.push((flagsByFd.get(fd) ?? 0) & constants.O_DSYNC);
        realWalSyscalls.write(fd, bytes, offset, length, position, done);
      },
    };
    const options = { identity, segmentBytes: 4096, calls };
    const wal = await FsWal.create(directory, { ...options, base: start, initial: first });
    for (let i = 2; i < 30; i++) await writeGroup(wal, { hardState: undefined, entries: [entry(i, 1, 300)] });
    await wal.close();
    const { wal: reopened } = await FsWal.open(directory, options);
    await writeGroup(reopened, { hardState: undefined, entries: [entry(30, 1, 300)] });
    await reopened.close();
    expect(written.length).toBeGreaterThan(30);
    expect(new Set(written)).toEqual(new Set([constants.O_DSYNC]));
  });

  it('rewrites the last group on open, in case it exists only in the page cache', async () => {
    const wal = await FsWal.create(directory, { identity, base: start, initial: first, segmentBytes: 65_536 });
    await writeGroup(wal, { hardState: undefined, entries: [entry(2, 1, 100)] });
    await wal.close();
    const steps: string[] = [];
    const calls: WalSyscalls = {
      ...realWalSyscalls,
      write: (fd, bytes, offset, length, position, done) => {
        steps.push(`write ${length} at ${position}`);
        realWalSyscalls.write(fd, bytes, offset, length, position, done);
      },
    };
    const { wal: reopened } = await FsWal.open(directory, { identity, calls });
    // The page holds acknowledged data, so it is first written to the repair journal, with 40 bytes of headers.
    expect(steps).toEqual(['write 4136 at 0', 'write 4096 at 4096']);
    expect(await readdir(directory)).toEqual([segmentName(1), segmentName(2)]);
    await reopened.close();
  });
});
