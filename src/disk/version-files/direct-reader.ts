/**
 * Reads files that the page cache lacks past it, each while its caller works on the one before. Through the cache, a start would take twice
 * as many new pages. It only helps: its caller reads what it cannot, and so reports every error. Decision 0040.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { threadStorageReadBytes } from '../../platform/proc.ts';

/** The first `length` bytes of a file, which are whole pages. */
export interface FileStart {
  readonly path: string;
  readonly length: number;
}

/** One file in so many is sampled. A sample may wait for the disk. */
const filesPerSample = 16;
/** Files are seldom half as large. */
const roomBytes = 12 * 1024 * 1024;

/** False where the system does not tell. Blocks its thread. */
export function areMostlyUncached(files: readonly FileStart[]): boolean {
  const samples = files.filter((_, at) => at % filesPerSample === 0);
  try {
    return 2 * samples.filter(needsDisk).length > samples.length;
  } catch {
    return false;
  }
}

function needsDisk({ path, length }: FileStart): boolean {
  const before = threadStorageReadBytes();
  const fd = openSync(path, 'r');
  try {
    // At a fixed place, a start would find the samples of the one before.
    readSync(fd, Buffer.alloc(1), 0, 1, Math.floor(Math.random() * length));
  } finally {
    closeSync(fd);
  }
  return threadStorageReadBytes() > before;
}

export class DirectReader {
  readonly #files: readonly FileStart[];
  /** Taken in turn. Memory that can be resized begins at a page, as direct reads demand, and goes back without a collection. */
  readonly #rooms = new Map<number, ArrayBuffer>();
  #taken = 0;
  #ahead: Promise<Buffer | undefined> | undefined;

  constructor(files: readonly FileStart[]) {
    this.#files = files;
  }

  /** The next file, valid until the next call; undefined if it cannot be read whole in this way. */
  async next(): Promise<Buffer | undefined> {
    const read = (at: number) => this.#read(at).catch(() => undefined);
    const file = this.#ahead ?? read(this.#taken);
    this.#ahead = read(++this.#taken);
    // The caller may need the descriptor of the one ahead.
    if ((await file) === undefined) await this.#ahead;
    return file;
  }

  async close(): Promise<void> {
    await this.#ahead;
    for (const room of this.#rooms.values()) room.resize(0);
  }

  async #read(at: number): Promise<Buffer | undefined> {
    const file = this.#files[at];
    if (file === undefined || file.length > roomBytes) return undefined;
    const room = this.#rooms.get(at % 2) ?? new ArrayBuffer(0, { maxByteLength: roomBytes });
    this.#rooms.set(at % 2, room);
    if (room.byteLength < file.length) room.resize(file.length);
    const handle = await open(file.path, constants.O_RDONLY | constants.O_DIRECT);
    try {
      const { buffer, bytesRead } = await handle.read(Buffer.from(room, 0, file.length), 0, file.length, 0);
      return bytesRead === file.length ? buffer : undefined;
    } finally {
      await handle.close();
    }
  }
}
