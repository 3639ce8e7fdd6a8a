/**
 * The pause points that the probe finds in a Node.js application.
 * @module-tag slow
 * @module-tag posix
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, expect, test } from 'vitest';
import { ProbeFiles } from '../../../../cluster/chaos/application/probe-files.ts';
import { root } from '../../../../scripts/steps.ts';
import { startCluster } from '../../../../src/embed/embed.ts';
import { installTool } from '../../../support/install-tool.ts';
import { tempDir } from '../../../support/temp.ts';
import { createApp } from './chaos-run.ts';

const cluster = await startCluster({ members: 1 });
afterAll(() => cluster.close());

/** The lines of `body` have the numbers from 2. */
const program = (body) =>
  `import fs, { readFileSync, writeFileSync } from 'node:fs'; import { setTimeout as sleep } from 'node:timers/promises'; import { Client } from 'leasehold/client'; const client = new Client(); async function main() {
${body}
} main().finally(() => client.close());`;

/** Returns the points as their lines and those of their callers, such as `2<5`, sorted. */
async function findPoints(cwd, ...args) {
  const probe = new ProbeFiles(tempDir());
  probe.create();
  const env = {
    ...process.env,
    NODE_OPTIONS: `--require ${join(root, 'dist/programs/chaos-probe.cjs')}`,
    LEASEHOLD_CHAOS_PROBE: probe.directory,
    LEASEHOLD_CHAOS_ENDPOINTS: cluster.endpoints.join(),
  };
  await promisify(execFile)(process.execPath, args, { cwd, env });
  const points = probe.list('points').map((name) => probe.read('points', name));
  const describe = ({ place, isRepeated }) =>
    place.replace(/app\.m[jt]s:/g, '').replaceAll(', called from ', '<') + (isRepeated ? ' again' : '');
  return points.map(describe).sort();
}

const transaction = `const query = async (text) => (await client.get(text))?.text;
  await client.lock('a', async () => {
    await query('BEGIN');
    await query('SELECT');
    await query('UPDATE');
  });
  await sleep(1);`;
const transactionPoints = ['2<4', '2<5', '2<6'];

test.each([
  ['each use of a shared function', transaction, transactionPoints],
  [
    'a synchronous write',
    `await client.lock('a', () => {
      const text = readFileSync('app.mjs');
      writeFileSync('copy', text);
      fs.appendFileSync('log', text);
    });`,
    ['4', '5'],
  ],
  [
    'a write in a callback',
    `await client.lock('a', () => new Promise((resolve) => fs.readFile('app.mjs', (_, text) => {
      fs.writeFile('copy', text, resolve);
    })));`,
    ['2', '3'],
  ],
  [
    'a query that starts when it is awaited',
    `await client.once('job', { every: '1s' }, async () => {
      await { then: (resolve) => setTimeout(resolve, 1) };
    });`,
    ['3'],
  ],
  [
    'the code between a lock without a callback and its release',
    `await sleep(1);
    const held = await client.lock('a');
    await client.get('x');
    await held.release();
    await sleep(1);`,
    ['4', '5'],
  ],
  [
    'the loop of a leader',
    `for await (const term of client.election('boss').campaign('me')) {
      for (let round = 0; round < 3; round++) await client.get('x');
      break;
    }
    await sleep(1);`,
    ['3', '3 again', '4'],
  ],
  [
    "a partition's callback",
    `const done = Promise.withResolvers();
    const group = await client.partitions('p', { count: 1 }, async ({ signal }) => {
      await client.get('x');
      done.resolve(); await sleep(60_000, 0, { signal });
    });
    await done.promise;
    await group.close();`,
    ['4', '5'],
  ],
  [
    'only the code within the hold',
    `const holding = client.lock('a', () => sleep(300));
    for (let round = 0; round < 20; round++) await sleep(10);
    await holding;`,
    ['2'],
  ],
  [
    'the code after a burst of promises',
    `await client.lock('a', async () => {
      for (let round = 0; round < 100_000; round++) await round;
      await sleep(1);
      await client.put('x', '1');
    });`,
    ['3', '3 again', '5'],
  ],
])('the probe finds %s', { timeout: 60_000 }, async (_, body, expected) => {
  expect(await findPoints(createApp({ 'app.mjs': program(body) }), 'app.mjs')).toEqual(expected);
});

test('the probe names the lines of TypeScript that tsx runs', { timeout: 300_000 }, async () => {
  const cwd = createApp({ 'app.mts': program(transaction) });
  const tsx = installTool(tempDir(), 'tsx', '4.23.18', 'dist/cli.mjs');
  expect(await findPoints(cwd, tsx, 'app.mts')).toEqual(transactionPoints);
});

test('the probe finds the same points in a bundle with the client', { timeout: 60_000 }, async () => {
  const cwd = createApp({ 'app.mjs': program(transaction) });
  const output = { outfile: 'bundle.cjs', sourcemap: true, preserveSymlinks: true };
  await build({ absWorkingDir: cwd, entryPoints: ['app.mjs'], bundle: true, platform: 'node', ...output });
  expect(await findPoints(cwd, '--enable-source-maps', 'bundle.cjs')).toEqual(transactionPoints);
});

test("without a source map, the steps of the client's calls are not points of their own", {
  timeout: 60_000,
}, async () => {
  const cwd = createApp({ 'app.mjs': program(transaction) });
  await build({ absWorkingDir: cwd, entryPoints: ['app.mjs'], bundle: true, platform: 'node', outfile: 'bundle.cjs' });
  const points = (await findPoints(cwd, 'bundle.cjs')).filter((point) => !point.endsWith('again'));
  expect(points.length).toBeGreaterThanOrEqual(3);
  expect(points.length).toBeLessThan(9);
});

test('an application runs unharmed if the probe cannot read its stack', { timeout: 60_000 }, async () => {
  const cwd = createApp({ 'app.mjs': program(`Object.freeze(Error); ${transaction}`) });
  expect(await findPoints(cwd, 'app.mjs')).toEqual([]);
});
