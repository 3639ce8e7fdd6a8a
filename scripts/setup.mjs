#!/usr/bin/env node
/**
 * Prepares a fresh clone with a bare Node: checks the Node version, installs missing packages of the lockfile (without
 * npm's install scripts, which nothing here needs), and with `--build` compiles `src/` and the program of `npm start`
 * to `dist/` if a source has changed. Prints one line per step with work to do. Plain JavaScript, as it runs before
 * anything is installed.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import '../src/bin/check-node.cjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

/** Advice for each step that fails. */
const remedies = {
  install: 'is the npm registry reachable? Try by hand: npm ci --ignore-scripts',
  build: 'the sources do not compile; the lines above say where',
  programs: 'the lines above say what esbuild could not do',
};

const flags = process.argv.slice(2);
if (flags.includes('--help')) {
  process.stdout.write(
    'node scripts/setup.mjs [--build] [--force]\n' +
      '  checks Node, installs what package-lock.json names if it is not there\n' +
      '  --build  also compiles src/ to dist/ if a source changed\n' +
      '  --force  compiles even if none did\n',
  );
  process.exit(0);
}
for (const flag of flags) if (flag !== '--build' && flag !== '--force') fail(`setup: unknown flag ${flag}; see --help`);

await installPackages();
if (flags.includes('--build')) await build(flags.includes('--force'));

/**
 * Runs `npm ci` or, if that refuses the lockfile, `npm install` without saving. npm ci refuses a lockfile from a
 * registry that lacks the optional packages of other platforms; npm install skips these, and still takes every version
 * from the lockfile (checked below).
 */
async function installPackages() {
  const missing = firstMissingPackage();
  if (missing === undefined) return;
  const npm = npmCommand();
  const quiet = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', '--no-progress'];
  // A global or production installation from git passes its settings on to this script.
  quiet.push('--global=false', '--location=project', '--include=dev');
  const what = `packages of package-lock.json (${missing})`;
  const outOfSync = (output) => output.includes('EUSAGE');
  const clean = await step('install', what, npm.command, [...npm.args, 'ci', ...quiet], outOfSync);
  if (!clean) {
    await step('install', 'again, without npm ci', npm.command, [...npm.args, 'install', '--no-save', ...quiet]);
  }
  const still = firstMissingPackage();
  if (still !== undefined) fail(`setup: npm ended, but ${still}; try by hand: npm ci --ignore-scripts`);
}

/**
 * The first locked package that is missing or has another version; undefined if none. npm writes a lockfile of the
 * installed packages into `node_modules` last. Optional packages (other platforms) may be missing.
 */
function firstMissingPackage() {
  const installedPath = join(root, 'node_modules', '.package-lock.json');
  if (!existsSync(installedPath)) return 'none are installed yet';
  const installed = JSON.parse(readFileSync(installedPath, 'utf8')).packages ?? {};
  const locked = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages ?? {};
  for (const [path, entry] of Object.entries(locked)) {
    if (path === '' || entry.optional || entry.devOptional) continue;
    if (installed[path] === undefined) return `${path} is missing`;
    if (installed[path].version !== entry.version) {
      return `${path} is ${installed[path].version}, the lockfile says ${entry.version}`;
    }
  }
  return undefined;
}

/** The npm that started this script, else the one on the PATH. */
function npmCommand() {
  const cli = process.env.npm_execpath;
  if (cli !== undefined && /npm-cli\.c?js$/.test(cli)) return { command: process.execPath, args: [cli] };
  // On Windows npm is a batch file, which only the shell can run.
  return process.platform === 'win32'
    ? { command: 'cmd.exe', args: ['/d', '/c', 'npm'] }
    : { command: 'npm', args: [] };
}

async function build(force) {
  const dist = join(root, 'dist');
  const stampPath = join(dist, '.stamp');
  const sources = sourceFiles();
  const digest = digestOf(sources);
  if (!force && existsSync(stampPath) && readFileSync(stampPath, 'utf8') === digest) return;
  rmSync(stampPath, { force: true });
  if (force) rmSync(join(dist, '.tsbuildinfo'), { force: true });
  const tsc = join(root, 'node_modules', '@typescript', 'native', 'bin', 'tsc');
  await step('build', 'src/ to dist/', process.execPath, [tsc, '-p', join(root, 'tsconfig.build.json')]);
  removeOrphans(dist, sources);
  await step('programs', 'each to one file', process.execPath, [join(root, 'scripts', 'programs.mjs')]);
  for (const name of readdirSync(join(dist, 'bin'))) {
    if (name.endsWith('.js')) chmodSync(join(dist, 'bin', name), 0o755);
  }
  writeFileSync(stampPath, digest);
}

/** All inputs of the build, sorted, relative to the root. */
function sourceFiles() {
  const found = [
    'package-lock.json',
    'tsconfig.json',
    'tsconfig.build.json',
    join('scripts', 'programs.mjs'),
    join('scripts', 'library.mjs'),
    join('scripts', 'declarations.mjs'),
    join('scripts', 'licenses.mjs'),
  ];
  for (const folder of ['src', 'cluster']) {
    for (const entry of readdirSync(join(root, folder), { recursive: true, withFileTypes: true })) {
      if (entry.isFile()) found.push(relative(root, join(entry.parentPath, entry.name)));
    }
  }
  return found.sort();
}

function digestOf(files) {
  const hash = createHash('sha256');
  for (const file of files) {
    hash
      .update(`${file}\0`)
      .update(readFileSync(join(root, file)))
      .update('\0');
  }
  return hash.digest('hex');
}

/** Removes compiled files without a source, which could still be imported by mistake. */
function removeOrphans(dist, sources) {
  mkdirSync(dist, { recursive: true });
  const kept = new Set(sources.map((file) => relative('src', file).replace(/\.ts$/, '')));
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    const stem = relative(dist, path).replace(/(\.d\.ts|\.js)(\.map)?$/, '');
    if (stem !== relative(dist, path) && !kept.has(stem)) rmSync(path);
  }
}

/**
 * Runs a command and shows its output only if it fails. A failure ends the setup unless `forgive(output)`. Resolves to
 * whether it succeeded. Counts seconds on a terminal.
 */
function step(name, what, command, args, forgive = () => false) {
  const startMs = performance.now();
  const seconds = () => `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
  const live = process.stderr.isTTY === true;
  if (!live) process.stderr.write(`${name}: ${what} …\n`);
  const timer = live ? setInterval(() => process.stderr.write(`\r${name}: ${what} … ${seconds()} `), 200) : undefined;
  return new Promise((resolve) => {
    const child = spawn(command, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
    });
    child.stderr.on('data', (chunk) => {
      output += chunk;
    });
    const end = (why) => {
      clearInterval(timer);
      if (live) process.stderr.write('\r\x1b[K');
      if (why === undefined) {
        process.stderr.write(`${name}: done in ${seconds()}\n`);
      } else if (!forgive(output)) {
        fail(`${output.trimEnd()}\nsetup: ${name} failed (${why}); ${remedies[name]}`.trimStart());
      }
      resolve(why === undefined);
    };
    child.on('error', (error) => end(error.message));
    child.on('close', (code, signal) => end(code === 0 ? undefined : `exit ${code ?? signal}`));
  });
}

function fail(line) {
  process.stderr.write(`${line}\n`);
  process.exit(1);
}
