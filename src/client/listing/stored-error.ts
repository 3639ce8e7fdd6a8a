/**
 * The text that the cluster keeps of an error of a job or a partition. Everyone who may read their keys sees it, and so
 * does a backup. The errors of `child_process`, execa and zx have a command's arguments and error output in their
 * message, and either may have a password. So of a command, only how it ended is kept.
 */

type ErrorFields = Readonly<Record<string, unknown>>;

/** Stands for a command whose exit status is unknown. */
export const failedCommandText = 'a command failed';
const lengthMax = 200;

/** A callback may throw anything, even a value that cannot be converted to text. */
export function describeForStorage(error: unknown): string {
  try {
    const fields: ErrorFields = Object(error);
    return (describeCommandError(fields) ?? withoutCommand(String(fields['message'] ?? error))).slice(0, lengthMax);
  } catch {
    return 'an object was thrown';
  }
}

/** Cuts a message where it begins to quote that of a command's error, as after `new Error('backup: ' + e.message)`. */
export function withoutCommand(message: string): string {
  return message.replace(/Command failed(:| with exit code).*/s, failedCommandText);
}

function describeCommandError({ stderr, killed, exitCode, status, code, signal }: ErrorFields): string | undefined {
  if (stderr === undefined && killed === undefined) return undefined;
  const exitStatus = [exitCode, status, code].find(Number.isInteger);
  if (exitStatus !== undefined) return `exit status ${exitStatus}`;
  const cause = [code, signal].find((each) => typeof each === 'string');
  return cause && `${failedCommandText}: ${cause}`;
}
