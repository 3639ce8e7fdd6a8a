/**
 * Builds an old release from the git history into `.cache/releases/`. It shares this tree's packages if their versions
 * match its lockfile, and installs its own otherwise.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll } from 'vitest';
import { type OldRelease, oldReleases } from './old-releases.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const cache = join(root, '.cache', 'releases');

/** The reason if old releases cannot be built, as in a shallow clone or an unpacked tarball. */
export const historyMissing: string | undefined = checkHistory();
if (historyMissing !== undefined) process.stderr.write(`skipping the upgrade tests: ${historyMissing}\n`);

/** Set by `npm run upgrades`: every listed release, and more load and data. */
export const thorough: boolean = process.env['UPGRADES'] === 'all';

/** Builds the missing releases before the suite, so that a build does not count towards the time limit of a test. */
export function buildBeforeAll(releases: readonly OldRelease[]): void {
  if (historyMissing !== undefined) return;
  for (const release of releases) {
    beforeAll(() => {
      if (!existsSync(releaseProgram(release))) build(release, releaseHome(release));
    }, 600_000);
  }
}

/** The path of the release's `leasehold.js`, which `buildBeforeAll` creates. */
export function releaseProgram(release: OldRelease): string {
  return join(releaseHome(release), 'dist', 'bin', 'leasehold.js');
}

function releaseHome({ commit }: OldRelease): string {
  return join(cache, commit.slice(0, 12));
}

/** Builds in a temporary folder and renames it, so that concurrent or interrupted builds leave no partial result. */
function build({ release, commit }: OldRelease, home: string): void {
  mkdirSync(cache, { recursive: true });
  const buildDir = mkdtempSync(`${home}-`);
  try {
    const archive = join(buildDir, 'sources.tar');
    const parts = ['src', 'proto', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
    // Later releases bundle their programs with scripts.
    const bundles = spawnSync('git', ['cat-file', '-e', `${commit}:scripts/programs.mjs`], { cwd: root }).status === 0;
    if (bundles) parts.push('scripts', 'cluster');
    run(`${release}: its sources`, 'git', ['archive', `--output=${archive}`, commit, ...parts], root);
    run(`${release}: unpacking`, 'tar', ['-xf', archive], buildDir);
    const ours = lockedPackages(join(root, 'node_modules', '.package-lock.json'));
    const needsOwnPackages = [...lockedPackages(join(buildDir, 'package-lock.json'))].some(
      ([name, version]) => ours.get(name) !== version,
    );
    if (needsOwnPackages) {
      const npm = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
      run(`${release}: its packages`, process.platform === 'win32' ? 'npm.cmd' : 'npm', npm, buildDir);
    }
    const compiler = join(needsOwnPackages ? buildDir : root, 'node_modules', 'typescript', 'bin', 'tsc');
    // The release was already type-checked.
    const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--sourceMap', 'false'];
    // Only the script that packages the client library, from 0.3.0 on, needs declarations.
    if (!existsSync(join(buildDir, 'scripts', 'library.mjs'))) flags.push('--declaration', 'false');
    run(`${release}: compiling`, process.execPath, [compiler, ...flags], buildDir);
    if (bundles) run(`${release}: its programs`, process.execPath, ['scripts/programs.mjs'], buildDir);
    for (const done of [archive, join(buildDir, 'src')]) rmSync(done, { recursive: true });
    if (!existsSync(home)) renameSync(buildDir, home);
  } finally {
    rmSync(buildDir, { recursive: true, force: true });
  }
}

/** Maps each non-optional package path to its version. */
function lockedPackages(lockfile: string): Map<string, string> {
  type Locked = Record<string, { version: string; optional?: boolean; devOptional?: boolean }>;
  const { packages } = JSON.parse(readFileSync(lockfile, 'utf8')) as { packages: Locked };
  const needed = Object.entries(packages).filter(
    ([name, { optional, devOptional }]) => name && !optional && !devOptional,
  );
  return new Map(needed.map(([name, { version }]) => [name, version]));
}

function run(what: string, command: string, args: readonly string[], cwd: string): void {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' });
  if (status !== 0) throw new Error(`leasehold ${what} failed: ${error?.message ?? `${stdout}${stderr}`}`);
}

function checkHistory(): string | undefined {
  for (const { release, commit } of oldReleases) {
    const result = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root, encoding: 'utf8' });
    if (result.error !== undefined) return `git cannot be started (${result.error.message})`;
    if (result.status !== 0) {
      return `the history here does not have ${release} (${result.stderr.trim().split('\n')[0]})`;
    }
  }
  return undefined;
}
