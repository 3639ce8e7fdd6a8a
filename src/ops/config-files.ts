/** Checks the data directory and listeners of a configuration against the machine, before anything is created. */
import { accessSync, constants, existsSync, mkdtempSync, rmdirSync, type Stats, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

/** One line if the data directory cannot be used, else undefined. Leaves nothing behind. */
export function dataDirMistake(dataDir: string): string | undefined {
  const path = resolve(dataDir);
  const line = (why: string): string => `leasehold: --data-dir: ${path} ${why}`;
  const found = statusOf(path);
  if (found !== undefined && !found.isDirectory()) return line('is not a directory; name another');
  const place = found === undefined ? nearestExisting(path) : path;
  if (!statusOf(place)?.isDirectory()) return line(`cannot be created: ${place} is not a directory`);
  try {
    accessSync(place, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch {
    return line(`cannot be written: no permission on ${place}; change its owner or name another`);
  }
  return found === undefined ? placeMistake(place, line) : undefined;
}

/** Tries to make a directory, as permission is not enough: /proc and full disks refuse one. The temporary name is unique. */
function placeMistake(place: string, line: (why: string) => string): string | undefined {
  try {
    rmdirSync(mkdtempSync(join(place, '.leasehold-')));
    return undefined;
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    return line(`cannot be created: ${place} takes no directory (${code}); name another`);
  }
}

/**
 * The data directory to start on. Earlier releases kept the quotes or white space of a file of variables in its name; such a directory is
 * used if it holds a member and the intended one does not.
 */
export function keptDataDir({
  dataDir,
  markedDataDir,
}: {
  dataDir: string;
  markedDataDir: string | undefined;
}): string {
  const holds = (path: string): boolean => existsSync(join(resolve(path), 'member'));
  return markedDataDir !== undefined && holds(markedDataDir) && !holds(dataDir) ? markedDataDir : dataDir;
}

/**
 * One line if the intended directory is empty and the member lies beside it, in one whose name has the quotes or carriage return of a file
 * of variables.
 */
export function strandedMistake(dataDir: string): string | undefined {
  const marked = [`"${dataDir}"`, `'${dataDir}'`, `${dataDir}\r`, `${dataDir} `, `"${dataDir}"\r`, `'${dataDir}'\r`];
  const found = marked.map((path) => resolve(path)).find((path) => existsSync(join(path, 'member')));
  if (found === undefined) return undefined;
  const where = `${resolve(dataDir)} holds no member, but ${JSON.stringify(found)} does`;
  return `--data-dir: ${where}, made when the value had these marks; rename that directory, or remove it`;
}

/** One line for a listener that failed to open, naming `flag` and `url`. */
export function listenMistake(flag: string, url: string, error: NodeJS.ErrnoException): string {
  const line = (why: string): string => `leasehold: --${flag}: cannot listen on ${url}: ${why}`;
  switch (error.code) {
    case 'EADDRINUSE':
      return line('the port is in use; stop what listens there or choose another');
    case 'EADDRNOTAVAIL':
      return line('this machine has no such address');
    case 'EACCES':
      return line('no permission; choose a port above 1023');
    default:
      return line(error.message);
  }
}

function nearestExisting(path: string): string {
  let place = path;
  // On Windows the root can be missing too: a drive that does not exist.
  while (statusOf(place) === undefined && place !== dirname(place)) place = dirname(place);
  return place;
}

/** Undefined if a part of the path is missing or a file. */
function statusOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}
