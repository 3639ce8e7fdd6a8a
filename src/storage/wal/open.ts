/**
 * Opens a WAL's files: checks their format, passes each segment to `WalReplay`, and then applies the repairs that it
 * plans.
 * Invariants: S4 (a page cache that a failed sync marked clean is never trusted), S6 (wrong data directories are
 * rejected), R13 (no participation after data loss), D5 (formats are declared before use).
 */

import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { allocStateMemory } from '../../base/bytes.ts';
import { unknownFormatMessage } from '../../base/data-format.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { DataDirError, rejoinRemedy } from '../datadir/error.ts';
import { decodeRepairJournal, findMissingSegment, repairJournalName } from '../format/wal-repair.ts';
import { type ReplayedLog, type WalExpectation, WalReplay } from '../format/wal-replay.ts';
import {
  decodeSegmentFormat,
  parseSegmentName,
  SECTOR_BYTES,
  WAL_FORMAT,
  type WalDamage,
} from '../format/wal-segment.ts';
import { FileReader } from '../fs/file-reader.ts';
import type { SegmentFiles } from './segment-files.ts';

/**
 * A previous process may still have the current and the preallocated next segment open, so these are fenced: replaced
 * by copies, which its writes cannot reach.
 */
const openSegmentsMax = 2;

/** The WAL is damaged, so the member must not serve or vote. The message gives the file, the offset and the remedy. */
export class WalDamageError extends DataDirError {
  /** The damage, without path and remedy. */
  readonly description: string;

  constructor(directory: string, damage: WalDamage) {
    super('damaged', join(directory, damage.file), `byte ${damage.offset}: ${damage.description}; ${rejoinRemedy}`);
    this.description = damage.description;
  }
}

/**
 * Throws a `DataDirError` of kind `format` if a segment is in an unknown format. Changes nothing, and ignores damage.
 */
export async function checkWalFormat(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (parseSegmentName(name) === undefined) continue;
    const format = await readFirstSector(join(directory, name)).then(decodeSegmentFormat, () => undefined);
    if (format === undefined || format === WAL_FORMAT) continue;
    throw new DataDirError('format', join(directory, name), unknownFormatMessage('log format', format, WAL_FORMAT));
  }
}

async function readFirstSector(path: string): Promise<Buffer> {
  const file = await open(path, 'r');
  const { buffer } = await file.read(Buffer.alloc(SECTOR_BYTES), 0, SECTOR_BYTES, 0).finally(() => file.close());
  return buffer;
}

/**
 * Reads, verifies and repairs the segments, or rejects with `WalDamageError`. Well-filled segments stay in memory,
 * because the entries are views of them.
 */
export async function replaySegments(
  files: SegmentFiles,
  expected: WalExpectation,
  scheduler: Scheduler,
  shouldFence = false,
): Promise<ReplayedLog> {
  const replay = new WalReplay(expected);
  // Syncs the directory first, so that names created by a crashed process survive power loss.
  await files.syncDirectory();
  const names = await files.list();
  if (names.at(-1) === repairJournalName) {
    names.pop();
    const pendingRepairs = decodeRepairJournal(await readFile(join(files.directory, repairJournalName)));
    const damage = findMissingSegment(pendingRepairs, names);
    if (damage !== undefined) throw new WalDamageError(files.directory, damage);
    for (const step of pendingRepairs) await files.applyRepair(step);
  }
  const toFence: [name: string, bytes: Buffer][] = [];
  const paths = names.map((name) => join(files.directory, name));
  // Use memory that V8 does not count as external. Otherwise three or four segments would trigger a long garbage
  // collection.
  const reader = new FileReader(paths, allocStateMemory);
  for (const [i, name] of names.entries()) {
    const bytes = await reader.next();
    if (shouldFence && i >= names.length - openSegmentsMax) toFence.push([name, bytes]);
    const damage = await scheduler.runSteps('background', replay.feed(name, bytes));
    if (damage !== undefined) throw new WalDamageError(files.directory, damage);
  }
  const replayed = replay.finish();
  if (replayed.type === 'damage') throw new WalDamageError(files.directory, replayed);
  for (const [name, bytes] of toFence) await files.fence(name, bytes);
  for (const step of replayed.repairs) await files.applyRepair(step);
  return replayed;
}
