/**
 * The packed library in an application outside the checkout: Node, default Jest, TypeScript, and esbuild bundles.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, parse, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { installTool } from '../support/install-tool.ts';
import { installPacked } from '../support/packed.ts';
import { tempDir } from '../support/temp.ts';
import { type ClientTarget, startTarget } from './target.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const home = tempDir('leasehold-package-');
const app = join(home, 'app');
let target: ClientTarget;

beforeAll(async () => {
  installPacked(app);
  target = await startTarget();
});
afterAll(async () => {
  await target?.stop();
});

/** Beside the application, which therefore cannot resolve Jest's packages. */
const installJest = () => installTool(home, 'jest', '30.5.2', 'bin/jest.js');

function write(name, text) {
  writeFileSync(join(app, name), text);
}

/** Runs Node in the application, expects success, and returns the standard output. */
function node(...args) {
  const env = { ...process.env, NODE_PATH: '', ENDPOINT: target.endpoints[0] };
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: app,
    env,
    encoding: 'utf8',
  });
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

/** Runs Jest or Vitest with its JSON reporter. */
function countPassed(...args) {
  node(...args, '--outputFile=report.json');
  return JSON.parse(readFileSync(join(app, 'report.json'), 'utf8')).numPassedTests;
}

const imports = `import { Client, LeaseError } from 'leasehold/client';
  import { msgpack } from 'leasehold/client/msgpack';
  import { TestCluster } from 'leasehold/client/testing';`;
const toRequires = (text) => text.replace(/import (.*) from (.*);/g, 'const $1 = require($2);');
const requires = toRequires(imports);

/** Uses all three entry points, with a real member and with the test cluster. It is valid JavaScript and TypeScript. */
const scenario = `async function scenario() {
  const client = new Client({ endpoints: [String(process.env.ENDPOINT)] });
  await client.lock('job', () => client.put(Buffer.from('key'), { n: 7 }, { codec: msgpack() }));
  const stored = await client.get(new TextEncoder().encode('key'), { codec: msgpack() });
  await client.close();
  const cluster = await TestCluster.start();
  const simulated = cluster.client();
  const error = await cluster.until(() => simulated.lock('job', () => simulated.revoke(BigInt(1))).catch((error) => error));
  await cluster.stop();
  return JSON.stringify([stored?.value, simulated instanceof Client, error instanceof LeaseError && error.code, 'require' in globalThis]);
}`;
const expected = '[{"n":7},true,"lease_not_found",false]';
const program = `${imports}\n${scenario}\nscenario().then(console.log);`;

const embedImports = `import * as root from 'leasehold';
  import { startMember } from 'leasehold/server';`;
const embedRequires = toRequires(embedImports.replace('* as ', ''));
const embed = `async function embed() {
  const member = await startMember();
  const client = member.client();
  const token = await client.lock('job', (held) => held.token);
  await member.close();
  return String([token, client instanceof root.Client]);
}`;
const embedTest = `${embed}\ntest('embed', async () => expect(await embed()).toBe('2,true'), 60000);`;

test("the manual's embedded member exits by itself, and finds its data in the next run", () => {
  const page = readFileSync(join(root, 'docs/develop/embedding.md'), 'utf8');
  write('embedded.mjs', /```js\n(import \{ startMember.*?)```/s.exec(page)[1]);
  expect([node('embedded.mjs'), node('embedded.mjs')]).toEqual(['run 1\n', 'run 2\n']);
});

test('Node runs a copy of an example, as their page describes', () => {
  const examples = join(app, 'node_modules/leasehold/examples');
  const page = readFileSync(join(examples, 'README.md'), 'utf8');
  const [, from, to] = /cp (\S+) (\S+)\n +node \2\n/.exec(page);
  cpSync(join(app, from), join(app, to));
  expect(node(to, '--work=1', `--endpoints=${target.endpoints[0]}`)).toContain('finished');
  for (const name of readdirSync(examples).filter((file) => file.endsWith('.ts'))) {
    cpSync(join(examples, name), join(app, 'example.mts'));
    expect(node('example.mts', '--help')).toContain(name);
  }
});

test('Vitest starts a member without configuration', () => {
  write('embed.vitest.spec.ts', `${embedImports}\n${embedTest}`);
  const passed = countPassed(
    join(root, 'node_modules/vitest/vitest.mjs'),
    'run',
    'embed.vitest',
    '--globals',
    '--reporter=json',
  );
  expect(passed).toBe(1);
});

