/** Verifies the small files of a member's directory. They are replaced atomically, so they can be read at any time. */
import { openSealed } from '../sealed-text.ts';
import { describeReadError } from './read-error.ts';
import { ScrubReader } from './reader.ts';

export interface SmallFile {
  readonly path: string;
  /** The title of its sealed text. Undefined for a marker, which only has to exist. */
  readonly title?: string;
  /** Writes it again from memory. */
  rewrite(): Promise<void>;
}

export interface DamagedFile {
  readonly file: SmallFile;
  readonly what: string;
}

export async function findDamagedFiles(files: readonly SmallFile[]): Promise<DamagedFile[]> {
  const reader = new ScrubReader();
  const damaged: DamagedFile[] = [];
  for (const file of files) {
    const what = await reader.read(file.path).then((bytes) => damageIn(file, bytes), describeReadError);
    if (what !== undefined) damaged.push({ file, what: `${file.path}: ${what}` });
  }
  return damaged;
}

function damageIn({ title }: SmallFile, bytes: Buffer): string | undefined {
  const opened = title === undefined ? undefined : openSealed(title, Number.POSITIVE_INFINITY, bytes);
  return opened?.type === 'damaged' ? opened.why : undefined;
}
