/**
 * The quick start in README.md works as written in a clone. The package, from `npm pack` or git, provides both programs
 * and the client with its types.
 * @module-tag slow
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { etcdVersion } from '../../src/base/version.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { cloneTo, gitMissing } from '../support/clone.ts';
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

/** Returns the code block that begins with `start`. */
function block(start: string, page = 'README.md'): string {
  const blocks = [...readFileSync(join(root, page), 'utf8').matchAll(/^```\w*\n([\s\S]*?)^```$/gm)];
  const found = blocks.map(([, text]) => text ?? '').find((text) => text.startsWith(start));
  if (found === undefined) throw new Error(`${page} has no block that begins with ${start}`);
  return found;
}

interface ShellResult {
  readonly code: number | null;
  readonly output: string;
}

/** Runs lines in a shell, in a process group of its own; presses Ctrl-C when it has printed `until`. */
function runShell(text: string, cwd: string, until?: RegExp): Promise<ShellResult> {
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
    const onData = (chunk: Buffer): void => {
      output += chunk;
      if (until?.test(output)) stop('SIGINT');
    };
    shell.stdout?.on('data', onData);
    shell.stderr?.on('data', onData);
    const timer = setTimeout(() => stop('SIGKILL'), timeout - 10_000);
    shell.on('close', (code) => {
      clearTimeout(timer);
      resolve({ code, output });
    });
  });
}

function isOffline(npmOutput: string): boolean {
  return /E(?:NOTFOUND|AI_AGAIN|CONNREFUSED|TIMEDOUT)/.test(npmOutput);
}

/** Copies the runtime dependencies into a project, so that npm needs no registry. */
function copyPackages(project: string): void {
  type Locked = Record<string, { readonly dev?: boolean }>;
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as { packages: Locked };
  for (const [path, { dev }] of Object.entries(packages)) {
    if (path === '' || dev || !existsSync(join(root, path))) continue;
    cpSync(join(root, path), join(project, path), { recursive: true });
  }
}

/** Asserts that the installed programs run, and that the client can be imported, required and type-checked. */
async function expectWorkingPackage(project: string): Promise<void> {
  writeFileSync(join(project, 'a.mjs'), "import { Client } from 'leasehold/client';\nconsole.log(typeof Client);\n");
  writeFileSync(join(project, 'b.cjs'), "console.log(typeof require('leasehold/client/testing').TestCluster);\n");
  const lines = 'npx leasehold --version\nnpx leasectl version\nnode a.mjs\nnode b.cjs';
  const result = await runShell(lines, project);
  expect(result).toEqual({
    code: 0,
    output: `${versions}\nleasectl version: ${version}\nAPI version: 3.7\nfunction\nfunction\n`,
  });
  const types =
    "import { Client, type Lease } from 'leasehold/client';\nexport const of = (c: Client): Promise<Lease> => c.lease({ ttl: '9s' });\n";
  writeFileSync(join(project, 'c.mts'), types);
  const [port] = await freePorts(1);
  const started = await runShell(`npx leasehold-cluster --members=1 --base-port=${port}`, project, /Ctrl-C stops/);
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
    [join(root, 'node_modules/@typescript/native/bin/tsc'), ...flags, ...node, 'c.mts'],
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

describe.skipIf(gitMissing !== undefined)('the quick start', () => {
  test('the commands for leasectl', { timeout }, async () => {
    const putAndGet = block('node dist/bin/leasectl.js', 'docs/learn/concepts.md');
    const commands = `export LEASECTL_ENDPOINTS=${cluster.endpoints[0]}\n${putAndGet}`;
    expect(await runShell(commands, clone)).toEqual({ code: 0, output: 'OK\nworker/7\nalive\n' });
  });

  test('a project installs the clone, and takes a lock on a temporary cluster', { timeout }, async (context) => {
    const project = join(home, 'app');
    mkdirSync(project);
    const install = block('npm pack', 'docs/develop/client.md');
    expect(install).toContain(block('npm pack'));
    const installed = await runShell(`npm init -y\n${install}`, project);
    if (installed.code !== 0 && isOffline(installed.output)) context.skip('the npm registry is unreachable');
    expect(installed.output.trimEnd().endsWith(versions), installed.output).toBe(true);

    writeFileSync(join(project, 'hello.mjs'), block('import { Client }'));
    const command = block('npx leasehold-cluster -- ');
    const { code, output } = await runShell(`exec 2>log\n${command}`, project);
    expect([code, output.replace(/\d+/, 'N')]).toEqual([0, command.replace(/.*# /, '').replace(/\d+/, 'N')]);
  });

  test('the schedule and the partitions', { timeout }, async () => {
    const file = join(clone, 'job.mjs');
    const job = block('const job = await client.schedule', 'docs/learn/concepts.md');
    writeFileSync(file, block('import { Client }').replace(/await client\.lock.*?^}\);\n/ms, job));
    const result = await runShell(`LEASEHOLD_ENDPOINTS=${cluster.endpoints[0]} node job.mjs`, clone);
    rmSync(file);
    expect(result).toEqual({ code: 0, output: '' });
    const leasectl = `node dist/bin/leasectl.js --endpoints=${cluster.endpoints[0]}`;
    expect((await runShell(`${leasectl} jobs`, clone)).output).toMatch(/^report +ok +\S+T0[01]:30:00Z/m);
  });

  test('npm pack produces a complete package and leaves the clone clean', {
    timeout,
  }, async () => {
    const project = join(home, 'packed');
    mkdirSync(project);
    const packed = await runShell('npm pack --silent 2>../log && git status --porcelain', clone);
    expect(packed).toEqual({ code: 0, output: `leasehold-${version}.tgz\n` });
    copyPackages(project);
    const install = `npm init -y >init && npm install --offline --loglevel=error ../leasehold/leasehold-${version}.tgz`;
    const installed = await runShell(install, project);
    expect(installed.code, installed.output).toBe(0);
    await expectWorkingPackage(project);
  });

  test('npm ci and npm install in the clone compile nothing', () => {
    const stamp = join(clone, 'dist', '.stamp');
    const kept = readFileSync(stamp);
    rmSync(stamp);
    for (const command of ['ci', 'install']) {
      const env = { ...process.env, npm_command: command, npm_config_local_prefix: clone, npm_config_global: '' };
      const result = spawnSync(process.execPath, ['scripts/prepare.mjs'], { cwd: clone, env, encoding: 'utf8' });
      expect([result.status, result.stdout, result.stderr, existsSync(stamp)]).toEqual([0, '', '', false]);
    }
    writeFileSync(stamp, kept);
  });

  test('npm install from git produces a complete package', { timeout }, async (context) => {
    const project = join(home, 'from-git');
    mkdirSync(project);
    const { code, output } = await runShell(`npm init -y && npm install "git+file://${clone}"`, project);
    if (code !== 0 && isOffline(output)) context.skip('the npm registry is unreachable');
    expect(code, output).toBe(0);
    await expectWorkingPackage(project);
  });
});
