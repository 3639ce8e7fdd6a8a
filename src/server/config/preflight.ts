/** Checks that the configured data directory is usable before anything is created. */
import { accessSync, constants, existsSync, mkdtempSync, readdirSync, rmdirSync, type Stats, statSync } from 'node:fs';
import { dirname, join, parse, resolve } from 'node:path';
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
 * Early releases kept the quotes and whitespace of an environment file in the data directory's name. Without them the
 * path is empty, and would start a second cluster. Returns an error message if such a directory has a member.
 */
export function checkMisnamedDataDir(dataDir: string): string | undefined {
  // A leading quote or space makes any path relative, so it shows in the working directory.
  const prefixes = new Set(['', ...listDirectory('.').map((name) => /^[\s"']*/.exec(name)?.[0] ?? '')]);
  const variants = [...prefixes].flatMap((prefix) => withStraySuffixes(`${prefix}${dataDir}`));
  const found = variants.find((path) => path !== resolve(dataDir) && existsSync(join(path, 'member')));
  if (found === undefined) return undefined;
  const where = `${resolve(dataDir)} contains no member, but ${JSON.stringify(found)} does`;
  return `--data-dir: ${where}, whose name has stray quotes or whitespace; rename that directory, or remove it`;
}

/** The absolute path, and the existing ones that continue it with quotes and whitespace. */
function withStraySuffixes(path: string): readonly string[] {
  // The added character keeps a trailing slash.
  const { dir, base } = parse(resolve(`${path}_`));
  const stem = base.slice(0, -1);
  const names = listDirectory(dir).filter((name) => name.startsWith(stem) && /^[\s"']+$/.test(name.slice(stem.length)));
  return [resolve(path), ...names.map((name) => join(dir, name))];
}

function listDirectory(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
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
