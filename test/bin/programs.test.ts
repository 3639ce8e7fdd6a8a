/**
 * The bundled programs.
 * @module-tag slow
 */
import { isAscii } from 'node:buffer';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, test } from 'vitest';
import { freePorts } from '../../src/platform/free-ports.ts';
import { Fixture, until } from '../server/api/wire-client.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

let home = '';
let programs = '';
beforeEach(() => {
  home = tempDir('leasehold-programs-');
  programs = join(home, 'dist', 'programs');
  for (const path of ['dist/bin', 'dist/programs/leasectl.cjs']) {
    cpSync(join(root, path), join(home, path), { recursive: true });
  }
});

/**
 * A script for `node -e` that runs a program and prints each V8 flag that it sets, prefixed with the value of `label`.
 */
const flagLoggingScript = (program: string, label: string): string => `const set = v8.setFlagsFromString;
  v8.setFlagsFromString = (flag) => {
    console.error(${label}, flag);
    set(flag);
  };
  require('./dist/bin/${program}.js');`;

test('the server embeds no package that parses input, and each embedded package has its licence', () => {
  const read = (file) => readFileSync(join(root, 'dist', file), 'utf8');
  const embedded = (name) =>
    [...read(`programs/${name}.cjs`).matchAll(/^\/\/ \S*node_modules\/((?:@[^/]+\/)?[^/]+)/gm)].map(
      (match) => match[1],
    );
  const promClient = ['prom-client', '@opentelemetry/api', 'tdigest', 'bintrees'];
  expect(new Set(embedded('leasehold'))).toEqual(new Set([...promClient, 'msgpackr']));
  expect(embedded('lock-supervisor')).toEqual([]);
  expect(embedded('leasectl')).toContain('protobufjs');
  const licenses = read('THIRD-PARTY-LICENSES.txt');
  for (const name of new Set(['leasehold', 'leasectl', 'cluster'].flatMap(embedded))) {
    expect(licenses).toContain(`===== ${name} `);
  }
  expect(licenses).toContain(read('../node_modules/protobufjs/LICENSE'));
});

test("a member sets V8's flags at the end of its startup", async () => {
  cpSync(join(root, 'dist/programs/leasehold.cjs'), join(programs, 'leasehold.cjs'));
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
    if (lines.includes('ready to serve') && lines.includes('--no-flush-bytecode')) break;
  }
  member.kill('SIGKILL');
  await exited;
  expect(lines).toContain('ready to serve');
  expect(lines).toContain('loaded --no-flush-bytecode');
  expect(lines).not.toContain('early --');
});

test.each(['leasehold', 'leasectl'])('%s is ASCII, so that V8 needs one byte for each character', (name) => {
  expect(isAscii(readFileSync(join(root, `dist/programs/${name}.cjs`)))).toBe(true);
});

test.each([
  ['the bundle', [], 'dist/programs/leasectl.cjs'],
  ['the source with --enable-source-maps', ['--enable-source-maps'], 'src/bin/main/leasectl.ts'],
])('a stack trace names the function and its line in %s', (_where, flags, path) => {
  const script = `stream.Writable.prototype.write = () => { throw new Error('injected failure'); };
    require('./dist/bin/leasectl.js');`;
  const argv = [...flags, '-e', script, 'leasectl', 'version'];
  const { stderr } = spawnSync(process.execPath, argv, { cwd: root, encoding: 'utf8' });
  const [, file, line] = /at [^(\n]+ \((.+leasectl\.\w+):(\d+):\d+\)/.exec(stderr) ?? [];
  expect(file, stderr).toBe(join(root, path));
  expect(readFileSync(file, 'utf8').split('\n')[Number(line) - 1]).toContain('process.stdout.write(');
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
