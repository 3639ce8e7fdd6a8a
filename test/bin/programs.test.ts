/**
 * The bundled programs and their code caches. A missing, corrupt, stale or unwritable cache must cost only time.
 * @module-tag slow
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { crc32 } from 'node:zlib';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freePorts } from '../../src/platform/free-ports.ts';
import { Fixture, until } from '../api/wire-client.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const versionOutput = /^leasectl version: \S+\nAPI version: 3\.7\n$/;
/** Root can write anywhere, so it runs the read-only test as `nobody`. */
const nobody = 65_534;
const unprivileged = process.getuid?.() === 0 ? { uid: nobody, gid: nobody } : {};

let home = '';
let programs = '';
beforeEach(() => {
  home = tempDir('leasehold-programs-');
  programs = join(home, 'dist', 'programs');
  for (const folder of ['proto', 'dist/bin']) cpSync(join(root, folder), join(home, folder), { recursive: true });
  for (const file of readdirSync(join(root, 'dist', 'programs')))
    if (/^leasectl\.cjs(\.sources)?$/.test(file)) cpSync(join(root, 'dist', 'programs', file), join(programs, file));
  // The build's own code cache may be for another Node release.
  run();
});
afterEach(() => {
  for (const path of [home, programs]) chmodSync(path, 0o755);
});

const run = (node: readonly string[] = [], as: object = {}) =>
  spawnSync(process.execPath, [...node, join(home, 'dist', 'bin', 'leasectl.js'), 'version'], {
    encoding: 'utf8',
    ...as,
  });
const cacheFiles = (): readonly string[] => readdirSync(programs).filter((file) => file.endsWith('.code'));
/** A script for `node -e` that runs a program and prints each V8 flag that it sets, prefixed with the value of `label`. */
const flagLoggingScript = (program: string, label = "'flag'"): string => `const set = v8.setFlagsFromString;
  v8.setFlagsFromString = (flag) => {
    console.error(${label}, flag);
    set(flag);
  };
  require('./dist/bin/${program}.js');`;
const cacheFile = (): string => join(programs, cacheFiles()[0] ?? 'none');

test('a start with a valid code cache does not rewrite it', () => {
  const { ino } = statSync(cacheFile());
  expect(run().stdout).toMatch(versionOutput);
  expect(cacheFiles()).toHaveLength(1);
  expect(statSync(cacheFile()).ino).toBe(ino);
});

test('the first start writes a code cache for the next', () => {
  rmSync(cacheFile());
  expect(run().stdout).toMatch(versionOutput);
  const { ino, mode } = statSync(cacheFile());
  expect(mode & 0o777).toBe(0o644);
  expect(run().stdout).toMatch(versionOutput);
  expect(statSync(cacheFile()).ino).toBe(ino);
  expect(run(['--max-old-space-size=300']).stdout).toMatch(versionOutput);
});

test('two builds of Node with the same V8 cache tag do not share a code cache', () => {
  const script = `Object.defineProperty(process.versions, 'node', { value: process.versions.node + '-other' });
    require('./dist/bin/leasectl.js');`;
  const { stdout } = spawnSync(process.execPath, ['-e', script, 'leasectl', 'version'], {
    cwd: home,
    encoding: 'utf8',
  });
  expect(stdout).toMatch(versionOutput);
  expect(cacheFiles()).toHaveLength(2);
});

test('the server embeds no package, and each package in the tools has its licence', () => {
  const read = (file) => readFileSync(join(root, 'dist', file), 'utf8');
  const embedded = (name) =>
    [...read(`programs/${name}.cjs`).matchAll(/^\/\/ \S*node_modules\/((?:@[^/]+\/)?[^/]+)/gm)].map(
      (match) => match[1],
    );
  expect(['leasehold', 'load-worker', 'lock-supervisor'].flatMap(embedded)).toEqual([]);
  expect(embedded('leasectl')).toContain('protobufjs');
  const licenses = read('THIRD-PARTY-LICENSES.txt');
  for (const name of new Set(['leasectl', 'cluster'].flatMap(embedded))) expect(licenses).toContain(`===== ${name} `);
  expect(licenses).toContain(read('../node_modules/protobufjs/LICENSE'));
});

