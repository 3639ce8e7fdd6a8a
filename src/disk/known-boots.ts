/**
 * The file PEERS: the highest boot seen of each other member, kept across restarts. An older copy of a directory returns with a boot that
 * peers have already seen, which reveals it (S6). Owns the file and the rule; the handshake between members applies it.
 *
 * A boot is written and synced before any message of its member is read. Otherwise a crash in between could lose it, and the older copy
 * would pass later. A failed write leaves the old file intact, and the next note retries it. A failure after the rename leaves the file in
 * doubt and ends the process (S4).
 */
import type { MemberId } from '../store/entry.ts';
import { DataDirError, fileSystemError, rejoinRemedy } from './data-dir-error.ts';
import { type Guard, readIfThere, type StepSeam } from './durable.ts';
import { replaceFile } from './replace-file.ts';
import { countOfText, idOfText, idText, openSealed, type SealedLine, seal } from './sealed-text.ts';

const PEERS_FORMAT = 1;

/** A start of a member; `token` is 0n if the other side does not send one. */
export interface SeenBoot {
  readonly boot: number;
  readonly token: bigint;
}

/** Compares a boot with the known one: a newer start, the same one, or an older copy of the directory. */
export type BootVerdict = 'new' | 'same' | 'older';

export class KnownBoots {
  readonly #path: string;
  readonly #seam: StepSeam | undefined;
  readonly #boots: Map<MemberId, SeenBoot>;
  /** Number of starts noted, and how many of them the file contains. */
  #noted = 0;
  #written = 0;
  /** Serializes writes. */
  #writing: Promise<void> = Promise.resolve();
  guard: Guard | undefined;
  /** Called when the file is in doubt: the process must end. By default the error is thrown. */
  onUnknown: (error: Error) => void = (error) => {
    queueMicrotask(() => {
      throw error;
    });
  };

  private constructor(path: string, boots: Map<MemberId, SeenBoot>, seam: StepSeam | undefined) {
    this.#path = path;
    this.#boots = boots;
    this.#seam = seam;
  }

  /** Reads the file. Throws a refusal that names it if it is missing or damaged: it is created together with IDENTITY. */
  static async open(path: string, seam?: StepSeam): Promise<KnownBoots> {
    const bytes = await readIfThere(path);
    if (bytes === undefined) {
      const text = `the memory of other members' starts is gone; ${rejoinRemedy}`;
      throw new DataDirError('missing', path, text);
    }
    return new KnownBoots(path, parseKnownBoots(path, bytes), seam);
  }

  /** Creates the file for a new member, without entries. */
  static async create(path: string, seam?: StepSeam): Promise<void> {
    await replaceFile(path, knownBootsText(new Map()), { seam });
  }

  /** The highest boot seen of `member`; 0 if none. */
  seen(member: MemberId): number {
    return this.#boots.get(member)?.boot ?? 0;
  }

  /** Judges a member's claimed `boot` and `token` (0n if it sends none). `older` must be refused. */
  check(member: MemberId, boot: number, token = 0n): BootVerdict {
    const known = this.#boots.get(member);
    if (known === undefined || boot > known.boot) return 'new';
    if (boot < known.boot) return 'older';
    return known.token === 0n || token === 0n || known.token === token ? 'same' : 'older';
  }

  /**
   * Remembers a start of `member`. Resolves when this and all earlier notes would survive power loss. An older start changes nothing.
   * Rejects if the file cannot be written; call again to retry. Calls may overlap.
   */
  note(member: MemberId, boot: number, token = 0n): Promise<void> {
    if (this.check(member, boot, token) === 'new') {
      this.#boots.set(member, { boot, token });
      this.#noted++;
    }
    const upTo = this.#noted;
    const written = this.#writing.then(() => (this.#written < upTo ? this.#write() : undefined));
    this.#writing = written.catch(() => undefined);
    return written;
  }

  /** Replaces a damaged file. A failure leaves it no worse, and so does not end the process. */
  rewrite(): Promise<void> {
    const written = this.#writing.then(() =>
      replaceFile(this.#path, knownBootsText(this.#boots), { guard: this.guard }),
    );
    this.#writing = written.catch(() => undefined);
    return written;
  }

  async #write(): Promise<void> {
    const noted = this.#noted;
    let renamed = false;
    const seam: StepSeam = (step) => {
      renamed = step === 'sync directory of renamed file';
      this.#seam?.(step);
    };
    try {
      await replaceFile(this.#path, knownBootsText(this.#boots), { guard: this.guard, seam });
      this.#written = noted;
    } catch (cause) {
      const error = fileSystemError(this.#path, "write down other members' starts", cause);
      if (renamed) this.onUnknown(error);
      throw error;
    }
  }
}

/** The text of the file, ascending by member. */
export function knownBootsText(boots: ReadonlyMap<MemberId, SeenBoot>): string {
  const ascending = [...boots].sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0));
  const lines = ascending.map(
    ([member, { boot, token }]): SealedLine => ['peer', `${idText(member)} ${boot} ${idText(token)}`],
  );
  return seal('peers', PEERS_FORMAT, lines);
}

/** Parses the file's bytes. Throws a refusal that names `path` if they are damaged. */
export function parseKnownBoots(path: string, bytes: Buffer): Map<MemberId, SeenBoot> {
  const opened = openSealed('peers', PEERS_FORMAT, bytes);
  if (opened.type === 'format') {
    const text = `written in format ${opened.format}, this program knows ${PEERS_FORMAT}; start the leasehold that wrote it`;
    throw new DataDirError('format', path, text);
  }
  if (opened.type === 'damaged') throw damaged(path, opened.why);
  const boots = new Map<MemberId, SeenBoot>();
  for (const [name, value] of opened.lines) {
    const [memberText, bootText, tokenText, ...rest] = value.split(' ');
    const member = idOfText(memberText);
    const boot = countOfText(bootText);
    const token = idOfText(tokenText);
    if (name !== 'peer' || member === undefined || boot === undefined || token === undefined || rest.length > 0) {
      throw damaged(path, 'a line is wrong');
    }
    boots.set(member, { boot, token });
  }
  return boots;
}

function damaged(path: string, why: string): DataDirError {
  const text = `the memory of other members' starts cannot be believed (${why}); ${rejoinRemedy}`;
  return new DataDirError('damaged', path, text);
}
