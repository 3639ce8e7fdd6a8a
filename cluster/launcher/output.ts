/** Formats paths and members' logs for the user of `npm start`. */
import { relative } from 'node:path';
import type { MemberProcess } from './member-process.ts';

export interface Output {
  log(line: string): void;
  logError(line: string): void;
  readonly colors: Colors;
}

/** Colours text, if the terminal supports it. */
export interface Colors {
  bold(text: string): string;
  dim(text: string): string;
  green(text: string): string;
  red(text: string): string;
}

const logTailLines = 10;

export function showTail(member: MemberProcess, output: Output): void {
  output.logError(`  the end of ${displayPath(member.logFile)}:`);
  for (const line of member.logTail(logTailLines).split('\n')) {
    output.logError(output.colors.dim(`    ${formatLogLine(line)}`));
  }
}

/** Returns a line that is not JSON, such as a fatal error, unchanged. */
function formatLogLine(line: string): string {
  try {
    const { level, msg, ts: _ts, caller: _caller, ...fields } = JSON.parse(line) as Record<string, unknown>;
    // Control characters must stay escaped.
    if (typeof msg !== 'string' || /\p{Cc}|\p{Cf}/u.test(msg + JSON.stringify(fields))) return line;
    return `${level}: ${msg}${Object.keys(fields).length === 0 ? '' : ` ${JSON.stringify(fields)}`}`;
  } catch {
    return line;
  }
}

/** A path for display: relative if it is below the current directory. */
export function displayPath(path: string): string {
  const relativePath = relative('.', path);
  return relativePath.startsWith('..') ? path : relativePath;
}
