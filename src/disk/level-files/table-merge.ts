/**
 * Reads the records of a store from its tables, without LevelDB, which makes two buffers for each record and keeps the tables mapped into
 * memory. Of the entries with one key the newest counts. Does not see what stands only in LevelDB's log. Decision 0008.
 */

import { join } from 'node:path';
import { asBuffer, compareBytes, emptyBytes } from '../../base/bytes.ts';
import { LastKey } from '../../base/key-order.ts';
import { Viewed } from '../../base/viewed.ts';
import type { JoinedRecord } from '../../store/joined-record.ts';
import { FileReader } from '../file-reader.ts';
import { TimeSlice } from '../time-slice.ts';
import { VersionFileDamage } from '../version-files/damage.ts';
import type { Table } from './manifest.ts';
import { MalformedTable, TableCursor } from './table.ts';

/** Gets views that are valid during the call. Returns whether to go on. */
export type TakeRecord = (record: JoinedRecord) => boolean;

/** The records of a store's tables with keys in [from, to); all, where these are missing. */
export interface TableRange {
  readonly directory: string;
  readonly tables: ReadonlyMap<string, Table>;
  readonly from?: Uint8Array | undefined;
  readonly to?: Uint8Array | undefined;
}

/** Passes the records in key order, and returns whether all were taken. Rejects with `MalformedTable`, or an error of the file system. */
export async function mergeTables(range: TableRange, take: TakeRecord): Promise<boolean> {
  const slice = new TimeSlice();
  let isTaken = true;
  const takeInSlice: TakeRecord = (record) => {
    isTaken = take(record);
    return isTaken && !slice.isOver();
  };
  for await (const _ of merging(range, takeInSlice, () => slice.isOver())) {
    if (!isTaken) return false;
    await slice.next();
  }
  return true;
}

/** Whether an error of a merge says only that the files are not as listed, so that LevelDB must read the tables. */
export function isLeftToLevel(error: unknown): boolean {
  return (
    error instanceof MalformedTable ||
    error instanceof VersionFileDamage ||
    (error as NodeJS.ErrnoException).code === 'ENOENT'
  );
}

/**
 * Passes the records. Yields whenever `take` returns false, and then goes on behind that record; also if `pauses`, which is asked after
 * each entry that is passed over.
 */
async function* merging(range: TableRange, take: TakeRecord, pauses: () => boolean): AsyncGenerator<void> {
  const { directory, from = emptyBytes, to } = range;
  const tables = [...range.tables]
    .filter(
      ([, { lowest, highest }]) =>
        compareBytes(highest, from) >= 0 && (to === undefined || compareBytes(lowest, to) < 0),
    )
    .sort(([, a], [, b]) => compareBytes(a.lowest, b.lowest));
  const files = new FileReader(tables.map(([name]) => join(directory, name)));
  const merge = new Merge(take, pauses, (file) => files.giveBack(file));
  // A table is read when its first key is due, so only those that overlap are in memory together.
  for (const [, { lowest }] of tables) {
    while (!merge.passBelow(lowest)) yield;
    const cursor = new TableCursor(await files.next());
    while (!merge.add(cursor, from)) yield;
  }
  while (!merge.passBelow(to)) yield;
}

class Merge {
  readonly #take: TakeRecord;
  readonly #pauses: () => boolean;
  readonly #ended: (file: Buffer) => void;
  /** The one whose entry is next stands last. */
  readonly #cursors: TableCursor[] = [];
  readonly #passed = new LastKey();

  constructor(take: TakeRecord, pauses: () => boolean, ended: (file: Buffer) => void) {
    this.#take = take;
    this.#pauses = pauses;
    this.#ended = ended;
  }

  /** Adds a table, without its keys below `from`. False at a pause: call it again. */
  add(cursor: TableCursor, from: Uint8Array): boolean {
    const first = new Viewed(asBuffer(from));
    let has = cursor.next();
    for (; has && cursor.compare(first, from.length) < 0; has = cursor.next()) if (this.#pauses()) return false;
    this.#cursors.push(cursor);
    this.#place(cursor, has);
    return true;
  }

  /** Passes the records below a key, or all. False at a pause, or if one is not taken. */
  passBelow(key: Uint8Array | undefined): boolean {
    const cursors = this.#cursors;
    const end = key === undefined ? undefined : new Viewed(asBuffer(key));
    while (cursors.length > 0) {
      const cursor = cursors[cursors.length - 1] as TableCursor;
      if (end !== undefined && cursor.compare(end, end.bytes.length) >= 0) break;
      const isNewKey = this.#passed.ascendsTo(cursor.key.view, 0, cursor.keyLength);
      const isLive = isNewKey && !cursor.isDeletion;
      if (isLive && !this.#take(cursor.record())) return false;
      this.#place(cursor, cursor.next());
      if (!isLive && this.#pauses()) return false;
    }
    return true;
  }

  /** Moves the last cursor to its place among the others, or away unless it `has` an entry. */
  #place(cursor: TableCursor, has: boolean): void {
    const cursors = this.#cursors;
    if (!has) {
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