test.each(['cjs', 'esm'])('a bundle (%s) that includes leasehold/server says to make it external', async (format) => {
  const outfile = join(home, `embed.${format === 'cjs' ? 'cjs' : 'mjs'}`);
  const stdin = { contents: `${embedImports}\nstartMember().catch(console.log);`, resolveDir: app };
  await build({ stdin, absWorkingDir: app, bundle: true, platform: 'node', format, outfile });
  expect(node(outfile)).toContain('make leasehold external');
});

test('an ES module imports it', () => {
  write('main.mjs', program);
  expect(node('main.mjs')).toBe(`${expected}\n`);
});

test('Jest loads it without configuration', () => {
  const scenarioTest = `test('scenario', async () => expect(await scenario()).toBe('${expected}'), 60000);`;
  write('app.test.js', [requires, embedRequires, embedTest, scenario, scenarioTest].join('\n'));
  const report = node(installJest(), 'app.test', '--json', `--cacheDirectory=${join(home, 'cache')}`);
  expect(JSON.parse(report).numPassedTests).toBe(2);
});

/** Uses locks, leases, watches, `once` and `close` of the test cluster. */
const simulatedTest = `test('the test cluster', async () => {
  const cluster = await TestCluster.start();
  const [client, other] = [cluster.client(), cluster.client()];
  await cluster.until(async () => {
    const order = [];
    await Promise.all([client, other, client].map((each) => each.lock('job', (held) => order.push(held.token))));
    expect(new Set(order).size).toBe(3);
    const lease = await client.lease({ ttl: '10s' });
    await lease.put('worker', 'here');
    const events = other.watch('worker', { from: (await other.get('worker')).modRevision })[Symbol.asyncIterator]();
    expect((await events.next()).value.type).toBe('put');
    await cluster.killLeader();
    await cluster.advance('30s');
    expect((await other.get('worker')).text).toBe('here');
    await lease.detach();
    expect((await events.next()).value.type).toBe('delete');
    await events.return();
    const run = () => client.once('report', { every: '1h' }, () => {});
    expect([(await run()).ran, (await run()).ran]).toEqual([true, false]);
    await Promise.all(Array.from({ length: 100 }, (_, index) => client.put('k' + index, 'v')));
  });
  await other.close();
  await cluster.close();
  expect(timers.getTimerCount()).toBe(0);
}, 30000);`;

/** Uses real members with the settings that docs/develop/testing.md gives. */
const realTest = (settings) => `test('real members', async () => {
  timers.useFakeTimers(${settings});
  const cluster = await startCluster({ partitions: true, log: () => {} });
  cluster.isolate(await cluster.untilLeader());
  const client = cluster.members[await cluster.untilLeader()].client();
  expect(await client.lock('job', { timeout: '30s' }, () => 'ran')).toBe('ran');
  await cluster.close();
}, 90000);`;

