/**
 * Verifies the small files of a member's directory, such as IDENTITY and MEMBERS (see `storage/datadir/paths.ts`). They
 * are replaced atomically, so they can be read at any time.
 */
import { parseChecksummed } from '../datadir/checksummed-text.ts';
import { describeReadError } from '../fs/errors.ts';
import { ScrubReader } from './reader.ts';

export interface SmallFile {
  readonly path: string;
  /**
   * The kind of file that its first line must name, such as `identity`. Undefined for a marker file, which only has to
   * exist.
   */
  readonly title?: string;
  /** Writes it again from memory. */
  rewrite(): Promise<void>;
}

export interface DamagedFile {
  readonly file: SmallFile;
  readonly description: string;
}

export async function findDamagedFiles(files: readonly SmallFile[]): Promise<DamagedFile[]> {
  const reader = new ScrubReader();
  const damaged: DamagedFile[] = [];
  for (const file of files) {
    const description = await reader.read(file.path).then((bytes) => findDamage(file, bytes), describeReadError);
    if (description !== undefined) damaged.push({ file, description: `${file.path}: ${description}` });
  }
  return damaged;
}

function findDamage({ title }: SmallFile, bytes: Buffer): string | undefined {
  const parsed = title === undefined ? undefined : parseChecksummed(title, Number.POSITIVE_INFINITY, bytes);
  return parsed?.type === 'damaged' ? parsed.reason : undefined;
}
