/**
 * The cache of compiled code saves time, and changes nothing else.
 * @module-tag slow
 * @module-tag posix
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, test } from 'vitest';
import { release } from '../../src/base/release.ts';
import { tempDir } from '../support/temp.ts';
import { ObservedUser } from './observed-program.ts';

const dist = fileURLToPath(new URL('../../dist', import.meta.url));
const compiled = { stdout: expect.stringContaining(release), isCached: false };
const cached = { ...compiled, isCached: true };

let user: ObservedUser;
beforeEach(() => {
  user = new ObservedUser();
});

const version = (folder = dist, wrapper: string[] = []) => user.run([`${folder}/bin/leasectl.js`, 'version'], wrapper);
const cacheFile = (): string => join(user.cacheFolder, readdirSync(user.cacheFolder)[0] ?? '');

/** Gives the release another number of the same length. */
function changeRelease(path: string): void {
  const text = readFileSync(path, 'latin1');
  expect(text).toContain(release);
  writeFileSync(path, text.replaceAll(release, release.replace(/\d/g, '9')), 'latin1');
}

function copyProgram(): string {
  const copy = tempDir();
  for (const path of ['bin', 'programs/leasectl.cjs']) cpSync(join(dist, path), join(copy, path), { recursive: true });
  return copy;
}

test('leasectl saves its code once for each command', () => {
  expect(version()).toMatchObject(compiled);
  const first = statSync(cacheFile());
  expect(version()).toMatchObject(cached);
  expect(statSync(cacheFile()).ino).toBe(first.ino);
  expect(user.run([`${dist}/bin/leasectl.js`, 'completion', 'bash']).isCached).toBe(true);
  const second = statSync(cacheFile());
  expect(second.size).toBeGreaterThan(first.size);
  version();
  expect(statSync(cacheFile()).ino).toBe(second.ino);
});

test("a member saves its code before it changes V8's flags, so that its next start can use it", async () => {
  expect((await user.runMember(`${dist}/bin/leasehold.js`)).isCached).toBe(false);
  expect((await user.runMember(`${dist}/bin/leasehold.js`)).isCached).toBe(true);
});

test.each<[string, (path: string) => void]>([
  ['is empty', (path) => truncateSync(path)],
  ['is truncated', (path) => truncateSync(path, 100_000)],
  ['has changed bytes', changeRelease],
  ['can be written by others', (path) => chmodSync(path, 0o660)],
  [
    'is a link',
    (path) => {
      renameSync(path, join(user.home, 'target'));
      symlinkSync(join(user.home, 'target'), path);
    },
  ],
  [
    'is a named pipe',
    (path) => {
      rmSync(path);
      execFileSync('mkfifo', ['-m', '600', path]);
    },
  ],
])('a cache that %s is ignored and replaced', (_damage, damage) => {
  version();
  damage(cacheFile());
  expect(version()).toMatchObject(compiled);
  expect(version()).toMatchObject(cached);
});

test('a changed program of the same length does not run the earlier code, even under its own file name', () => {
  const copy = copyProgram();
  version(copy);
  const earlier = join(user.home, 'earlier');
  renameSync(cacheFile(), earlier);
  changeRelease(join(copy, 'programs/leasectl.cjs'));
  const { stdout } = version(copy);
  expect(stdout).not.toContain(release);
  renameSync(earlier, cacheFile());
  expect(version(copy)).toMatchObject({ stdout, isCached: false });
});

test('a second copy of the program shares the cache, and its stack traces name its own file', () => {
  version();
  const copy = copyProgram();
  const printTraces = `require('stream').Writable.prototype.write = (text, done) => {
    fs.writeSync(1, new Error().stack);
    done?.();
  };`;
  appendFileSync(join(user.home, 'observer.cjs'), printTraces);
  expect(version(copy)).toMatchObject({
    isCached: true,
    stdout: expect.stringContaining(`${copy}/programs/leasectl.cjs`),
  });
});

test.each<[string, () => void]>([
  ['others can write to', () => chmodSync(user.cacheFolder, 0o777)],
  ['belongs to another user', () => appendFileSync(join(user.home, 'observer.cjs'), 'process.geteuid = () => 54321;')],
])('a folder that %s is neither read nor written', (_condition, change) => {
  version();
  const { ino } = statSync(cacheFile());
  change();
  expect(version()).toMatchObject(compiled);
  expect(statSync(cacheFile()).ino).toBe(ino);
});

test('a program runs if the folder cannot be created', () => {
  writeFileSync(join(user.home, '.cache'), '');
  expect(version()).toMatchObject(compiled);
});

test('a program runs, and leaves no file, if there is no room for the cache', () => {
  expect(version(dist, ['/bin/sh', '-c', 'ulimit -f 64; exec "$@"', 'sh'])).toMatchObject(compiled);
  expect(readdirSync(user.cacheFolder)).toEqual([]);
});

test.each([
  ['XDG_CACHE_HOME', '.', 'leasehold/code'],
  ['XDG_CACHE_HOME', 'new', 'new/leasehold/code'],
  ['HOME', '.', '.cache/leasehold/code'],
])('%s=%s moves the cache to %s, unless others can write there', (variable, value, expected) => {
  const folder = tempDir();
  user.env[variable] = join(folder, value);
  chmodSync(folder, 0o777);
  version();
  expect([readdirSync(folder), readdirSync(user.cacheFolder).length]).toEqual([[], 1]);
  chmodSync(folder, 0o755);
  version();
  expect(readdirSync(join(folder, expected))).toHaveLength(1);
});

test('NODE_DISABLE_COMPILE_CACHE turns the cache off', () => {
  user.env['NODE_DISABLE_COMPILE_CACHE'] = '1';
  expect(version()).toMatchObject(compiled);
  expect(readdirSync(user.home)).not.toContain('.cache');
});

test('only the 16 newest files are kept', () => {
  mkdirSync(user.cacheFolder, { recursive: true, mode: 0o700 });
  const older = Array.from({ length: 20 }, (_, age) => join(user.cacheFolder, `old-${age}`));
  for (const [age, path] of older.entries()) {
    writeFileSync(path, '');
    utimesSync(path, 1_000 - age, 1_000 - age);
  }
  version();
  const left = readdirSync(user.cacheFolder).map((name) => join(user.cacheFolder, name));
  expect(left.filter((path) => older.includes(path)).sort()).toEqual(older.slice(0, 15).sort());
  expect(version()).toMatchObject(cached);
});
