/** Decides whether SIGHUP applies here. Node resets ignored signals at startup, so `nohup` alone does nothing. */
import { fstatSync, readSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { errorCode } from './error-code.ts';

/** Call it at startup: a terminal that has hung up no longer counts as one. */
export function usesTerminal(): boolean {
  return [0, 1, 2].some(isatty);
}

/** Most shells put the command in `_`. GNU's `nohup` also replaces a terminal on stdin with a write-only /dev/null. */
export function isUnderNohup(): boolean {
  if (process.platform === 'win32' || isatty(1) || isatty(2)) return false;
  if (basename(process.env['_'] ?? '') === 'nohup') return true;
  try {
    if (fstatSync(0).rdev === statSync('/dev/null').rdev) readSync(0, Buffer.alloc(1));
    return false;
  } catch (error) {
    return errorCode(error) === 'EBADF';
  }
}
