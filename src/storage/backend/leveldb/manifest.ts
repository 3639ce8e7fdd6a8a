/** Reads the list of tables from LevelDB's manifest (LevelDB doc/impl.md). */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { defineLayout } from '../../../base/binary/layout.ts';
import { PauseCounter } from '../../../base/steps.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { readLogRecords } from './log-records.ts';
import { VarintReader } from './varint-reader.ts';

/** LevelDB ends each key with this tag. */
export const keyTag = defineLayout({ kind: 1, sequence: 7 });
/** Only this many low bytes of a sequence number are read, so that it is a safe integer. */
export const sequenceBytes = 6;

/** The manifest grows with every table that LevelDB writes, so parsing may pause after this many bytes. */
const editBytesPerStep = 4 * 1024;

export interface Table {
  readonly sizeBytes: number;
  /** Its first and last key, without the tag. */
  readonly lowest: Uint8Array;
  readonly highest: Uint8Array;
}

/**
 * Returns the current tables by file name. With `names`, returns those tables instead, even if they have since been
 * deleted. Rejects on a checksum mismatch.
 */
export async function tablesInUse(
  directory: string,
  scheduler: Scheduler,
  names?: ReadonlySet<string>,
): Promise<Map<string, Table>> {
  const current = await readFile(join(directory, 'CURRENT'), 'latin1');
  const edits = readLogRecords(await readFile(join(directory, current.trim())), 'checksums');
  return (await parseManifest(edits, scheduler, names)).tables;
}

export interface Manifest {
  readonly tables: Map<string, Table>;
  /** The oldest log whose records are not in tables yet. */
  logNumber: number;
}

/** Applies the manifest's version edits, each a sequence of tagged fields. See `tablesInUse` for `names`. */
export async function parseManifest(
  edits: Iterable<Buffer>,
  scheduler: Scheduler,
  names?: ReadonlySet<string>,
): Promise<Manifest> {
  const manifest: Manifest = { tables: new Map(), logNumber: 0 };
  const pauses = new PauseCounter(editBytesPerStep);
  for (const edit of edits) {
    applyEdit(edit, manifest, names);
    if (pauses.due(edit.length)) await scheduler.pause();
  }
  return manifest;
}

/**
 * The tags of a version edit's fields. The last three fields start with a level. A field with any other tag is one
 * number.
 */
const tags = { comparator: 1, logNumber: 2, compactionPointer: 5, deletedTable: 6, newTable: 7 } as const;

function applyEdit(edit: Buffer, manifest: Manifest, names: ReadonlySet<string> | undefined): void {
  const { tables } = manifest;
  const reader = new VarintReader(edit);
  while (!reader.isAtEnd) {
    const tag = reader.varint();
    // Skip the level.
    if (tag === tags.compactionPointer || tag === tags.deletedTable || tag === tags.newTable) reader.varint();
    if (tag === tags.comparator || tag === tags.compactionPointer) {
      reader.bytes(reader.varint());
    } else if (tag === tags.logNumber) {
      manifest.logNumber = reader.varint() ?? 0;
    } else if (tag === tags.deletedTable) {
      const name = tableName(reader.varint());
      if (names === undefined) tables.delete(name);
    } else if (tag === tags.newTable) {
      const name = tableName(reader.varint());
      const sizeBytes = reader.varint();
      const lowest = reader.bytes(reader.varint())?.subarray(0, -keyTag.size);
      const highest = reader.bytes(reader.varint())?.subarray(0, -keyTag.size);
      if (sizeBytes === undefined || lowest === undefined || highest === undefined) return;
      if (names === undefined || names.has(name)) tables.set(name, { sizeBytes, lowest, highest });
    } else {
      reader.varint();
    }
  }
}

export function tableName(number: number | undefined): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}
