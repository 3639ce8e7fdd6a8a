/**
 * Errors for a data directory that must not be used, for example because it is corrupt, belongs to another member, or
 * may have lost acknowledged data. Invariants: S2 (corrupt data is never used), S6 (wrong data directories are
 * rejected), R13 (no participation after data loss).
 */
import { errorCode } from '../../platform/error-code.ts';

/** Classifies the error for exit codes and tests, so that no caller has to parse the message. */
export type DataDirErrorKind =
  /** Another process holds the directory. */
  | 'locked'
  /** A file is damaged. */
  | 'damaged'
  /** A required file or directory is missing. */
  | 'missing'
  /** It belongs to another member or another cluster. */
  | 'foreign'
  /** Written in a format that this program does not know. */
  | 'format'
  /** A file system call failed, for example due to permissions, a missing device, or a file instead of a directory. */
  | 'fileSystem';

/** The data directory cannot be used. `message` is one line that gives the file, the problem and the remedy. */
export class DataDirError extends Error {
  override readonly name = 'DataDirError';
  readonly kind: DataDirErrorKind;
  readonly path: string;

  constructor(kind: DataDirErrorKind, path: string, text: string, cause?: unknown) {
    super(`${path}: ${text}`, cause === undefined ? undefined : { cause });
    this.kind = kind;
    this.path = path;
  }
}

/**
 * The remedy for a member that has lost durable Raft state (R13), and so must not rejoin under the same ID: it could
 * vote twice in a term.
 */
export const rejoinRemedy = [
  'put back a copy of the data directory that was made after this member last stopped;',
  'without one remove this member, and add a new one',
].join(' ');

/**
 * The remedy for a directory that peers reject because they have recorded a boot from another copy. They cannot tell
 * which copy is the member's own, and the other one may lack acknowledged writes.
 */
export const supersededRemedy = [
  "if this is a clone, delete the copy; if the wrong disk is mounted, mount the member's own;",
  'otherwise keep this directory, remove this member, and add a new one;',
  "never switch to a clone's directory, which may lack acknowledged writes (docs/BACKUPS.md#clones)",
].join(' ');

/** A peer's reason for a rejection, without its advice. */
export function withoutAdvice(rejection: string): string {
  return rejection.split(';')[0] ?? '';
}

/** `name` is what the message calls the file. */
export function corruptFileError(path: string, name: string, reason: string): DataDirError {
  return new DataDirError('damaged', path, `the ${name} file is corrupt (${reason}); ${rejoinRemedy}`);
}

/** Turns a file system error into one line with a path and a remedy. */
export function fileSystemError(path: string, action: string, cause: unknown): DataDirError {
  if (cause instanceof DataDirError) return cause;
  const code = errorCode(cause);
  return new DataDirError('fileSystem', path, `cannot ${action} (${code}); ${remedyFor(code, action)}`, cause);
}

export function isSyscallError(error: unknown): boolean {
  return error instanceof Error && 'code' in error && 'syscall' in error;
}

/**
 * LevelDB's errors have no errno code, so a full disk is also recognized by LevelDB's message, which `action` then
 * includes.
 */
function remedyFor(code: string, action: string): string {
  const isDiskFull = /: (no space left|there is not enough space)/i.test(action);
  if (isDiskFull || code === 'ENOSPC' || code === 'EDQUOT') return 'free some space on its disk';
  if (code === 'EMFILE' || code === 'ENFILE') return 'raise the limit of open files (ulimit -n)';
  if (code === 'EROFS') return 'its file system is mounted read-only';
  if (code === 'EIO') return 'its disk is failing: check the kernel log';
  return 'check that it exists and is writable by this user';
}
