/**
 * The file MARKS: the secret by which this directory's member is known, and those that other members have shown. Owns the file; the
 * handshake between members has the rules (S9). A directory of an earlier release gets its mark at the next start.
 */
import { randomBytes } from 'node:crypto';
import type { MemberId } from '../store/entry.ts';
import { DataDirError, fileSystemError, rejoinRemedy } from './data-dir-error.ts';
import { type Guard, readIfThere } from './durable.ts';
import { replaceFile } from './replace-file.ts';
import { idOfText, idText, openSealed, type SealedLine, seal } from './sealed-text.ts';

const MARKS_FORMAT = 1;

/** Marks by member, as 32 hexadecimal digits each; the member's own comes first. */
type MarkBook = ReadonlyMap<MemberId, string>;

export class KnownMarks {
  guard: Guard | undefined;
  readonly #path: string;
  #known: MarkBook;
  readonly #isNew: boolean;
  /** Serializes writes. */
  #writing: Promise<void> = Promise.resolve();

  private constructor(path: string, known: MarkBook, isNew: boolean) {
    this.#path = path;
    this.#known = known;
    this.#isNew = isNew;
  }

  /** Reads the file, or draws a mark for `member` if there is none; `save` writes it. Throws a refusal if the file is damaged. */
  static async open(path: string, member: MemberId): Promise<KnownMarks> {
    const bytes = await readIfThere(path);
    if (bytes === undefined) return new KnownMarks(path, new Map([[member, randomBytes(16).toString('hex')]]), true);
    const known = parseMarks(bytes);
    if (typeof known !== 'string' && known.keys().next().value === member) return new KnownMarks(path, known, false);
    const why = typeof known === 'string' ? known : 'it is of another member';
    throw new DataDirError('damaged', path, `the marks of the members cannot be believed (${why}); ${rejoinRemedy}`);
  }

  get known(): MarkBook {
    return this.#known;
  }

  /** Writes the file if there was none. */
  async save(): Promise<void> {
    if (this.#isNew) await this.#write(this.#known);
  }

  /** Adds marks of members that have none yet. Resolves when they are on disk, and rejects if they cannot be written. Calls may overlap. */
  learn(marks: MarkBook): Promise<void> {
    const learned = this.#writing.then(async () => {
      const fresh = [...marks].filter(([member]) => !this.#known.has(member));
      if (fresh.length > 0) await this.#write(new Map([...this.#known, ...fresh]));
    });
    this.#writing = learned.catch(() => undefined);
    return learned;
  }

  /** Replaces a damaged file. */
  rewrite(): Promise<void> {
    const written = this.#writing.then(() => this.#write(this.#known));
    this.#writing = written.catch(() => undefined);
    return written;
  }

  async #write(known: MarkBook): Promise<void> {
    const lines = [...known].map(([member, mark]): SealedLine => ['mark', `${idText(member)} ${mark}`]);
    try {
      await replaceFile(this.#path, seal('marks', MARKS_FORMAT, lines), { guard: this.guard });
    } catch (cause) {
      throw fileSystemError(this.#path, 'write down the marks of the members', cause);
    }
    this.#known = known;
  }
}

/** The marks in the file's bytes, or the reason why they cannot be read. */
function parseMarks(bytes: Buffer): MarkBook | string {
  const opened = openSealed('marks', MARKS_FORMAT, bytes);
  if (opened.type === 'damaged') return opened.why;
  if (opened.type === 'format') return `format ${opened.format} is of a later release`;
  const known = new Map<MemberId, string>();
  for (const [name, value] of opened.lines) {
    const [memberText, mark = '', ...rest] = value.split(' ');
    const member = idOfText(memberText);
    if (name !== 'mark' || member === undefined || !/^[0-9a-f]{32}$/.test(mark) || rest.length > 0)
      return 'a line is wrong';
    known.set(member, mark);
  }
  return known;
}
