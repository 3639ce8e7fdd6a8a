/**
 * An old release as a program to start: its commit's sources, from the history of this repository, compiled once into
 * `.cache/releases/`. Owns that folder. The packages are ours if they are, version for version, those that the commit locks; else it
 * gets its own.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type OldRelease, oldReleases } from './old-releases.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const cache = join(root, '.cache', 'releases');

/** Why no old release can be had here; undefined if all can. A shallow clone and an unpacked tarball have no history. */
export const historyMissing: string | undefined = whyMissing();
if (historyMissing !== undefined) process.stderr.write(`no test of upgrades: ${historyMissing}\n`);

/** Set by `npm run upgrades`: every listed release, and more load and data. */
export const thorough: boolean = process.env['UPGRADES'] === 'all';

/** The path of its `leasehold.js`; compiles it if that was not done yet. */
export function programOf(release: OldRelease): string {
  const home = join(cache, release.commit.slice(0, 12));
  const program = join(home, 'dist', 'bin', 'leasehold.js');
  if (!existsSync(program)) build(release, home);
  return program;
}

/** Made under another name: whoever finds the folder finds all of it, and of two that build at once one is kept. */
function build({ release, commit }: OldRelease, home: string): void {
  mkdirSync(cache, { recursive: true });
  const making = mkdtempSync(`${home}-`);
  try {
    const archive = join(making, 'sources.tar');
    const parts = ['src', 'proto', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
    // Later commits make their programs with scripts.
    const bundles = spawnSync('git', ['cat-file', '-e', `${commit}:scripts/programs.mjs`], { cwd: root }).status === 0;
    if (bundles) parts.push('scripts', 'cluster');
    run(`${release}: its sources`, 'git', ['archive', `--output=${archive}`, commit, ...parts], root);
    run(`${release}: unpacking`, 'tar', ['-xf', archive], making);
    const ours = lockedPackages(join(root, 'node_modules', '.package-lock.json'));
    const own = [...lockedPackages(join(making, 'package-lock.json'))].some(
      ([name, version]) => ours.get(name) !== version,
    );
    if (own) {
      const npm = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
      run(`${release}: its packages`, process.platform === 'win32' ? 'npm.cmd' : 'npm', npm, making);
    }
    const compiler = join(own ? making : root, 'node_modules', 'typescript', 'bin', 'tsc');
    // Its types were checked when it was made.
    const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--declaration', 'false', '--sourceMap', 'false'];
    run(`${release}: compiling`, process.execPath, [compiler, ...flags], making);
    if (bundles) run(`${release}: its programs`, process.execPath, ['scripts/programs.mjs'], making);
    for (const done of [archive, join(making, 'src')]) rmSync(done, { recursive: true });
    if (!existsSync(home)) renameSync(making, home);
  } finally {
    rmSync(making, { recursive: true, force: true });
  }
}

/** Version by folder, without what is for other platforms. */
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

function whyMissing(): string | undefined {
  for (const { release, commit } of oldReleases) {
    const asked = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root, encoding: 'utf8' });
    if (asked.error !== undefined) return `git cannot be started (${asked.error.message})`;
    if (asked.status !== 0) return `the history here does not have ${release} (${asked.stderr.trim().split('\n')[0]})`;
  }
  return undefined;
}
