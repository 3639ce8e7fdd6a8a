/**
 * Reads the WAL of a stopped member without locking, repairing or changing anything. It omits entries that a later leader overwrote, and
 * those before the log's base. Each pass rereads the files, and holds at most two segments and one entry in memory.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { walSegmentBytes } from '../../base/limits.ts';
import { runToCompletion } from '../../base/steps.ts';
import { DataDirError, fileSystemError } from '../datadir/error.ts';
import type { Identity } from '../datadir/identity.ts';
import { readMemberIdentity } from '../datadir/inspect.ts';
import { findLockHolder } from '../datadir/lock-holder.ts';
import { type DataPaths, dataPaths, generationPaths } from '../datadir/paths.ts';
import type { Entry, Index } from '../format/entry.ts';
import { type RecoveredLog, WalRecovery } from '../format/wal-recovery.ts';
import { decodeRepairJournal, findMissingSegment, type RepairStep, repairJournalName } from '../format/wal-repair.ts';
import { parseSegmentName, segmentName, type WalDamage } from '../format/wal-segment.ts';
import { pathExists } from '../fs/durable.ts';
import { checkWalFormat } from './format-check.ts';
import { WalDamageError } from './open.ts';

/** The log was truncated at `index` after the first `entriesRead` entries on disk. */
interface Truncation {
  readonly entriesRead: number;
  readonly index: Index;
}

/** Recovery retains this instead of each real entry, so that the log does not accumulate in memory. */
const placeholder: Entry = { index: 0, term: 0, kind: 'empty', payload: new Uint8Array() };

/** Opens the WAL of the member whose --data-dir is `root`. Throws a `DataDirError` if it is missing or must not be read. */
export async function openOfflineWal(root: string): Promise<OfflineWal> {
  const paths = dataPaths(root);
  try {
    const identity = await readStoppedIdentity(paths);
    const { log } = generationPaths(paths.member, identity.generation);
    await checkWalFormat(log);
    const opened = new OfflineWal(log, identity, (await readdir(log)).filter(isSegment).sort());
    await opened.findBounds();
    return opened;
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
  throw new DataDirError(
    'locked',
    paths.root,
    `in use by ${holder}; stop it first, as a member changes its log while it runs`,
  );
}

function isSegment(name: string): boolean {
  return parseSegmentName(name) !== undefined;
}

/** Created by `openOfflineWal`. */
export class OfflineWal {
  readonly #directory: string;
  readonly #identity: Identity;
  readonly #names: readonly string[];
  /** Repairs that an interrupted start left to do; they are applied to the bytes in memory. */
  #pendingRepairs: readonly RepairStep[] = [];
  /** Ascending in both fields, because a later truncation at a lower index supersedes earlier ones. */
  readonly #truncations: Truncation[] = [];
  #first: Index = 1;
  #last: Index = 0;
  #damage: WalDamageError | undefined;

  constructor(directory: string, identity: Identity, names: readonly string[]) {
    this.#directory = directory;
    this.#identity = identity;
    this.#names = names;
  }

  /** Index of the first entry; above `last` in an empty log. */
  get first(): Index {
    return this.#first;
  }

  get last(): Index {
    return this.#last;
  }

  /** The damage that ends the log; entries before it are readable. */
  get damage(): WalDamageError | undefined {
    return this.#damage;
  }

  /** Reads the whole log once to find its beginning and end. */
  async findBounds(): Promise<void> {
    let entriesRead = 0;
    let lowest = Number.POSITIVE_INFINITY;
    const end = await this.#scan(({ index }) => {
      if (entriesRead > 0 && index <= this.#last) {
        while ((this.#truncations.at(-1)?.index ?? -1) >= index) this.#truncations.pop();
        this.#truncations.push({ entriesRead, index });
      }
      lowest = Math.min(lowest, index);
      this.#last = index;
      entriesRead += 1;
    });
    if (end.type === 'damage') {
      this.#damage = new WalDamageError(this.#directory, end);
      this.#first = entriesRead === 0 ? 1 : lowest;
      return;
    }
    const { base } = end.loaded;
    this.#first = base.index + 1;
    this.#last = Math.max(this.#last, base.index);
  }

  /** Passes the entries with indexes in [from, to] to `onEntry`, in order. */
  async read(from: Index, to: Index, onEntry: (entry: Entry) => void): Promise<void> {
    const lowest = Math.max(from, this.#first);
    let read = 0;
    let nextTruncation = 0;
    const visit = (entry: Entry): void => {
      while ((this.#truncations[nextTruncation]?.entriesRead ?? Number.POSITIVE_INFINITY) <= read) nextTruncation += 1;
      read += 1;
      const isReplaced = entry.index >= (this.#truncations[nextTruncation]?.index ?? Number.POSITIVE_INFINITY);
      if (!isReplaced && entry.index >= lowest && entry.index <= to) onEntry(entry);
    };
    await this.#scan(visit);
  }

  /** Runs recovery on the whole log, and passes each accepted entry to `onEntry`. */
  async #scan(onEntry: (entry: Entry) => void): Promise<RecoveredLog | WalDamage> {
    const recovery = new WalRecovery({ identity: this.#identity, segmentBytes: walSegmentBytes }, (entry) => {
      onEntry(entry);
      return placeholder;
    });
    const names = this.#names.filter((name) => name !== repairJournalName);
    if (names.length < this.#names.length)
      this.#pendingRepairs = decodeRepairJournal(await this.#readFile(repairJournalName));
    const damage = findMissingSegment(this.#pendingRepairs, names);
    if (damage !== undefined) return damage;
    for (const name of names) {
      const bytes = await this.#readFile(name);
      for (const step of this.#pendingRepairs)
        if (step.type === 'write' && segmentName(step.segment) === name) step.bytes.copy(bytes, step.offset);
      const damage = runToCompletion(recovery.feed(name, bytes));
      if (damage !== undefined) return damage;
    }
    return recovery.finish();
  }

  #readFile(name: string): Promise<Buffer> {
    return readFile(join(this.#directory, name));
  }
}
