/**
 * Reads the records of a store from its tables, without LevelDB, which makes two buffers for each record and keeps the tables mapped into
 * memory. Of the entries with one key the newest counts. Does not see what stands only in LevelDB's log. Decision 0008.
 */
import { join } from 'node:path';
import type { ImageRecord } from '../../store/image.ts';
import { FileReader } from './file-reader.ts';
import { type Table, tablesInUse } from './manifest.ts';
import { MalformedTable, TableCursor } from './table.ts';

/** Gets views that are valid during the call. Returns whether to go on. */
export type TakeRecord = (record: ImageRecord) => boolean;

/** Passes all records in key order, and returns whether all were taken. Rejects with `MalformedTable`, or an error of the file system. */
export async function mergeTables(directory: string, take: TakeRecord): Promise<boolean> {
  return (await merging(directory, await tablesInUse(directory), take).next()).done === true;
}

/** Whether an error of a merge says only that the tables are not as listed, so that LevelDB must read them. */
export function isLeftToLevel(error: unknown): boolean {
  return error instanceof MalformedTable || (error as NodeJS.ErrnoException).code === 'ENOENT';
}

/** Passes the records of these tables. Yields whenever `take` returns false, and then goes on behind that record. */
export async function* merging(
  directory: string,
  listed: ReadonlyMap<string, Table>,
  take: TakeRecord,
): AsyncGenerator<void> {
  const tables = [...listed].sort(([, a], [, b]) => a.lowest.compare(b.lowest));
  const files = new FileReader(tables.map(([name]) => join(directory, name)));
  const merge = new Merge(take, (file) => files.giveBack(file));
  // A table is read when its first key is due, so only those that overlap are in memory together.
  for (const [, { lowest }] of tables) {
    while (!merge.passBelow(lowest)) yield;
    merge.add(new TableCursor(await files.next()));
  }
  while (!merge.passBelow(undefined)) yield;
}

class Merge {
  readonly #take: TakeRecord;
  readonly #ended: (file: Buffer) => void;
  /** The one whose entry is next stands last. */
  readonly #cursors: TableCursor[] = [];
  #passed = Buffer.alloc(64);
  /** Length of the key passed last; -1 before the first. */
  #passedLength = -1;

  constructor(take: TakeRecord, ended: (file: Buffer) => void) {
    this.#take = take;
    this.#ended = ended;
  }

  add(cursor: TableCursor): void {
    this.#cursors.push(cursor);
    this.#advance(cursor);
  }

  /** Passes the records below a key, or all. Returns whether they were taken. */
  passBelow(end: Buffer | undefined): boolean {
    const cursors = this.#cursors;
    while (cursors.length > 0) {
      const cursor = cursors[cursors.length - 1] as TableCursor;
      if (end !== undefined && cursor.compare(end, end.length) >= 0) break;
      if (this.#isNewKey(cursor) && !cursor.isDeletion && !this.#take(cursor.record)) return false;
      this.#advance(cursor);
    }
    return true;
  }

  #isNewKey(cursor: TableCursor): boolean {
    if (cursor.compare(this.#passed, this.#passedLength) === 0) return false;
    const { key, keyLength } = cursor;
    if (keyLength > this.#passed.length) this.#passed = Buffer.alloc(2 * keyLength);
    for (let i = 0; i < keyLength; i++) this.#passed[i] = key[i] as number;
    this.#passedLength = keyLength;
    return true;
  }

  /** Moves the last cursor to its next entry, and to its place among the others. */
  #advance(cursor: TableCursor): void {
    const cursors = this.#cursors;
    if (!cursor.next()) {
      cursors.pop();
      this.#ended(cursor.file);
      return;
    }
    let at = cursors.length - 1;
    for (; at > 0; at--) {
      const other = cursors[at - 1] as TableCursor;
      if ((cursor.compare(other.key, other.keyLength) || other.sequence - cursor.sequence) < 0) break;
      cursors[at] = other;
    }
    cursors[at] = cursor;
  }
}
