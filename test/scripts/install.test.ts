/**
 * The first screen of README.md holds: its blocks, pasted into a shell in a clone beside a running cluster, do what they say. And the
 * package, made by `npm pack` or from git, gives both programs and the library with its types.
 * @module-tag slow
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { freePorts } from '../../cluster/layout.ts';
import { etcdVersion } from '../../src/ops/version.ts';
import { cloneTo, gitMissing } from '../support/own-copy.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
const versions = `leasehold Version: ${version}\netcd Version: ${etcdVersion}`;
/** npm on a busy machine takes minutes. */
const timeout = 600_000;

let home = '';
let clone = '';
let cluster: ProcessCluster;
beforeAll(async () => {
  home = tempDir('leasehold-install-');
  clone = join(home, 'leasehold');
  if (gitMissing === undefined) cloneTo(clone);
  cluster = await ProcessCluster.start({ proxied: false });
  await cluster.ready();
});
afterAll(async () => {
  await cluster?.stop();
});

/** The block that begins so, with the ports of this test's cluster. */
function block(start: string, page = 'README.md'): string {
  const blocks = [...readFileSync(join(root, page), 'utf8').matchAll(/^```\w*\n([\s\S]*?)^```$/gm)];
  const found = blocks.map(([, text]) => text ?? '').find((text) => text.startsWith(start));
  if (found === undefined) throw new Error(`${page} has no block that begins with ${start}`);
  return ['127.0.0.1:2379', '127.0.0.1:22379', '127.0.0.1:32379'].reduce(
    (text, usual, i) => text.replaceAll(usual, cluster.endpoints[i] ?? ''),
    found,
  );
}

interface Pasted {
  readonly code: number | null;
  readonly output: string;
}

