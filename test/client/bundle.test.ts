/**
 * Tests that `leasehold/client` depends only on grpc-js, protobufjs and croner, and on no server code.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const root = fileURLToPath(new URL('../../', import.meta.url));

async function listBundleInputs(
  entry: string,
): Promise<{ readonly own: readonly string[]; readonly packages: ReadonlySet<string> }> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    bundle: true,
    platform: 'node',
    target: 'node26',
    format: 'esm',
    write: false,
    metafile: true,
    logLevel: 'silent',
  });
  const inputs = Object.keys(metafile.inputs);
  const packages = inputs.flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []);
  return { own: inputs.filter((path) => !path.includes('node_modules')), packages: new Set(packages) };
}

test('the client imports no server code and only three direct dependencies', async () => {
  const { own, packages } = await listBundleInputs('src/client/client.ts');
  expect(own).toContain('src/client/client.ts');
  expect(own.filter((path) => !/^src\/(client|credentials|proto)\//.test(path))).toEqual([]);
  const needed = ['@grpc/grpc-js', 'protobufjs', 'croner'];
  expect(needed.filter((name) => !packages.has(name))).toEqual([]);
  const transitive = ['@grpc/proto-loader', 'lodash.camelcase', 'long', 'yargs'];
  const others = [...packages].filter((name) => !needed.includes(name) && !transitive.includes(name));
  expect(others.filter((name) => !name.startsWith('@protobufjs/') && !name.startsWith('@js-sdsl/'))).toEqual([]);
});

test('the msgpack codec is separate and imports msgpackr without its native addon', async () => {
  const { own, packages } = await listBundleInputs('src/client/msgpack.ts');
  expect([own, [...packages]]).toEqual([['src/client/errors.ts', 'src/client/msgpack.ts'], ['msgpackr']]);
});

test('the client runs from a single-file bundle', async () => {
  const { outputFiles } = await build({
    absWorkingDir: root,
    stdin: {
      contents: `import { Client } from './src/client/client.ts';
        const client = new Client({ endpoints: ['127.0.0.1:1'], timeout: 50 });
        client.grant('1s').catch((error) => { console.log(error.code); return client.close(); });`,
      resolveDir: root,
    },
    bundle: true,
    platform: 'node',
    target: 'node26',
    format: 'cjs',
    write: false,
    logLevel: 'silent',
  });
  const run = spawnSync(process.execPath, ['-'], { input: outputFiles[0]?.text ?? '', encoding: 'utf8', cwd: '/' });
  expect(run.stderr).toBe('');
  expect(run.stdout).toBe('unavailable\n');
});

test.each([
  ['leasehold/client', '../../src/client/client.ts'],
  ['leasehold/client/msgpack', '../../src/client/msgpack.ts'],
  ['leasehold/client/testing', '../../src/testing/test-cluster.ts'],
])('require and import of %s return the same objects for all exports', async (name, source) => {
  const text = `const required = require('${name}');
    import('${name}').then((imported) => console.log(Object.keys(imported).filter((key) => imported[key] && imported[key] === required[key]).join()));`;
  const run = spawnSync(process.execPath, ['-e', text], { encoding: 'utf8', cwd: root });
  expect(run.stdout).toBe(`${Object.keys(await import(source)).sort()}\n`);
});