const runners = {
  Jest: {
    timers: 'jest',
    load: 'require',
    advancing: '{ advanceTimers: true }',
    args: () => [installJest(), '--json', '--runInBand', `--cacheDirectory=${join(home, 'cache')}`],
  },
  Vitest: {
    timers: 'vi',
    load: 'await import',
    advancing: '{ shouldAdvanceTime: true }',
    args: () => [join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--globals', '--reporter=json', '--maxWorkers=1'],
  },
};

test.each(Object.keys(runners))('the fake timers of %s do not stop the test cluster', (name) => {
  const { timers, load, args } = runners[name];
  const steps = ['timers.useFakeTimers();', `const { TestCluster } = ${load}('leasehold/client/testing');`];
  write(`fake-${name}-before.test.js`, [`const timers = ${timers};`, ...steps, simulatedTest].join('\n'));
  write(`fake-${name}-after.test.js`, [`const timers = ${timers};`, ...steps.reverse(), simulatedTest].join('\n'));
  expect(countPassed(...args(), `fake-${name}`)).toBe(2);
});

test.each(Object.keys(runners))('real members work if the fake timers of %s advance', (name) => {
  const { timers, load, advancing, args } = runners[name];
  const header = `const timers = ${timers};\nconst { startCluster } = ${load}('leasehold/server');`;
  write(`advancing-${name}.test.js`, `${header}\n${realTest(advancing)}`);
  expect(countPassed(...args(), `advancing-${name}`)).toBe(1);
});

// Release 6 is the last that has `moduleResolution` `node`.
const compiler = join(root, 'node_modules/typescript/bin/tsc6');
const tsc = (...args) =>
  node(compiler, '--ignoreDeprecations', '6.0', '--strict', '--target', 'es2022', '--lib', 'es2022', ...args);

test('TypeScript compiles it to CommonJS with moduleResolution node', () => {
  write('classic.ts', `${program}\n// @ts-expect-error\nconst wrong = () => new Client({ endpoints: 1 });`);
  write('embed.ts', `${embedImports}\n${embed}\nembed().then(console.log);`);
  tsc('--module', 'commonjs', '--moduleResolution', 'node', 'classic.ts', 'embed.ts');
  expect(node('embed.js')).toBe('2,true\n');
  expect(node('classic.js')).toBe(`${expected}\n`);
});

test('strict TypeScript knows the results of once, unlock and several names', () => {
  write(
    'calls.mts',
    `import { Client, type OnceResult } from 'leasehold/client';
    const client = new Client({ endpoints: [String(process.env.ENDPOINT)] });
    const call = (): Promise<OnceResult<number>> => client.once('typed', { occurrence: 'a' }, (job) => job.attempt);
    const results = [await call(), await call()].map((result) => (result.ran ? result.value.toFixed() : result.reason));
    const held = await client.lock(['x', 'y'], { maxHold: '1m' });
    const released = await client.unlock('y', { token: held.tokens.y });
    console.log(String([...results, released.length]));
    await client.close();
    // @ts-expect-error
    held.tokens.z;
    // @ts-expect-error
    const both = () => client.once('a', { every: '1h', occurrence: 'a' }, () => {});
    // @ts-expect-error
    const neither = () => client.once('a', { retry: true }, () => {});`,
  );
  tsc('--module', 'node16', 'calls.mts');
  expect(node('calls.mjs')).toBe('1,succeeded,1\n');
});

test('strict TypeScript knows the results of a transaction, and no internal member', () => {
  write(
    'internal.mts',
    `${imports}\n${embedImports}
    declare const client: Client;
    const result = await client.txn().then((t) => [t.count('a'), t.get('a')]).commit();
    const results: readonly [number, { text: string } | undefined] | false = result.succeeded && result.responses;
    // @ts-expect-error
    const swapped: readonly [unknown, number] | false = result.succeeded && result.responses;
    // @ts-expect-error
    client.txn().then(async (t) => t.get('a'));
    // @ts-expect-error
    client.clientContext;
    // @ts-expect-error
    (await client.session()).nextSerial();`,
  );
  tsc('--module', 'node16', '--noEmit', 'internal.mts');
});

test('the package declares no types of the server', () => {
  const files = readdirSync(join(app, 'node_modules/leasehold/dist/library'), { recursive: true });
  const folders = files.flatMap((file) => /^(\w+)[/\\].*\.d\.ts$/.exec(file)?.[1] ?? []);
  expect(new Set(folders)).toEqual(new Set(['client', 'embed', 'proto', 'testing']));
});

test('CommonJS and ES modules share its types under module node16', () => {
  write('make.cts', `${imports}\nexport const required = Client;`);
  write(
    'use.mts',
    `${imports}\nimport { required } from './make.cjs';\nconst same: typeof Client = required;\nconsole.log(same === Client);`,
  );
  tsc('--module', 'node16', 'use.mts');
  expect(node('use.mjs')).toBe('true\n');
});

test.each([
  ['cjs', 'cjs', false],
  ['esm', 'mjs', false],
  ['esm', 'min.mjs', true],
])('an esbuild bundle (%s, .%s) runs without node_modules', async (format, extension, minify) => {
  const outfile = join(home, `bundle.${extension}`);
  const stdin = { contents: program, resolveDir: app };
  const { warnings } = await build({
    stdin,
    absWorkingDir: app,
    bundle: true,
    platform: 'node',
    format,
    minify,
    outfile,
  });
  expect(warnings).toEqual([]);
  expect(node(outfile)).toBe(`${expected}\n`);
});

/** Holds a lock through a block that is longer than its TTL. */
const blockingProgram = `import { Client } from 'leasehold/client';
  const client = new Client({ endpoints: [process.env.ENDPOINT], maxBlocked: '60s' });
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 8000);
  client.lock('blocked', { ttl: '6s' }, block).then(() => console.log('kept'));`;

test.each([
  ['cjs', 'cjs'],
  ['esm', 'mjs'],
])('maxBlocked works in a minified esbuild bundle (%s)', async (format, extension) => {
  const outfile = join(home, `blocking.${extension}`);
  const stdin = { contents: blockingProgram, resolveDir: app };
  const { warnings } = await build({ stdin, bundle: true, platform: 'node', format, minify: true, outfile });
  expect([warnings, node(outfile)]).toEqual([[], 'kept\n']);
});

const memberProgram = `import { startMember } from 'leasehold/server';
  await (await startMember({ log() {} })).close();
  console.log('started');`;

async function trace(files, options) {
  const { nodeFileTrace } = await import(
    pathToFileURL(installTool(home, '@vercel/nft', '1.11.36', 'out/index.js')).href
  );
  return (await nodeFileTrace(files, options)).fileList;
}

test.each([
  ['maxBlocked', blockingProgram, 'kept\n'],
  ['startMember', memberProgram, 'started\n'],
])('%s works with only the files that @vercel/nft finds', async (name, text, output) => {
  write(`${name}.mjs`, text);
  const traced = join(home, `traced-${name}`);
  for (const file of await trace([join(app, `${name}.mjs`)], { base: app })) {
    cpSync(join(app, file), join(traced, file));
  }
  expect(node(join(traced, `${name}.mjs`))).toBe(output);
});

// The tracer confines a package to node_modules only if it is installed there, and a linked one is not.
test('@vercel/nft copies no temporary files and no keys for a linked package', async () => {
  const base = parse(root).root;
  const outside = new Set();
  const isOwn = (path) => ['dist', 'node_modules', 'proto', 'package.json'].some((top) => path.startsWith(root + top));
  const ignore = (file) => !isOwn(base + file) && outside.add(base + file).size > 0;
  const entries = ['client', 'server', 'testing'].map((name) => join(root, `dist/library/${name}.js`));
  expect(await trace(entries, { base, ignore })).toContain(join(relative(base, root), 'package.json'));
  expect([...outside].filter((path) => path !== process.cwd() && !/^.(proc|usr)\b/.test(path))).toEqual([]);
});

test('a client without maxBlocked starts no thread, and does not load its program', () => {
  const program = `const client = new (require('leasehold').Client)({ endpoints: [process.env.ENDPOINT] });
    process.on('worker', () => console.log('thread'));
    client.lock('plain', () => console.log(Object.keys(require.cache).flatMap((path) => /library.client.(.+js)$/.exec(path)?.[1] ?? []).join()));`;
  expect(node('-e', program)).toBe('client.js,modules.js\n');
});

test('the bundled classes keep their names', () => {
  const program = `const client = new (require('leasehold').Client)({ endpoints: [process.env.ENDPOINT] });
    console.log(client.constructor.name, client.txn().constructor.name);`;
  expect(node('-e', program)).toBe('Client Txn\n');
});

test('the installed leasectl finds its lock supervisor', () => {
  const leasectl = ['node_modules/leasehold/dist/bin/leasectl.js', `--endpoints=${target.endpoints[0]}`];
  expect(node(...leasectl, 'lock', 'job', '--', process.execPath, '-p', '"ran"')).toBe('ran\n');
});

test('the package contains each file that its code requires or locates', () => {
  const folder = join(app, 'node_modules', 'leasehold');
  const files = readdirSync(join(folder, 'dist'), { recursive: true }).filter((file) => /\.c?js$/.test(file));
  const needed = files.flatMap((file) => {
    const text = readFileSync(join(folder, 'dist', file), 'utf8');
    return [
      ...[...text.matchAll(/\brequire\("(\.[^"]+)"\)/g)].map(([, path]) => join(folder, 'dist', file, '..', path)),
      ...[...text.matchAll(/\bpackageUrl\("([^"]+)"\)/g)].map(([, path]) => join(folder, path)),
    ];
  });
  expect(needed).toContain(join(folder, 'dist/programs/lock-supervisor.cjs'));
  expect(needed).toContain(join(folder, 'dist/library/client.js'));
  expect(needed.filter((path) => !existsSync(path))).toEqual([]);
});