test("a member sets V8's flags once its state is loaded", async () => {
  for (const file of readdirSync(join(root, 'dist', 'programs')))
    if (/^leasehold\.cjs(\.\w+\.code)?$/.test(file)) cpSync(join(root, 'dist', 'programs', file), join(programs, file));
  symlinkSync(join(root, 'node_modules'), join(home, 'node_modules'), 'junction');
  cpSync(join(root, 'package.json'), join(home, 'package.json'));
  // The MARKS file is written after the state is loaded.
  const script = flagLoggingScript('leasehold', "fs.existsSync('data/member/MARKS') ? 'loaded' : 'early'");
  const [clients, peers] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const flags = ['--data-dir=data', `--listen-client-urls=${clients}`, `--advertise-client-urls=${clients}`];
  const member = spawn(process.execPath, ['-e', script, 'leasehold', ...flags, `--listen-peer-urls=${peers}`], {
    cwd: home,
    timeout: 50_000,
  });
  const exited = once(member, 'exit');
  let lines = '';
  for await (const chunk of member.stderr) {
    lines += chunk;
    if (lines.includes('ready to serve')) break;
  }
  member.kill('SIGKILL');
  await exited;
  expect(lines).toContain('ready to serve');
  expect(lines).toContain('loaded --no-flush-bytecode');
  expect(lines).not.toContain('early --');
});

test('a code cache that V8 rejects is removed, and the next start writes a new one', () => {
  // Valid checksums around content that is not code.
  const rejected = readFileSync(cacheFile()).fill(0, 8);
  rejected.writeUInt32LE(crc32(rejected.subarray(8)), 4);
  writeFileSync(cacheFile(), rejected);
  expect(run().stdout).toMatch(versionOutput);
  expect(cacheFiles()).toEqual([]);
  expect(run().stdout).toMatch(versionOutput);
  expect(cacheFiles()).toHaveLength(1);
});

test('a code cache that does not fit on the disk leaves no file', () => {
  rmSync(cacheFile());
  const before = readdirSync(programs);
  const limited = `ulimit -f 100; exec "$0" "$1" version`;
  const tool = join(home, 'dist', 'bin', 'leasectl.js');
  expect(spawnSync('sh', ['-c', limited, process.execPath, tool], { encoding: 'utf8' }).stdout).toMatch(versionOutput);
  expect(readdirSync(programs)).toEqual(before);
});

test('a corrupt code cache is ignored and replaced', () => {
  const file = cacheFile();
  const intact = readFileSync(file);
  const flipped = Buffer.from(intact);
  flipped.writeUInt8(intact.readUInt8(intact.length >> 1) ^ 1, intact.length >> 1);
  for (const damaged of [flipped, intact.subarray(0, intact.length >> 1), Buffer.alloc(3)]) {
    writeFileSync(file, damaged);
    expect(run().stdout).toMatch(versionOutput);
    const { ino } = statSync(file);
    expect(readFileSync(file).equals(damaged)).toBe(false);
    expect(run().stdout).toMatch(versionOutput);
    expect(statSync(file).ino).toBe(ino);
  }
});

test('the code cache of another program of the same length is ignored', () => {
  const program = join(programs, 'leasectl.cjs');
  writeFileSync(program, readFileSync(program, 'latin1').replaceAll('API version: ', 'API VERSION: '), 'latin1');
  expect(run().stdout).toContain('API VERSION: 3.7');
});

test('in a read-only directory the program runs with lazy compilation', () => {
  rmSync(cacheFile());
  for (const path of [home, programs]) chmodSync(path, 0o555);
  const argv = ['-e', flagLoggingScript('leasectl'), 'leasectl', 'version'];
  const { stdout, stderr } = spawnSync(process.execPath, argv, { cwd: home, encoding: 'utf8', ...unprivileged });
  expect(stdout).toMatch(versionOutput);
  expect(stderr).not.toContain('--no-lazy');
  expect(cacheFiles()).toEqual([]);
});

test('a stack trace names files and lines of the sources', () => {
  const hook = join(home, 'dist', 'bin', 'leasectl.js');
  const throwing = "require('stream').Writable.prototype.write = () => { throw new Error('injected failure'); };\n";
  writeFileSync(hook, readFileSync(hook, 'utf8').replace('"use strict";\n', `"use strict";\n${throwing}`));
  const { stderr } = run();
  const [, file = '', line = ''] = /\((src\/programs\/leasectl\.ts):(\d+):\d+\)/.exec(stderr) ?? [];
  expect(file, stderr).toBe('src/programs/leasectl.ts');
  const source = readFileSync(join(root, file), 'utf8').split('\n');
  expect(source[Number(line) - 1]).toContain('process.stdout.write(');
});

test('leasectl dies of the signal that interrupts it, so that a shell loop ends too', async () => {
  const fixture = await Fixture.start();
  try {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      const argv = ['watch', 'k', `--endpoints=127.0.0.1:${fixture.port}`];
      const child = spawn(process.execPath, [join(home, 'dist', 'bin', 'leasectl.js'), ...argv], { env: {} });
      const exited = once(child, 'exit');
      await until(() => fixture.member.hub.count === 1, 'the watcher exists');
      fixture.member.put('k', signal);
      await once(child.stdout, 'data');
      child.kill(signal);
      expect(await exited).toEqual([null, signal]);
      await until(() => fixture.member.hub.count === 0, 'the watcher is gone');
    }
  } finally {
    await fixture.stop();
  }
});
