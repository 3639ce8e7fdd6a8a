/**
 * The error for a data directory that must not be used: one line that names the file and the remedy. Owns no rule. Invariants S2, S6 and
 * R13 end in one of these.
 */

/** The kind of trouble, for exit codes and tests; never parsed out of the text. */
export type DataDirTrouble =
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
  /** The file system refused: permissions, no such device, a file in place of a directory. */
  | 'fileSystem';

/** A refusal to use the data directory. `message` is one line for the operator: what, which file, what to do. */
export class DataDirError extends Error {
  override readonly name = 'DataDirError';
  readonly trouble: DataDirTrouble;
  /** The affected file or directory. */
  readonly path: string;

  constructor(trouble: DataDirTrouble, path: string, text: string, cause?: unknown) {
    super(`${path}: ${text}`, cause === undefined ? undefined : { cause });
    this.trouble = trouble;
    this.path = path;
  }
}

/** The remedy for a member whose durable promises are lost (R13): it must not return under its identity. */
export const rejoinRemedy = [
  'put back a copy of the data directory that was made after this member last stopped;',
  'without one remove this member, and add a new one',
].join(' ');

/** Turns a file system error into one line with a path and a remedy. */
export function fileSystemError(path: string, doing: string, cause: unknown): DataDirError {
  if (cause instanceof DataDirError) return cause;
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : String(cause);
  return new DataDirError('fileSystem', path, `cannot ${doing} (${code}); ${remedyFor(code, doing)}`, cause);
}

/** Whether a file system call failed with this error. */
export function isFileSystemAnswer(error: unknown): boolean {
  return error instanceof Error && 'code' in error && 'syscall' in error;
}

/** LevelDB's errors have no such code, but its text. */
function remedyFor(code: string, doing: string): string {
  switch (/: (no space left|there is not enough space)/i.test(doing) ? 'ENOSPC' : code) {
    case 'ENOSPC':
    case 'EDQUOT':
      return 'free some space on its disk';
    case 'EMFILE':
    case 'ENFILE':
      return 'raise the limit of open files (ulimit -n)';
    case 'EROFS':
      return 'its file system is mounted read-only';
    case 'EIO':
      return 'its disk fails: look at the kernel log';
    default:
      return 'check that it exists and is ours to write';
  }
}
