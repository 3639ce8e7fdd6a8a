/**
 * Reads records directly from LevelDB's tables, because its iterator allocates two buffers per record and keeps the
 * tables memory-mapped. The newest entry of each key wins. Records that are only in LevelDB's log are not seen. See
 * docs/internals/storage.md#leveldbs-tables.
 */

import { join } from 'node:path';
import { BufferView } from '../../../base/binary/buffer-view.ts';
import { LastKey } from '../../../base/binary/key-order.ts';
import { asBuffer, compareBytes, emptyBytes } from '../../../base/bytes.ts';
import { PauseCounter } from '../../../base/steps.ts';
import type { ContiguousRecord } from '../../../core/store/records/contiguous-record.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { isNotFoundError } from '../../fs/errors.ts';
import { FileReader } from '../../fs/file-reader.ts';
import { VersionFileError } from '../errors.ts';
import type { Table } from './manifest.ts';
import { MalformedTableError, TableCursor } from './table.ts';

const entriesPerStep = 64;

/** The record is valid only during the call. Returns whether to continue. */
export type RecordVisitor = (record: ContiguousRecord) => boolean;

/** The records with keys in [from, to). A missing bound is unlimited. */
export interface TableRange {
  readonly directory: string;
  readonly tables: ReadonlyMap<string, Table>;
  readonly from?: Uint8Array | undefined;
  readonly to?: Uint8Array | undefined;
}

/**
 * Visits the records in key order. Returns false if `visit` stopped the scan. Rejects with `MalformedTableError` or a
 * file system error.
 */
export async function mergeTables(range: TableRange, visit: RecordVisitor, scheduler: Scheduler): Promise<boolean> {
  const { directory, from = emptyBytes, to } = range;
  const tables = [...range.tables]
    .filter(([, { highest }]) => compareBytes(highest, from) >= 0)
    .filter(([, { lowest }]) => to === undefined || compareBytes(lowest, to) < 0)
    .sort(([, a], [, b]) => compareBytes(a.lowest, b.lowest));
  const files = new FileReader(tables.map(([name]) => join(directory, name)));
  const merger = new TableMerger(visit, files, scheduler);
  // A table is read when the scan reaches its first key, so only tables that overlap are in memory together.
  for (const [, { lowest }] of tables) {
    if (!(await merger.visitBelow(lowest))) return false;
    await merger.addNextTable(from);
  }
  return merger.visitBelow(to);
}

/** Whether the error only means that the files could not be parsed directly, so LevelDB's iterator should be used. */
export function shouldFallBackToLevel(error: unknown): boolean {
  return error instanceof MalformedTableError || error instanceof VersionFileError || isNotFoundError(error);
}

class TableMerger {
  readonly #visit: RecordVisitor;
  readonly #files: FileReader;
  readonly #scheduler: Scheduler;
  readonly #pauses = new PauseCounter(entriesPerStep);
  /** Sorted in descending order, so that the last cursor has the next entry. */
  readonly #cursors: TableCursor[] = [];
  readonly #lastKey = new LastKey();

  constructor(visit: RecordVisitor, files: FileReader, scheduler: Scheduler) {
    this.#visit = visit;
    this.#files = files;
    this.#scheduler = scheduler;
  }

  /** Skips the table's keys below `from`. */
  async addNextTable(from: Uint8Array): Promise<void> {
    const cursor = new TableCursor(await this.#files.next());
    const first = new BufferView(asBuffer(from));
    let hasEntry = cursor.next();
    for (; hasEntry && cursor.compare(first, from.length) < 0; hasEntry = cursor.next()) {
      if (this.#pauses.due()) await this.#scheduler.pause();
    }
    this.#cursors.push(cursor);
    this.#reposition(cursor, hasEntry);
  }

  /** Visits the records below `key`, or all if it is undefined. Returns false if the visitor stopped the scan. */
  async visitBelow(key: Uint8Array | undefined): Promise<boolean> {
    for (;;) {
      const outcome = this.#visitWithinBudget(key);
      if (outcome !== 'paused') return outcome === 'done';
      await this.#scheduler.pause();
    }
  }

  /** This loop is slower in an async function. */
  #visitWithinBudget(key: Uint8Array | undefined): 'done' | 'stopped' | 'paused' {
    const cursors = this.#cursors;
    const end = key === undefined ? undefined : new BufferView(asBuffer(key));
    while (cursors.length > 0) {
      const cursor = cursors[cursors.length - 1] as TableCursor;
      if (end !== undefined && cursor.compare(end, end.bytes.length) >= 0) break;
      const isNewKey = this.#lastKey.advanceTo(cursor.key.view, 0, cursor.keyLength);
      const isLive = isNewKey && !cursor.isDeletion;
      if (isLive && !this.#visit(cursor.buildRecord())) return 'stopped';
      this.#reposition(cursor, cursor.next());
      if (this.#pauses.due() && this.#scheduler.isSpent()) return 'paused';
    }
    return 'done';
  }

  /** Moves the last cursor to its sorted position, or removes it if it is exhausted. */
  #reposition(cursor: TableCursor, hasEntry: boolean): void {
    const cursors = this.#cursors;
    if (!hasEntry) {
      cursors.pop();
      this.#files.release(cursor.file);
      return;
    }
    let index = cursors.length - 1;
    for (; index > 0; index--) {
      const other = cursors[index - 1] as TableCursor;
      // Among equal keys, the newest entry is visited first.
      if ((cursor.compare(other.key, other.keyLength) || other.sequence - cursor.sequence) < 0) break;
      cursors[index] = other;
    }
    cursors[index] = cursor;
  }
}
