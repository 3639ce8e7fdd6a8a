/**
 * Builds a commit from the git history into `.cache/releases/`. It shares this tree's packages if their versions match
 * its lockfile, and installs its own otherwise.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));
const cache = join(root, '.cache', 'releases');

/** The oldest release whose members run beside this one's. */
export const previousRelease = { release: '0.7.0', commit: '2266871933860b78a09198a97dfddb9326587ed6' } as const;

/** The time limit for a hook that builds a commit. */
export const buildTimeoutMs = 600_000;

/** Returns the reason if the commit cannot be built, as in a shallow clone or an unpacked tarball. */
export function findMissingHistory(commit: string): string | undefined {
  const result = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root, encoding: 'utf8' });
  if (result.error !== undefined) return `git cannot be started (${result.error.message})`;
  return result.status === 0 ? undefined : `the git history here does not have ${commit}`;
}

/** Builds the commit unless that has been done, and returns the path of its `leasehold.js`. */
export function buildCommit(commit: string): string {
  const home = join(cache, commit.slice(0, 12));
  if (!existsSync(home)) build(commit, home);
  return join(home, 'dist', 'bin', 'leasehold.js');
}

/** Builds in a temporary folder and renames it, so that concurrent or interrupted builds leave no partial result. */
function build(commit: string, home: string): void {
  mkdirSync(cache, { recursive: true });
  const buildDir = mkdtempSync(`${home}-`);
  try {
    const archive = join(buildDir, 'sources.tar');
    const parts = ['src', 'proto', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
    // Later commits bundle their programs with scripts.
    const bundles = spawnSync('git', ['cat-file', '-e', `${commit}:scripts/programs.mjs`], { cwd: root }).status === 0;
    if (bundles) parts.push('scripts', 'cluster');
    run(`${commit}: its sources`, 'git', ['archive', `--output=${archive}`, commit, ...parts], root);
    run(`${commit}: unpacking`, 'tar', ['-xf', archive], buildDir);
    const npm = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
    run(`${commit}: its packages`, process.platform === 'win32' ? 'npm.cmd' : 'npm', npm, buildDir);
    // Later commits install the compiler under another name.
    const hasNative = existsSync(join(buildDir, 'node_modules', '@typescript', 'native'));
    const compiler = join(buildDir, 'node_modules', hasNative ? '@typescript/native' : 'typescript', 'bin', 'tsc');
    // The commit was already type-checked.
    const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--sourceMap', 'false'];
    // Only the script that packages the client library needs declarations.
    if (!existsSync(join(buildDir, 'scripts', 'library.mjs'))) flags.push('--declaration', 'false');
    run(`${commit}: compiling`, process.execPath, [compiler, ...flags], buildDir);
    if (bundles) run(`${commit}: its programs`, process.execPath, ['scripts/programs.mjs'], buildDir);
    for (const done of [archive, join(buildDir, 'src')]) rmSync(done, { recursive: true });
    if (!existsSync(home)) renameSync(buildDir, home);
  } finally {
    rmSync(buildDir, { recursive: true, force: true });
  }
}

function run(what: string, command: string, args: readonly string[], cwd: string): void {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' });
  if (status !== 0) throw new Error(`leasehold ${what} failed: ${error?.message ?? `${stdout}${stderr}`}`);
}
