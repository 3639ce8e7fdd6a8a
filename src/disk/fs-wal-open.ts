/**
 * Opens a log's files: runs each segment through the pure recovery, then carries out the repairs. Owns the error that names file and byte.
 * Invariants: S4 (never trusts a page cache that a failed sync marked clean), S6, R13.
 */
import { join } from 'node:path';
import { stateMemory } from '../base/bytes.ts';
import type { Damage } from '../store/wal-format.ts';
import { type RecoveredLog, type WalExpectation, WalRecovery } from '../store/wal-recovery.ts';
import { lostSegment, repairNoteName, repairsNoted } from '../store/wal-repair.ts';
import { DataDirError, rejoinRemedy } from './data-dir-error.ts';
import { FileReader } from './file-reader.ts';
import type { SegmentFiles } from './segment-files.ts';
import { inSlices } from './time-slice.ts';

/** A process has the current segment and the spare open. */
const openSegmentsMax = 2;

/** The log is damaged. It must not be used for serving or voting, nor be repaired by guessing. The message names file, byte and remedy. */
export class WalDamage extends DataDirError {
  /** Byte in the file at `path`. */
  readonly offset: number;
  /** The damage, without path and remedy. */
  readonly what: string;

  constructor(directory: string, damage: Damage) {
    super('damaged', join(directory, damage.file), `byte ${damage.offset}: ${damage.what}; ${rejoinRemedy}`);
    this.offset = damage.offset;
    this.what = damage.what;
  }
}

/** Reads, checks and repairs. Rejects with `WalDamage`. Holds the entries in memory, full segments whole, and a few others. */
export async function openSegments(
  files: SegmentFiles,
  expected: WalExpectation,
  fences = false,
): Promise<RecoveredLog> {
  try {
    return await recovered(files, expected, fences);
  } catch (error) {
    await files.closeNames();
    throw error;
  }
}

async function recovered(files: SegmentFiles, expected: WalExpectation, fences: boolean): Promise<RecoveredLog> {
  const recovery = new WalRecovery(expected);
  // Syncs the directory first, so that names created by a crashed process survive power loss.
  await files.syncNames();
  const names = await files.names();
  if (names.at(-1) === repairNoteName) {
    names.pop();
    const noted = repairsNoted(await files.read(repairNoteName));
    const lost = lostSegment(noted, names);
    if (lost !== undefined) throw new WalDamage(files.directory, lost);
    for (const step of noted) await files.carryOut(step);
  }
  const fenced: [name: string, bytes: Buffer][] = [];
  const paths = names.map((name) => join(files.directory, name));
  // With three or four segments in memory that V8 counts, it would mark its whole heap in one turn.
  const reader = new FileReader(paths, stateMemory);
  for (const [at, name] of names.entries()) {
    const bytes = await reader.next();
    if (fences && at >= names.length - openSegmentsMax) fenced.push([name, bytes]);
    const damage = await inSlices(recovery.feeding(name, bytes));
    if (damage !== undefined) throw new WalDamage(files.directory, damage);
  }
  const found = recovery.finish();
  if (found.type === 'damage') throw new WalDamage(files.directory, found);
  for (const [name, bytes] of fenced) await files.fence(name, bytes);
  for (const step of found.repairs) await files.carryOut(step);
  return found;
}
