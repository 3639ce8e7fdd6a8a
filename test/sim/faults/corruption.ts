/**
 * Corrupts a member's stored data with bit flips, misdirected writes, lost files and lost backend records. `diskFaults`
 * decides when corruption is allowed.
 */
import { type ByteString, compareByteStrings } from '../../../src/base/bytes.ts';
import type { Prng } from '../../../src/base/prng.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import type { MemoryFiles } from '../../../src/storage/format/memory-files.ts';
import { decodeEntries, decodeGroupHeader } from '../../../src/storage/format/wal-group.ts';
import { decodeRepairJournal, type RepairStep, repairJournalName } from '../../../src/storage/format/wal-repair.ts';
import { replayWal, type WalExpectation } from '../../../src/storage/format/wal-replay.ts';
import { SECTOR_BYTES, segmentKey, segmentName } from '../../../src/storage/format/wal-segment.ts';
import type { SimDisks } from '../cluster/disks.ts';

/** The location and contents of a write group in the WAL. */
interface GroupLocation {
  readonly file: string;
  readonly offset: number;
  readonly sizeBytes: number;
  readonly entries: readonly Entry[];
}

/** Lists all write groups except fillers, oldest first. */
function listGroups(disks: SimDisks): GroupLocation[] {
  const groups: GroupLocation[] = [];
  for (const { name, bytes } of disks.wal.files.all()) {
    const key = segmentKey(bytes);
    let offset = SECTOR_BYTES;
    for (;;) {
      const header = decodeGroupHeader(bytes, offset, key);
      if (header === undefined) break;
      const entries = decodeEntries(bytes, offset, header) ?? [];
      if (header.writeOffset === offset) groups.push({ file: name, offset, sizeBytes: header.sizeBytes, entries });
      offset += header.sizeBytes;
    }
  }
  return groups;
}

/** Flips a bit in any group but the last. Returns false if there is no such group. */
export function flipOldBit(disks: SimDisks, prng: Prng): boolean {
  const groups = listGroups(disks).slice(0, -1);
  if (groups.length === 0) return false;
  flip(disks, prng.pick(groups), prng);
  return true;
}

/** Returns the entries of the last group, so that the caller can decide whether they may be lost. */
export function lastGroupEntries(disks: SimDisks): readonly Entry[] {
  return listGroups(disks).at(-1)?.entries ?? [];
}

/** Flips a bit in the last group. Returns false if it is the only group. */
export function flipLastBit(disks: SimDisks, prng: Prng): boolean {
  const groups = listGroups(disks);
  const last = groups.at(-1);
  if (last === undefined || groups.length < 2) return false;
  flip(disks, last, prng);
  return true;
}

function flip(disks: SimDisks, { file, offset, sizeBytes }: GroupLocation, prng: Prng): void {
  const bytes = disks.wal.files.bytes(file);
  const at = offset + prng.below(sizeBytes);
  bytes[at] = (bytes[at] as number) ^ (1 << prng.below(8));
}

/** Copies a sector from one group over another, sparing the last group. Returns false if there are too few groups. */
export function misdirect(disks: SimDisks, prng: Prng): boolean {
  const groups = listGroups(disks).slice(0, -1);
  if (groups.length < 2) return false;
  const from = prng.pick(groups);
  const to = prng.pick(groups.filter((group) => group !== from));
  const source = disks.wal.files.bytes(from.file);
  source.copy(disks.wal.files.bytes(to.file), to.offset, from.offset, from.offset + SECTOR_BYTES);
  return true;
}

/**
 * Deletes a segment file of a stopped member. The record of an interrupted repair is spared: without it the last group
 * may be torn, which is indistinguishable from a group that was never synced.
 */
export function loseSegment(disks: SimDisks, prng: Prng): void {
  disks.wal.files.erase(prng.pick(disks.wal.files.names().filter((name) => name !== repairJournalName)));
}

/** Deletes consecutive backend records and keeps later ones, as LevelDB does after a bit flip in its log. */
export function loseMiddleRecords(disks: SimDisks, prng: Prng): boolean {
  const copy = new Map<ByteString, Uint8Array>(disks.backend.copy());
  const names = [...copy.keys()].sort(compareByteStrings);
  if (names.length < 3) return false;
  const from = prng.between(1, names.length - 2);
  const count = Math.min(prng.between(1, 30), names.length - from - 1);
  for (const name of names.slice(from, from + count)) copy.delete(name);
  disks.backend.restore(copy);
  return true;
}

/** Simulates a startup that loses power during or just after WAL repair. */
export function crashDuringRepair(files: MemoryFiles, expected: WalExpectation, prng: Prng): void {
  let stepsLeft = prng.below(10);
  const runSteps = (steps: readonly RepairStep[]): boolean =>
    steps.every((step) => {
      applyRepairStep(files, step, stepsLeft > 0);
      return stepsLeft-- > 0;
    });
  const pendingRepairs = files.names().includes(repairJournalName)
    ? decodeRepairJournal(files.bytes(repairJournalName))
    : [];
  if (runSteps(pendingRepairs)) {
    const recovered = replayWal(files.all(), expected);
    if (recovered.type === 'log') runSteps(recovered.repairs);
  }
  files.crash(prng);
}

function applyRepairStep(files: MemoryFiles, step: RepairStep, synced: boolean): void {
  const name = segmentName(step.segment);
  if (step.type === 'create') files.create(name, Buffer.concat([step.header], step.sizeBytes));
  else if (step.type === 'write') files.write(name, step.offset, step.bytes);
  else files.remove(name);
  if (synced && step.type === 'write') files.sync(name);
  else if (synced) files.syncDirectory();
}
