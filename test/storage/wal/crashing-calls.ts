/**
 * Simulates a power failure at any system call of an `FsWal` on real files. Unsynced writes are undone or torn sector
 * by sector, or the 4 KiB pages that they touch are destroyed.
 */
import * as fs from 'node:fs';
import type { Prng } from '../../../src/base/prng.ts';
import { realWalSyscalls, type WalSyscalls } from '../../../src/storage/wal/segment-files.ts';

interface Undo {
  readonly fd: number;
  readonly position: number;
  readonly before: Buffer;
}

const sectorBytes = 512;
const pageBytes = 4096;

/** Wraps the system calls. Once stopped, calls have no effect and never complete. */
export class CrashingCalls {
  readonly calls: WalSyscalls;
  readonly #paths = new Map<number, string>();
  #unsynced: (Undo & { readonly path: string })[] = [];
  #renames: { from: string; to: string; before: Buffer | undefined }[] = [];
  #callsLeft = Number.POSITIVE_INFINITY;
  #onStopped: (() => void) | undefined;
  #running = 0;

  constructor() {
    this.calls = {
      open: (path, flags, mode, done) =>
        this.#call((end) =>
          realWalSyscalls.open(path, flags, mode, (error, fd) => {
            if (error === null) this.#paths.set(fd, path);
            end(() => done(error, fd));
          }),
        ),
      // A synced write counts as two calls: between them its bytes are in the page cache, and the machine may stop.
      write: (fd, bytes, offset, length, position, done) =>
        this.#call((end) => {
          const path = this.#paths.get(fd) ?? '';
          this.#unsynced.push({ fd, path, position, before: readAt(path, position, length) });
          realWalSyscalls.write(fd, bytes, offset, length, position, (error, written) =>
            end(() => this.#call((synced) => synced(() => this.#markSynced(fd, () => done(error, written))))),
          );
        }),
      fsync: (fd, done) =>
        this.#call((end) => realWalSyscalls.fsync(fd, (error) => end(() => this.#markSynced(fd, done, error)))),
      rename: (from, to, done) =>
        this.#call((end) => {
          const before = fs.existsSync(to) ? fs.readFileSync(to) : undefined;
          realWalSyscalls.rename(from, to, (error) => {
            for (const [fd, path] of this.#paths) if (path === from) this.#paths.set(fd, to);
            this.#unsynced = this.#unsynced.map((undo) => (undo.path === from ? { ...undo, path: to } : undo));
            this.#renames.push({ from, to, before });
            end(() => done(error));
          });
        }),
      unlink: (path, done) => this.#call((end) => realWalSyscalls.unlink(path, (error) => end(() => done(error)))),
      close: (fd, done) =>
        this.#call((end) => {
          this.#paths.delete(fd);
          realWalSyscalls.close(fd, (error) => end(() => done(error)));
        }),
    };
  }

  /** Allows `count` more calls, and resolves when they have completed. It never resolves if fewer calls are made. */
  stopAfter(count: number): Promise<void> {
    this.#callsLeft = count;
    return new Promise((resolve) => {
      this.#onStopped = resolve;
      this.#stopIfIdle();
    });
  }

  /** Simulates the power failure: each unsynced change is kept, undone or torn. */
  crash(prng: Prng): void {
    for (const undo of this.#unsynced.reverse()) {
      const chance = prng.pick([0, 0.5, 1]);
      if (!fs.existsSync(undo.path)) continue;
      const fd = fs.openSync(undo.path, 'r+');
      for (let offset = 0; offset < undo.before.length;) {
        const next = Math.min(undo.before.length, offset + sectorBytes - ((undo.position + offset) % sectorBytes));
        if (prng.chance(chance)) fs.writeSync(fd, undo.before, offset, next - offset, undo.position + offset);
        offset = next;
      }
      const { size } = fs.fstatSync(fd);
      const end = Math.min(size, undo.position + undo.before.length);
      for (let page = undo.position - (undo.position % pageBytes); page < end; page += pageBytes) {
        if (prng.chance(chance / 2)) {
          fs.writeSync(fd, Buffer.alloc(Math.min(pageBytes, size - page), 'lost'), 0, null, page);
        }
      }
      fs.closeSync(fd);
    }
    for (const { from, to, before } of this.#renames.reverse()) {
      if (prng.chance(0.5)) continue;
      fs.renameSync(to, from);
      if (before !== undefined) fs.writeFileSync(to, before);
    }
    for (const fd of this.#paths.keys()) fs.closeSync(fd);
    this.#paths.clear();
  }

  #markSynced(fd: number, done: (error?: Error | null) => void, error?: Error | null): void {
    this.#unsynced = this.#unsynced.filter((undo) => undo.fd !== fd);
    // The only directory synced is the log's.
    if (fs.fstatSync(fd).isDirectory()) this.#renames = [];
    done(error);
  }

  #call(work: (end: (complete: () => void) => void) => void): void {
    if (this.#callsLeft <= 0) {
      this.#stopIfIdle();
      return;
    }
    this.#callsLeft -= 1;
    this.#running += 1;
    work((complete) => {
      this.#running -= 1;
      complete();
      this.#stopIfIdle();
    });
  }

  #stopIfIdle(): void {
    if (this.#callsLeft <= 0 && this.#running === 0) this.#onStopped?.();
  }
}

/** Reads the current bytes, padded with zeros beyond the end of the file. */
function readAt(path: string, position: number, length: number): Buffer {
  const before = Buffer.alloc(length);
  const fd = fs.openSync(path, 'r');
  fs.readSync(fd, before, 0, length, position);
  fs.closeSync(fd);
  return before;
}
