/**
 * An in-memory directory with realistic crash behavior: unsynced writes may be kept, lost or torn, and unsynced
 * directory entries may be lost.
 */
import { assert } from '../../base/assert.ts';
import type { Prng } from '../../base/prng.ts';
import { PAGE_BYTES, pageStart, SECTOR_BYTES } from './wal-segment.ts';

interface UnsyncedWrite {
  readonly offset: number;
  readonly bytes: Buffer;
}

interface MemoryFile {
  /** Bytes that survive a crash. */
  synced: Buffer;
  /** Later writes, visible to readers, oldest first. */
  unsynced: UnsyncedWrite[];
}

type NameChange = { readonly name: string; readonly file: MemoryFile | undefined };

/** The probabilities that a crash loses a page of an unsynced write. One is picked per write. */
const LOSS_CHANCES = [0, 0.5, 1] as const;
/**
 * Contents of a lost page after a crash: its previous bytes (`old`), a mix of old and new `sectors`, `zeros` or
 * `noise`. The last two also destroy bytes that were synced earlier.
 */
const LOSSES = ['old', 'sectors', 'zeros', 'noise'] as const;

/** The files in one directory. All calls are synchronous; `sync` and `syncDirectory` make changes durable. */
export class MemoryFiles {
  readonly #names = new Map<string, MemoryFile>();
  #unsyncedNames: NameChange[] = [];

  /** Creates or replaces a file. Its contents are synced, but its name is durable only after `syncDirectory`. */
  create(name: string, bytes: Buffer): void {
    this.#unsyncedNames.push({ name, file: { synced: Buffer.from(bytes), unsynced: [] } });
  }

  /** Removes a file. A crash before `syncDirectory` may bring it back. */
  remove(name: string): void {
    assert(this.#find(name) !== undefined, 'the file to remove must exist');
    this.#unsyncedNames.push({ name, file: undefined });
  }

  /** Makes all added and removed names durable. */
  syncDirectory(): void {
    for (const change of this.#unsyncedNames) this.#apply(change);
    this.#unsyncedNames = [];
  }

  /** Overwrites bytes within the file. */
  write(name: string, offset: number, bytes: Buffer): void {
    const file = this.#find(name);
    assert(file !== undefined && offset + bytes.length <= file.synced.length, 'a write must stay within its file');
    file.unsynced.push({ offset, bytes });
  }

  sync(name: string): void {
    const file = this.#find(name);
    assert(file !== undefined, 'the file to sync must exist');
    for (const write of file.unsynced) write.bytes.copy(file.synced, write.offset);
    file.unsynced = [];
  }

  /** Power loss: each page of an unsynced write is kept, torn or damaged; an unsynced name change is kept or lost. */
  crash(prng: Prng): void {
    for (const change of this.#unsyncedNames) if (prng.chance(0.5)) this.#apply(change);
    this.#unsyncedNames = [];
    for (const name of this.names()) {
      const file = this.#names.get(name) as MemoryFile;
      for (const write of file.unsynced.splice(0)) tear(file, write, prng);
    }
  }

  names(): string[] {
    return [...this.#names.keys()].sort();
  }

  /** The file's durable bytes; tests change them to damage the file. */
  bytes(name: string): Buffer {
    const file = this.#names.get(name);
    assert(file !== undefined, 'the file to read must exist');
    return file.synced;
  }

  /** Creates a durable file: tests use it to restore an older copy, swap files or shorten one. */
  put(name: string, bytes: Buffer): void {
    this.#names.set(name, { synced: Buffer.from(bytes), unsynced: [] });
  }

  /** Removes a file durably. */
  erase(name: string): void {
    this.#names.delete(name);
  }

  *all(): Iterable<{ name: string; bytes: Buffer }> {
    for (const name of this.names()) yield { name, bytes: this.bytes(name) };
  }

  #apply(change: NameChange): void {
    if (change.file === undefined) this.#names.delete(change.name);
    else this.#names.set(change.name, change.file);
  }

  /** The file that a running program finds under the name. */
  #find(name: string): MemoryFile | undefined {
    const change = this.#unsyncedNames.findLast((candidate) => candidate.name === name);
    return change === undefined ? this.#names.get(name) : change.file;
  }
}

function tear(file: MemoryFile, write: UnsyncedWrite, prng: Prng): void {
  const lossChance = prng.pick(LOSS_CHANCES);
  const end = write.offset + write.bytes.length;
  for (let offset = pageStart(write.offset); offset < end; offset += PAGE_BYTES) {
    const loss = prng.chance(lossChance) ? prng.pick(LOSSES) : undefined;
    if (loss === 'old') continue;
    const page = file.synced.subarray(offset, offset + PAGE_BYTES);
    if (loss === 'zeros') page.fill(0);
    else if (loss === 'noise') page.fill(prng.uint32().toString(36));
    else {
      for (let sector = offset; sector < offset + PAGE_BYTES; sector += SECTOR_BYTES) {
        if (loss === 'sectors' && prng.chance(0.5)) continue;
        const from = Math.max(sector, write.offset);
        const to = Math.min(sector + SECTOR_BYTES, end);
        if (from < to) write.bytes.copy(file.synced, from, from - write.offset, to - write.offset);
      }
    }
  }
}
