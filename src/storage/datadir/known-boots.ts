/**
 * The PEERS file: the highest confirmed boot of each peer. A member started from a stale copy of its directory presents
 * a boot that its peers have already seen, and the peer handshake rejects it.
 *
 * A boot is synced before any message from that peer is read. Otherwise a crash could lose it, and the stale copy would
 * be accepted later. A failed write leaves the old file intact and is retried by the next call. After a failure that
 * follows the new file's rename, the contents are uncertain and the process must exit.
 * Invariants: S4 (failed syncs are never acknowledged), S6 (wrong data directories are rejected).
 */
import type { MemberId } from '../../core/raft/entry.ts';
import { type OwnershipCheck, readIfExists, type StepHook } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';
import { SerialQueue } from '../serial-queue.ts';
import { formatChecksummed, formatId, parseChecksummed, parseCount, parseId } from './checksummed-text.ts';
import { corruptFileError, DataDirError, fileSystemError, rejoinRemedy } from './error.ts';

const PEERS_FORMAT = 1;

/** `token` is 0n if the peer does not send one. */
export interface PeerBoot {
  readonly boot: number;
  readonly token: bigint;
}

/** How a boot relates to the known one: it is newer, the same, or from a stale copy of the directory. */
export type BootVerdict = 'new' | 'same' | 'older';

export class KnownBoots {
  readonly #path: string;
  readonly #hook: StepHook | undefined;
  readonly #boots: Map<MemberId, PeerBoot>;
  /** The number of boots recorded in memory, and how many of them are in the file. */
  #recorded = 0;
  #written = 0;
  readonly #writes = new SerialQueue();
  /** Called before each write. Rejects if another process has taken over the data directory. */
  assertOwned: OwnershipCheck | undefined;
  /** Called when the file's contents are uncertain and the process must exit. The default throws an uncaught error. */
  onFatalError: (error: Error) => void = (error) => {
    queueMicrotask(() => {
      throw error;
    });
  };

  private constructor(path: string, boots: Map<MemberId, PeerBoot>, hook: StepHook | undefined) {
    this.#path = path;
    this.#boots = boots;
    this.#hook = hook;
  }

  /** Throws a `DataDirError` if the file is damaged or missing, since it is created together with IDENTITY. */
  static async open(path: string, hook?: StepHook): Promise<KnownBoots> {
    const bytes = await readIfExists(path);
    if (bytes === undefined) throw new DataDirError('missing', path, `the PEERS file is missing; ${rejoinRemedy}`);
    return new KnownBoots(path, parseKnownBoots(path, bytes), hook);
  }

  static async create(path: string): Promise<void> {
    await replaceFile(path, formatKnownBoots(new Map()));
  }

  highestBoot(member: MemberId): number {
    return this.#boots.get(member)?.boot ?? 0;
  }

  /** Compares a peer's claimed `boot` and `token` (0n if none) with the known ones. The caller must reject `older`. */
  check(member: MemberId, boot: number, token = 0n): BootVerdict {
    const known = this.#boots.get(member);
    if (known === undefined || boot > known.boot) return 'new';
    if (boot < known.boot) return 'older';
    return known.token === 0n || token === 0n || known.token === token ? 'same' : 'older';
  }

  /**
   * Records a boot of `member`, unless it is stale. Resolves when this and all earlier boots are durable. Rejects if
   * the file cannot be written; call again to retry. Calls may overlap.
   */
  record(member: MemberId, boot: number, token = 0n): Promise<void> {
    if (this.check(member, boot, token) === 'new') {
      this.#boots.set(member, { boot, token });
      this.#recorded++;
    }
    const upTo = this.#recorded;
    return this.#writes.run(async () => (this.#written < upTo ? this.#write() : undefined));
  }

  /** Replaces a damaged file. A failure does not end the process, because the file was already unusable. */
  rewrite(): Promise<void> {
    return this.#writes.run(() =>
      replaceFile(this.#path, formatKnownBoots(this.#boots), { assertOwned: this.assertOwned }),
    );
  }

  async #write(): Promise<void> {
    const recorded = this.#recorded;
    let isRenamed = false;
    const hook: StepHook = (step) => {
      isRenamed = step === 'sync directory of renamed file';
      this.#hook?.(step);
    };
    try {
      await replaceFile(this.#path, formatKnownBoots(this.#boots), { assertOwned: this.assertOwned, hook });
      this.#written = recorded;
    } catch (cause) {
      const error = fileSystemError(this.#path, 'record peer boots', cause);
      if (isRenamed) this.onFatalError(error);
      throw error;
    }
  }
}

export function formatKnownBoots(boots: ReadonlyMap<MemberId, PeerBoot>): string {
  const ascending = [...boots].sort(([a], [b]) => (a < b ? -1 : 1));
  const values = ascending.map(([member, { boot, token }]) => `${formatId(member)} ${boot} ${formatId(token)}`);
  const lines = values.map((value) => ['peer', value] as const);
  return formatChecksummed('peers', PEERS_FORMAT, lines);
}

/** Throws a `DataDirError` if the file is damaged. */
export function parseKnownBoots(path: string, bytes: Buffer): Map<MemberId, PeerBoot> {
  const parsed = parseChecksummed('peers', PEERS_FORMAT, bytes);
  if (parsed.type === 'format') {
    const text = `written in format ${parsed.format}, this program knows ${PEERS_FORMAT}; start the leasehold that wrote it`;
    throw new DataDirError('format', path, text);
  }
  if (parsed.type === 'damaged') throw corruptFileError(path, 'PEERS', parsed.reason);
  const boots = new Map<MemberId, PeerBoot>();
  for (const [name, value] of parsed.lines) {
    const [memberText, bootText, tokenText, ...rest] = value.split(' ');
    const member = parseId(memberText);
    const boot = parseCount(bootText);
    const token = parseId(tokenText);
    if (name !== 'peer' || member === undefined || boot === undefined || token === undefined || rest.length > 0) {
      throw corruptFileError(path, 'PEERS', 'a line is wrong');
    }
    boots.set(member, { boot, token });
  }
  return boots;
}
