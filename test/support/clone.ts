/**
 * Copies the working tree into a new git repository with the same packages and `dist/`, for tests that modify a clone.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** The reason if git is missing or this tree is not a repository. */
export const gitMissing: string | undefined = checkGit();
if (gitMissing !== undefined) process.stderr.write(`skipping the installation tests: ${gitMissing}\n`);

/** `folder` must not exist yet. */
export function cloneTo(folder: string): void {
  const listed = git(root, ['ls-files', '--cached', '--others', '--exclude-standard', '-z']);
  for (const file of listed.split('\0')) {
    if (file === '' || !existsSync(join(root, file))) continue;
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    cpSync(join(root, file), join(folder, file));
  }
  git(folder, ['init', '--quiet']);
  git(folder, ['add', '--all']);
  git(folder, ['-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message=all of it']);
  cpSync(join(root, 'dist'), join(folder, 'dist'), { recursive: true, preserveTimestamps: true });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
}

/** Returns git's stdout, or throws with its stderr. */
function git(cwd: string, args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync('git', args, { cwd, encoding: 'utf8', maxBuffer: 2 ** 26 });
  if (status !== 0) throw new Error(`git ${args[0]} failed: ${error?.message ?? stderr}`);
  return stdout;
}

function checkGit(): string | undefined {
  const { status, stderr, error } = spawnSync('git', ['ls-files', '--error-unmatch', 'package.json'], {
    cwd: root,
    encoding: 'utf8',
  });
  return status === 0 ? undefined : (error?.message ?? stderr.trim());
}
