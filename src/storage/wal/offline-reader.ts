/**
 * Reads the WAL of a stopped member without locking, repairing or changing anything. It omits entries that a later
 * leader overwrote, and those that were trimmed. Each pass rereads the files, and holds at most two segments and one
 * entry in memory.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { walSegmentBytes } from '../../base/limits.ts';
import { runToCompletion } from '../../base/steps.ts';
import type { Entry, Index } from '../../core/raft/entry.ts';
import { DataDirError, fileSystemError } from '../datadir/error.ts';
import type { Identity } from '../datadir/identity.ts';
import { readMemberIdentity } from '../datadir/inspect.ts';
import { findLockHolder } from '../datadir/lock-holder.ts';
import { type DataPaths, dataPaths, generationPaths } from '../datadir/paths.ts';
import { decodeRepairJournal, findMissingSegment, repairJournalName } from '../format/wal-repair.ts';
import { type ReplayedLog, WalReplay } from '../format/wal-replay.ts';
import { parseSegmentName, segmentName, type WalDamage } from '../format/wal-segment.ts';
import { pathExists } from '../fs/durable.ts';
import { checkWalFormat, WalDamageError } from './open.ts';

export interface OfflineWal {
  /** Index of the first entry; above `last` in an empty log. */
  readonly first: Index;
  readonly last: Index;
  /** The damage that ends the log; entries before it are readable. */
  readonly damage: WalDamageError | undefined;
  /** Passes the entries with indexes in [from, to] to `onEntry`, in order. */
  read(from: Index, to: Index, onEntry: EntryVisitor): Promise<unknown>;
}

type EntryVisitor = (entry: Entry) => void;

interface WalFiles {
  readonly directory: string;
  readonly identity: Identity;
  readonly names: readonly string[];
}

/** Of the first `entriesRead` entries on disk, those from `index` onward were overwritten by later ones. */
interface Truncation {
  readonly entriesRead: number;
  readonly index: Index;
}

/** Replay retains this instead of each real entry, so that the log does not accumulate in memory. */
const placeholder: Entry = { index: 0, term: 0, kind: 'empty', payload: new Uint8Array() };

/** `root` is the member's --data-dir. Throws a `DataDirError` if the WAL is missing or must not be read. */
export async function openOfflineWal(root: string): Promise<OfflineWal> {
  const paths = dataPaths(root);
  try {
    const identity = await readStoppedIdentity(paths);
    const { log } = generationPaths(paths.member, identity.generation);
    await checkWalFormat(log);
    const names = (await readdir(log)).filter((name) => parseSegmentName(name) !== undefined).sort();
    return await indexLog({ directory: log, identity, names });
  } catch (error) {
    throw error instanceof Error && 'code' in error ? fileSystemError(root, 'read the log in it', error) : error;
  }
}

async function readStoppedIdentity(paths: DataPaths): Promise<Identity> {
  if (!(await pathExists(paths.member))) {
    throw new DataDirError('missing', paths.root, "no member found; specify the member's --data-dir");
  }
  const identity = await readMemberIdentity(paths.member);
  const holder = await findLockHolder(paths);
  if (holder === undefined) return identity;
  const text = `in use by ${holder}; stop it first, as a member changes its log while it runs`;
  throw new DataDirError('locked', paths.root, text);
}

/** Reads the whole log once to find its beginning, its end and its truncations. */
async function indexLog(files: WalFiles): Promise<OfflineWal> {
  /** Ascending in both fields, because a later truncation at a lower index supersedes earlier ones. */
  const truncations: Truncation[] = [];
  let entriesRead = 0;
  let lowest: Index | undefined;
  let last: Index = 0;
  const end = await scan(files, ({ index }) => {
    if (entriesRead > 0 && index <= last) {
      while ((truncations.at(-1)?.index ?? -1) >= index) truncations.pop();
      truncations.push({ entriesRead, index });
    }
    lowest = Math.min(lowest ?? index, index);
    last = index;
    entriesRead += 1;
  });
  const first = end.type === 'damage' ? (lowest ?? 1) : end.loaded.base.index + 1;
  return {
    first,
    last: Math.max(last, first - 1),
    damage: end.type === 'damage' ? new WalDamageError(files.directory, end) : undefined,
    read: (from, to, onEntry) => scan(files, filterEntries(truncations, Math.max(from, first), to, onEntry)),
  };
}

/** Returns a visitor for one scan. It passes on the entries in [from, to] that were not overwritten. */
function filterEntries(truncations: readonly Truncation[], from: Index, to: Index, visit: EntryVisitor): EntryVisitor {
  let entriesRead = 0;
  let nextTruncation = 0;
  return (entry) => {
    while ((truncations[nextTruncation]?.entriesRead ?? Number.POSITIVE_INFINITY) <= entriesRead) nextTruncation += 1;
    entriesRead += 1;
    const isOverwritten = entry.index >= (truncations[nextTruncation]?.index ?? Number.POSITIVE_INFINITY);
    if (!isOverwritten && entry.index >= from && entry.index <= to) visit(entry);
  };
}

/** Runs replay on the whole log, and passes each accepted entry to `visit`. */
async function scan({ directory, identity, names }: WalFiles, visit: EntryVisitor): Promise<ReplayedLog | WalDamage> {
  const replay = new WalReplay({ identity, segmentBytes: walSegmentBytes }, (entry) => {
    visit(entry);
    return placeholder;
  });
  const segments = names.filter((name) => name !== repairJournalName);
  // A start that crashed while repairing the end of the log leaves a journal of its writes. Apply them in memory only.
  const hasJournal = names.includes(repairJournalName);
  const repairs = hasJournal ? decodeRepairJournal(await readFile(join(directory, repairJournalName))) : [];
  const missing = findMissingSegment(repairs, segments);
  if (missing !== undefined) return missing;
  for (const name of segments) {
    const bytes = await readFile(join(directory, name));
    for (const step of repairs) {
      if (step.type === 'write' && segmentName(step.segment) === name) step.bytes.copy(bytes, step.offset);
    }
    const damage = runToCompletion(replay.feed(name, bytes));
    if (damage !== undefined) return damage;
  }
  return replay.finish();
}
