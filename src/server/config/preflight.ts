/** Checks that the configured data directory is usable before anything is created. */
import { accessSync, constants, existsSync, mkdtempSync, rmdirSync, type Stats, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { errorCode } from '../../platform/error-code.ts';

/** Returns an error message if the data directory is unusable. Leaves no files behind. */
export function checkDataDir(dataDir: string): string | undefined {
  const path = resolve(dataDir);
  const format = (reason: string): string => `leasehold: --data-dir: ${path} ${reason}`;
  const found = tryStat(path);
  if (found !== undefined && !found.isDirectory()) return format('is not a directory; choose another path');
  const directory = found === undefined ? nearestExisting(path) : path;
  if (!tryStat(directory)?.isDirectory()) return format(`cannot be created: ${directory} is not a directory`);
  try {
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    if (errorCode(error) === 'EROFS') {
      return format('is on a read-only file system; mount it writable or choose another path');
    }
    return format(`cannot be written: no permission on ${directory}; change its owner or choose another path`);
  }
  if (found !== undefined) return undefined;
  // Checking permissions is not enough for /proc or a full disk.
  try {
    rmdirSync(mkdtempSync(join(directory, '.leasehold-')));
    return undefined;
  } catch (error) {
    return format(`cannot be created: mkdir failed in ${directory} (${errorCode(error)}); choose another path`);
  }
}

/**
 * Chooses the data directory. Earlier releases kept quotes and whitespace from environment files in the directory's
 * name (`rawDataDir`). That directory is used if it contains a member and `dataDir` does not.
 */
export function resolveDataDir({ dataDir, rawDataDir }: { dataDir: string; rawDataDir: string | undefined }): string {
  const hasMember = (path: string): boolean => existsSync(join(resolve(path), 'member'));
  return rawDataDir !== undefined && hasMember(rawDataDir) && !hasMember(dataDir) ? rawDataDir : dataDir;
}

/** Returns an error message if the member's data is in a directory named `dataDir` with stray quotes or whitespace. */
export function checkMisnamedDataDir(dataDir: string): string | undefined {
  const variants = [`"${dataDir}"`, `'${dataDir}'`, `${dataDir}\r`, `${dataDir} `, `"${dataDir}"\r`, `'${dataDir}'\r`];
  const found = variants.map((path) => resolve(path)).find((path) => existsSync(join(path, 'member')));
  if (found === undefined) return undefined;
  const where = `${resolve(dataDir)} contains no member, but ${JSON.stringify(found)} does`;
  return `--data-dir: ${where}, whose name has stray quotes or whitespace; rename that directory, or remove it`;
}

function nearestExisting(path: string): string {
  let directory = path;
  // On Windows the root can be missing too: a drive that does not exist.
  while (tryStat(directory) === undefined && directory !== dirname(directory)) directory = dirname(directory);
  return directory;
}

/** Undefined if a part of the path is missing or a file. */
function tryStat(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}
