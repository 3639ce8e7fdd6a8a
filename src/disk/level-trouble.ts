/** Classifies errors of the image: those of LevelDB by their codes and texts. */

import { isEnvironmentError } from '../platform/files.ts';
import { VersionFileDamage } from './version-files/damage.ts';

/**
 * `locked`: another process has the store. `fileSystem`: the machine refused (permissions, space, open files) and the bytes may be intact.
 * `damaged`: the bytes are unreadable or a file is missing. `other`: not from LevelDB, so a bug of ours. It must never count as damage,
 * which would discard an image.
 */
export type LevelTroubleKind = 'locked' | 'fileSystem' | 'damaged' | 'other';

/** Classifies an error of LevelDB and returns its innermost text. */
export function levelTrouble(error: unknown): { readonly kind: LevelTroubleKind; readonly text: string } {
  if (error instanceof VersionFileDamage) return { kind: 'damaged', text: error.message };
  const codes: string[] = [];
  let inner: unknown = error;
  for (; inner instanceof Error; inner = inner.cause) {
    if ('code' in inner) codes.push(String(inner.code));
    if (!(inner.cause instanceof Error)) break;
  }
  const text = inner instanceof Error ? inner.message : String(inner);
  if (codes.includes('LEVEL_LOCKED')) return { kind: 'locked', text };
  if (codes.some((code) => /^E[A-Z]+$/.test(code))) return { kind: 'fileSystem', text };
  if (!codes.some((code) => code.startsWith('LEVEL_'))) return { kind: 'other', text };
  return { kind: isEnvironmentError(text) ? 'fileSystem' : 'damaged', text };
}

/** Whether a write failed because existing files are missing or corrupt, and not because the disk refused it. */
export function isCausedByDamage(error: unknown): boolean {
  const { kind, text } = levelTrouble(error);
  if (error instanceof VersionFileDamage) return true;
  return kind !== 'other' && /^corruption|no such file|cannot find/i.test(text);
}
