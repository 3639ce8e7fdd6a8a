/**
 * Reads the log of a stopped member without creating, locking, repairing or changing anything. Owns the choice of valid entries: none that
 * a later leader replaced, and none below the log's beginning. Each pass reads the files again, and holds one or two segments and a single
 * entry in memory.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { walSegmentBytes } from '../base/limits.ts';
import { finish } from '../base/steps.ts';
import type { Entry, Index } from '../store/entry.ts';
import { type Damage, parseSegmentName, segmentName } from '../store/wal-format.ts';
import { type RecoveredLog, WalRecovery } from '../store/wal-recovery.ts';
import { lostSegment, type RepairStep, repairNoteName, repairsNoted } from '../store/wal-repair.ts';
import { DataDirError, fileSystemError } from './data-dir-error.ts';
import { type DataPaths, dataPaths, generationPaths } from './data-paths.ts';
import { isThere } from './durable.ts';
import { WalDamage } from './fs-wal-open.ts';
import type { Identity } from './identity.ts';
import { presentHolder } from './lock-holder.ts';
import { refuseUnknownLog } from './log-format.ts';
import { identityIn } from './resident.ts';

/** Entries from `index` on are replaced by those after the first `read` entries on disk. */
interface Cut {
  readonly read: number;
  readonly index: Index;
}

/** Placeholder for entries that recovery would keep. */
const nothing: Entry = { index: 0, term: 0, kind: 'empty', payload: new Uint8Array() };

/** Opens the log of the member whose --data-dir is `root`. Throws a `DataDirError`, one line, if it is missing or must not be read. */
export async function openStoppedLog(root: string): Promise<StoppedLog> {
  const paths = dataPaths(root);
  try {
    const identity = await identityOf(paths);
    const { log } = generationPaths(paths.member, identity.generation);
    await refuseUnknownLog(log);
    const opened = new StoppedLog(log, identity, (await readdir(log)).filter(isSegment).sort());
    await opened.survey();
    return opened;
  } catch (error) {
    throw error instanceof Error && 'code' in error ? fileSystemError(root, 'read the log in it', error) : error;
  }
}

async function identityOf(paths: DataPaths): Promise<Identity> {
  if (!(await isThere(paths.member))) {
    throw new DataDirError('missing', paths.root, "no member lives here; give what the member's --data-dir says");
  }
  const identity = await identityIn(paths.member);
  const holder = await presentHolder(paths);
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

/** See `openStoppedLog`. */
export class StoppedLog {
  readonly #directory: string;
  readonly #identity: Identity;
  readonly #names: readonly string[];
  /** Repairs that an interrupted start left to do; they are applied to the bytes in memory. */
  #noted: readonly RepairStep[] = [];
  /** Both fields ascend: a later cut that goes deeper replaces those before it. */
  readonly #cuts: Cut[] = [];
  #first: Index = 1;
  #last: Index = 0;
  #damage: WalDamage | undefined;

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
  get damage(): WalDamage | undefined {
    return this.#damage;
  }

  /** Reads the whole log once to find its beginning and end. */
  async survey(): Promise<void> {
    let read = 0;
    let lowest = Number.POSITIVE_INFINITY;
    const end = await this.#pass(({ index }) => {
      if (read > 0 && index <= this.#last) {
        while ((this.#cuts.at(-1)?.index ?? -1) >= index) this.#cuts.pop();
        this.#cuts.push({ read, index });
      }
      lowest = Math.min(lowest, index);
      this.#last = index;
      read += 1;
    });
    if (end.type === 'damage') {
      this.#damage = new WalDamage(this.#directory, end);
      this.#first = read === 0 ? 1 : lowest;
      return;
    }
    const { base } = end.loaded;
    this.#first = base.index + 1;
    this.#last = Math.max(this.#last, base.index);
  }

  /** Passes the entries from index `from` to `to` to `take`, in order. */
  async read(from: Index, to: Index, take: (entry: Entry) => void): Promise<void> {
    const lowest = Math.max(from, this.#first);
    let read = 0;
    let passed = 0;
    const look = (entry: Entry): void => {
      while ((this.#cuts[passed]?.read ?? Number.POSITIVE_INFINITY) <= read) passed += 1;
      read += 1;
      const isReplaced = entry.index >= (this.#cuts[passed]?.index ?? Number.POSITIVE_INFINITY);
      if (!isReplaced && entry.index >= lowest && entry.index <= to) take(entry);
    };
    await this.#pass(look);
  }

  /** Runs the whole log through a recovery, and passes each accepted entry to `take`. */
  async #pass(take: (entry: Entry) => void): Promise<RecoveredLog | Damage> {
    const recovery = new WalRecovery({ identity: this.#identity, segmentBytes: walSegmentBytes }, (entry) => {
      take(entry);
      return nothing;
    });
    const names = this.#names.filter((name) => name !== repairNoteName);
    if (names.length < this.#names.length) this.#noted = repairsNoted(await this.#file(repairNoteName));
    const lost = lostSegment(this.#noted, names);
    if (lost !== undefined) return lost;
    for (const name of names) {
      const bytes = await this.#file(name);
      for (const step of this.#noted)
        if (step.type === 'write' && segmentName(step.segment) === name) step.bytes.copy(bytes, step.offset);
      const damage = finish(recovery.feeding(name, bytes));
      if (damage !== undefined) return damage;
    }
    return recovery.finish();
  }

  #file(name: string): Promise<Buffer> {
    return readFile(join(this.#directory, name));
  }
}
