/** Reads the list of tables from LevelDB's manifest (LevelDB doc/impl.md). */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Pauses } from '../../base/steps.ts';
import { recordsOf } from './log-records.ts';
import { VarintReader } from './varint-reader.ts';

/** LevelDB ends each key with the kind of its entry and a sequence number. */
export const keyTagBytes = 8;

/** The manifest grows with every table that LevelDB writes. Others have a turn after so much of it. */
const editBytesPerStep = 4 * 1024;

export interface Table {
  readonly sizeBytes: number;
  /** Its first and last key, without the tag. */
  readonly lowest: Uint8Array;
  readonly highest: Uint8Array;
}

/** LevelDB's current tables by file name; or the `named` ones, which it has had since it was opened. Rejects at a wrong checksum. */
export async function tablesInUse(directory: string, named?: ReadonlySet<string>): Promise<Map<string, Table>> {
  const current = await readFile(join(directory, 'CURRENT'), 'latin1');
  const edits = recordsOf(await readFile(join(directory, current.trim())), 'checksums');
  return (await parseManifest(edits, named)).tables;
}

export interface Manifest {
  readonly tables: Map<string, Table>;
  /** The oldest log whose records are not in tables yet. */
  logNumber: number;
}

/** `named` as for `tablesInUse`. */
export async function parseManifest(edits: Iterable<Buffer>, named?: ReadonlySet<string>): Promise<Manifest> {
  const manifest: Manifest = { tables: new Map(), logNumber: 0 };
  const pauses = new Pauses(editBytesPerStep);
  for (const edit of edits) {
    applyEdit(edit, manifest, named);
    if (pauses.due(edit.length)) await new Promise(setImmediate);
  }
  return manifest;
}

/** Applies one change of the list: numbers and keys, each after a tag for its kind. */
function applyEdit(edit: Buffer, manifest: Manifest, named: ReadonlySet<string> | undefined): void {
  const { tables } = manifest;
  const reader = new VarintReader(edit, 0, edit.length);
  while (!reader.finished) {
    const tag = reader.varint();
    if (tag === 1) {
      reader.bytes(reader.varint());
    } else if (tag === 2) {
      manifest.logNumber = reader.varint() ?? 0;
    } else if (tag === 5) {
      reader.varint();
      reader.bytes(reader.varint());
    } else if (tag === 6) {
      reader.varint();
      const name = tableName(reader.varint());
      if (named === undefined) tables.delete(name);
    } else if (tag === 7) {
      reader.varint();
      const name = tableName(reader.varint());
      const sizeBytes = reader.varint();
      const lowest = reader.bytes(reader.varint());
      const highest = reader.bytes(reader.varint());
      if (sizeBytes === undefined || lowest === undefined || highest === undefined) return;
      if (named?.has(name) === false) continue;
      tables.set(name, {
        sizeBytes,
        lowest: lowest.subarray(0, -keyTagBytes),
        highest: highest.subarray(0, -keyTagBytes),
      });
    } else {
      reader.varint();
    }
  }
}

export function tableName(number: number | undefined): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}
