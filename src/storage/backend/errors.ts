/** Classifies backend errors, using the codes and messages of LevelDB. */

import { isEnvironmentError } from '../../platform/files.ts';
import { isNoSpace } from '../fs/errors.ts';

/** A version file or the catalog is missing or damaged. The message names it. */
export class VersionFileError extends Error {
  override readonly name = 'VersionFileError';
}

/**
 * - `locked`: another process has the database open.
 * - `fileSystem`: an environment error (permissions, space, open files). The data may be intact.
 * - `damaged`: the data is unreadable or a file is missing.
 * - `other`: not from LevelDB, and therefore a bug. It must never count as damage, which would discard the backend.
 */
export type BackendErrorKind = 'locked' | 'fileSystem' | 'damaged' | 'other';

export function classifyBackendError(error: unknown): { readonly kind: BackendErrorKind; readonly text: string } {
  if (error instanceof VersionFileError) return { kind: 'damaged', text: error.message };
  const codes: string[] = [];
  let text = String(error);
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if ('code' in cause) codes.push(String(cause.code));
    text = cause.message;
  }
  if (codes.includes('LEVEL_LOCKED')) return { kind: 'locked', text };
  if (codes.some((code) => /^E[A-Z]+$/.test(code))) return { kind: 'fileSystem', text };
  if (!codes.some((code) => code.startsWith('LEVEL_'))) return { kind: 'other', text };
  return { kind: isEnvironmentError(text) ? 'fileSystem' : 'damaged', text };
}

export function isCausedByFullDisk(error: unknown): boolean {
  const { kind, text } = classifyBackendError(error);
  return isNoSpace(error) || (kind === 'fileSystem' && /no space left|quota exceeded|not enough space/i.test(text));
}

/** Whether a write failed because existing files are missing or damaged, and not because the disk rejected it. */
export function isCausedByDamage(error: unknown): boolean {
  if (error instanceof VersionFileError) return true;
  const { kind, text } = classifyBackendError(error);
  return kind !== 'other' && /^corruption|no such file|cannot find/i.test(text);
}