/** Runs lines in a shell, in a process group of its own; presses Ctrl-C when it has printed `until`. */
function paste(text: string, cwd: string, until?: RegExp): Promise<Pasted> {
  return new Promise((resolve) => {
    const shell: ChildProcess = spawn('bash', ['-e', '-c', `shopt -s expand_aliases\n${text}`], {
      cwd,
      env: { ...process.env, npm_config_loglevel: 'error' },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    const stop = (signal: NodeJS.Signals): void => {
      if (shell.pid !== undefined && shell.exitCode === null) process.kill(-shell.pid, signal);
    };
    const take = (chunk: Buffer): void => {
      output += chunk;
      if (until?.test(output)) stop('SIGINT');
    };
    shell.stdout?.on('data', take);
    shell.stderr?.on('data', take);
    const timer = setTimeout(() => stop('SIGKILL'), timeout - 10_000);
    shell.on('close', (code) => {
      clearTimeout(timer);
      resolve({ code, output });
    });
  });
}

/** Gives a project the packages that ours needs to run: npm needs no registry then. */
function copyPackages(project: string): void {
  type Locked = Record<string, { readonly dev?: boolean }>;
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as { packages: Locked };
  for (const [path, { dev }] of Object.entries(packages)) {
    if (path === '' || dev || !existsSync(join(root, path))) continue;
    cpSync(join(root, path), join(project, path), { recursive: true });
  }
}

/** What a project of its own has of the package: programs that run, a library to import and to require, types. */
async function expectWhole(project: string): Promise<void> {
  writeFileSync(join(project, 'a.mjs'), "import { Client } from 'leasehold/client';\nconsole.log(typeof Client);\n");
  writeFileSync(join(project, 'b.cjs'), "console.log(typeof require('leasehold/client/testing').TestCluster);\n");
  const lines = 'npx leasehold --version\nnpx leasectl version\nnode a.mjs\nnode b.cjs';
  const ran = await paste(lines, project);
  expect(ran).toEqual({
    code: 0,
    output: `${versions}\nleasectl version: ${version}\nAPI version: 3.7\nfunction\nfunction\n`,
  });
  const types =
    "import { Client, type Lease } from 'leasehold/client';\nexport const of = (c: Client): Promise<Lease> => c.lease({ ttl: '9s' });\n";
  writeFileSync(join(project, 'c.mts'), types);
  const [port] = await freePorts(1);
  const started = await paste(`npx leasehold-cluster --members=1 --base-port=${port}`, project, /Ctrl-C stops/);
  expect(started.output).toMatch(/n1 .* leader [\s\S]*stopped; data is kept in data\n$/);
  const flags = [
    '--strict',
    '--noEmit',
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--lib',
    'es2023,esnext.disposable',
  ];
  const node = ['--types', 'node', '--typeRoots', join(root, 'node_modules', '@types'), '--skipLibCheck'];
  const checked = spawnSync(
    process.execPath,
    [join(root, 'node_modules/typescript/bin/tsc'), ...flags, ...node, 'c.mts'],
    {
      cwd: project,
      encoding: 'utf8',
    },
  );
  expect(checked.stdout).toBe('');
  const folder = join(project, 'node_modules', 'leasehold');
  expect(readdirSync(folder).sort()).toEqual(
    ['CHANGELOG.md', 'LICENSE', 'README.md', 'cluster', 'dist', 'docs', 'examples', 'package.json', 'proto'].sort(),
  );
  const files = readdirSync(folder, { recursive: true }).map(String);
  expect(files.filter((file) => /\.map$|\.stamp$/.test(file))).toEqual([]);
}

describe.skipIf(gitMissing !== undefined)('the first screen', () => {
  test('the commands for leasectl', { timeout }, async () => {
    const commands = `export LEASECTL_ENDPOINTS=${cluster.endpoints[0]}\n${block('node dist/bin/leasectl.js')}`;
    expect(await paste(commands, clone)).toEqual({ code: 0, output: 'OK\nworker/7\nalive\n' });
  });

  test('the program', { timeout }, async () => {
    const file = join(clone, 'hello.mjs');
    writeFileSync(file, block('import { Client }'));
    const { code, output } = await paste(block('node hello.mjs'), clone);
    rmSync(file);
    expect(code, output).toBe(0);
    const says = [...block('node hello.mjs').matchAll(/# (.*)/g)].map(([, line]) => line).join('\n');
    expect(output.trimEnd().replace(/token \d+/, 'token 3')).toBe(says);
  });

  test('npm pack: both programs, the library and its types; nothing is left over in the clone', {
    timeout,
  }, async () => {
    const project = join(home, 'packed');
    mkdirSync(project);
    const packed = await paste('npm pack --silent 2>../log && git status --porcelain', clone);
    expect(packed).toEqual({ code: 0, output: `leasehold-${version}.tgz\n` });
    copyPackages(project);
    const install = `npm init -y >init && npm install --offline --loglevel=error ../leasehold/leasehold-${version}.tgz`;
    const installed = await paste(install, project);
    expect(installed.code, installed.output).toBe(0);
    await expectWhole(project);
  });

  test('npm ci and npm install in the clone compile nothing', () => {
    const stamp = join(clone, 'dist', '.stamp');
    const kept = readFileSync(stamp);
    rmSync(stamp);
    for (const command of ['ci', 'install']) {
      const env = { ...process.env, npm_command: command, npm_config_local_prefix: clone, npm_config_global: '' };
      const ran = spawnSync(process.execPath, ['scripts/prepare.mjs'], { cwd: clone, env, encoding: 'utf8' });
      expect([ran.status, ran.stdout, ran.stderr, existsSync(stamp)]).toEqual([0, '', '', false]);
    }
    writeFileSync(stamp, kept);
  });

  // A minute of work for npm: it installs what we need to compile, and compiles.
  test('npm install from git: the same', { timeout }, async (context) => {
    const { code, output } = await paste(block('CLONE=', 'docs/develop/client.md'), clone);
    if (code !== 0 && /E(?:NOTFOUND|AI_AGAIN|CONNREFUSED|TIMEDOUT)/.test(output)) context.skip('no registry answers');
    expect(code, output).toBe(0);
    expect(output.trimEnd().endsWith(versions), output).toBe(true);
    await expectWhole(join(home, 'my-service'));
  });
});
