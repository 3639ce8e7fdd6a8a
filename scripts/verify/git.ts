/** Reads the working tree through git, for `npm run verify`. */
import { execFileSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

function listPaths(folder: string, command: string, ...args: readonly string[]): readonly string[] {
  const output = execFileSync('git', [command, '-z', ...args], { cwd: folder, encoding: 'utf8', stdio: 'pipe' });
  return output.split('\0').filter((path) => path !== '');
}

/** The contents of all files that git does not ignore, by path. */
export function readWorkingTree(folder: string): Map<string, Buffer> {
  const paths = listPaths(folder, 'ls-files', '--cached', '--others', '--exclude-standard');
  const present = paths.filter((path) => statSync(join(folder, path), { throwIfNoEntry: false })?.isFile());
  return new Map(present.map((path) => [path, readFileSync(join(folder, path))]));
}

/** The files that differ from the commit `ref`, including uncommitted, new and deleted ones. */
export function listChanges(folder: string, ref: string): readonly string[] {
  return [
    ...listPaths(folder, 'diff', '--name-only', '--no-renames', '--end-of-options', ref, '--'),
    ...listPaths(folder, 'ls-files', '--others', '--exclude-standard'),
  ];
}
