/**
 * The MARKS file: this member's peer secret, and the secrets that other members have presented. The peer handshake
 * authenticates with them. A directory from an older release gets its secret at the next start.
 *
 * In stored data, a secret is called a `mark`. Invariants: S9 (unauthenticated peers cause no damage).
 */
import { randomBytes } from 'node:crypto';
import type { MemberId } from '../../core/raft/entry.ts';
import { type OwnershipCheck, readIfExists } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';
import { SerialQueue } from '../serial-queue.ts';
import { formatChecksummed, formatId, parseChecksummed, parseId, type TextLine } from './checksummed-text.ts';
import { corruptFileError, fileSystemError } from './error.ts';

const SECRETS_FORMAT = 1;

/** Secrets by member, as 32 hexadecimal digits each. This member's own comes first. */
type SecretsByMember = ReadonlyMap<MemberId, string>;

export class PeerSecretsFile {
  /** Called before each write. Rejects if another process has taken over the data directory. */
  assertOwned: OwnershipCheck | undefined;
  readonly #path: string;
  #known: SecretsByMember;
  readonly #isNew: boolean;
  readonly #writes = new SerialQueue();

  private constructor(path: string, known: SecretsByMember, { isNew = false } = {}) {
    this.#path = path;
    this.#known = known;
    this.#isNew = isNew;
  }

  /**
   * Reads the file. If it is missing, generates a secret for `member`, which `saveIfNew` writes. Throws a
   * `DataDirError` if the file is damaged.
   */
  static async open(path: string, member: MemberId): Promise<PeerSecretsFile> {
    const bytes = await readIfExists(path);
    if (bytes === undefined) {
      return new PeerSecretsFile(path, new Map([[member, randomBytes(16).toString('hex')]]), { isNew: true });
    }
    const known = parseSecrets(bytes);
    if (typeof known === 'string') throw corruptFileError(path, 'peer secrets', known);
    if (known.keys().next().value !== member) {
      throw corruptFileError(path, 'peer secrets', 'it belongs to another member');
    }
    return new PeerSecretsFile(path, known);
  }

  get known(): SecretsByMember {
    return this.#known;
  }

  async saveIfNew(): Promise<void> {
    if (this.#isNew) await this.#write(this.#known);
  }

  /**
   * Adds the secrets of members that have none yet. Resolves when they are durable, and rejects if they cannot be
   * written. Calls may overlap.
   */
  learn(secrets: SecretsByMember): Promise<void> {
    return this.#writes.run(async () => {
      const fresh = [...secrets].filter(([member]) => !this.#known.has(member));
      if (fresh.length > 0) await this.#write(new Map([...this.#known, ...fresh]));
    });
  }

  /** Replaces a damaged file. */
  rewrite(): Promise<void> {
    return this.#writes.run(() => this.#write(this.#known));
  }

  async #write(known: SecretsByMember): Promise<void> {
    const lines = [...known].map(([member, secret]): TextLine => ['mark', `${formatId(member)} ${secret}`]);
    try {
      await replaceFile(this.#path, formatChecksummed('marks', SECRETS_FORMAT, lines), {
        assertOwned: this.assertOwned,
      });
    } catch (cause) {
      throw fileSystemError(this.#path, 'save the peer secrets', cause);
    }
    this.#known = known;
  }
}

/** Returns the secrets in the file, or the reason why it cannot be parsed. */
function parseSecrets(bytes: Buffer): SecretsByMember | string {
  const parsed = parseChecksummed('marks', SECRETS_FORMAT, bytes);
  if (parsed.type === 'damaged') return parsed.reason;
  if (parsed.type === 'format') return `format ${parsed.format} is from a newer release`;
  const known = new Map<MemberId, string>();
  for (const [name, value] of parsed.lines) {
    const [memberText, secret = '', ...rest] = value.split(' ');
    const member = parseId(memberText);
    if (name !== 'mark' || member === undefined || !/^[0-9a-f]{32}$/.test(secret) || rest.length > 0) {
      return 'a line is wrong';
    }
    known.set(member, secret);
  }
  return known;
}
