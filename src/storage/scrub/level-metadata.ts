/** Verifies the files that LevelDB reads only when it opens a store: CURRENT, the manifest and its logs. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PauseCounter } from '../../base/steps.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { readLogRecords } from '../backend/leveldb/log-records.ts';
import { parseManifest } from '../backend/leveldb/manifest.ts';
import { describeReadError } from '../fs/errors.ts';
import { ScrubReader } from './reader.ts';

const stepBytes = 64 * 1024;

/** What the open database expects on disk. Checksums cannot reveal a file that was truncated between two records. */
export interface ExpectedFiles {
  readonly directory: string;
  readonly tables: ReadonlySet<string>;
  /** The bytes with which the newest log ends, if they are known. */
  readonly lastWritten: Uint8Array | undefined;
}

/**
 * Describes the first damage. No batch may be written meanwhile. Confirm any damage, because a background compaction
 * can look like it.
 */
export async function findMetadataDamage(expected: ExpectedFiles, scheduler: Scheduler): Promise<string | undefined> {
  const { directory, tables, lastWritten } = expected;
  const reader = new ScrubReader();
  /** The file being checked, for the message. */
  let name = 'LOCK';
  const read = (next: string): Promise<Buffer> => {
    name = next;
    return reader.read(join(directory, name));
  };
  try {
    // Never open this file: closing any descriptor of it releases the lock.
    await stat(join(directory, name));
    const current = (await read('CURRENT')).toString('latin1');
    check(/^MANIFEST-\d+\n$/.test(current), 'it names no manifest');
    const edits = await scheduler.runSteps('background', verifiedRecords(await read(current.trim())));
    const manifest = await parseManifest(edits, scheduler, tables);
    check(manifest.tables.size === tables.size, 'it lacks tables that are in use');
    let last: Buffer | undefined;
    for (const log of await listLogsFrom(directory, manifest.logNumber)) {
      last = (await scheduler.runSteps('background', verifiedRecords(await read(log)))).at(-1);
    }
    if (lastWritten !== undefined) {
      check(last?.subarray(last.length - lastWritten.length).equals(lastWritten) === true, 'it lacks the last write');
    }
    return undefined;
  } catch (error) {
    return `${name}: ${error instanceof MismatchError ? error.message : describeReadError(error)}`;
  }
}

class MismatchError extends Error {}

function check(condition: boolean, message: string): void {
  if (!condition) throw new MismatchError(message);
}

/** The names of log `first`, which must exist, and of all later ones. */
async function listLogsFrom(directory: string, first: number): Promise<string[]> {
  const numbers = (await readdir(directory)).map((name) => Number(/^(\d+)\.log$/.exec(name)?.[1]));
  const later = numbers.filter((number) => number > first).sort((a, b) => a - b);
  return [first, ...later].map((number) => `${String(number).padStart(6, '0')}.log`);
}

function* verifiedRecords(file: Buffer): Generator<undefined, Buffer[]> {
  const records: Buffer[] = [];
  const pauses = new PauseCounter(stepBytes);
  try {
    for (const record of readLogRecords(file, 'everything')) {
      records.push(record);
      if (pauses.due(record.length)) yield;
    }
  } catch (error) {
    throw new MismatchError((error as Error).message);
  }
  return records;
}
