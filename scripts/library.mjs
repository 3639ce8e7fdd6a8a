/**
 * Builds `dist/library/`, the package's exports, with one bundle each. The code is CommonJS, which every test
 * runner and bundler loads. The ES module entry points re-export it, so `require` and `import` return the same classes
 * and the same types.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { publicDeclarations } from './declarations.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
const library = join(dist, 'library');

/** The module behind each entry point. */
const entries = {
  client: 'client/client',
  msgpack: 'client/msgpack',
  testing: 'testing/test-cluster',
  server: 'embed/embed',
};

/**
 * esbuild's options for the server's code. It loads the packages that parse input from `node_modules`, where
 * `npm update` can patch them. It embeds prom-client and msgpackr's encoder, which would load 100 files.
 */
export const serverPackages = { packages: 'bundle', external: ['@grpc/grpc-js', 'level', 'protobufjs', 'yaml'] };

/**
 * An ES module bundle has no `require`, but gRPC and other CommonJS dependencies need it for Node's built-in modules.
 * esbuild falls back to a global `require`, so this function defines one while the library loads.
 */
const loader = `'use strict';
module.exports = function load(requireModule) {
  if (canRequire()) return requireModule();
  globalThis.require = (name) => {
    const builtin = process.getBuiltinModule(name);
    if (builtin === undefined) throw new Error('Cannot require "' + name + '" in an ES module bundle: bundle it, or make leasehold external');
    return builtin;
  };
  try {
    return requireModule();
  } finally {
    delete globalThis.require;
  }
};
function canRequire() {
  try {
    return require('node:os') !== undefined;
  } catch {
    return false;
  }
}
`;

/**
 * Never runs. It shows the member's files to tools that trace a deployment, as Next.js does for standalone output. Without
 * `try`, esbuild would warn of it in an application's bundle.
 */
const memberFiles = `module.traceFiles = () => {
  try {
    return [require.resolve('../../bin/leasehold.js'), require('node:path').join(__dirname, '../../console')];
  } catch {}
};`;

/** `common` holds esbuild's options for CommonJS. */
export async function buildLibrary(common) {
  rmSync(library, { recursive: true, force: true });
  write('package.json', '{ "type": "commonjs" }\n');
  write('load.js', loader);
  // TypeScript reads these as CommonJS.
  for (const [module, text] of publicDeclarations(dist, Object.values(entries))) write(`${module}.d.ts`, text);
  const shared = new Set([entries.client]);
  const options = { ...common, packages: 'external', outdir: library, outbase: 'src', plugins: [sharedClient(shared)] };
  await Promise.all([
    build({ ...options, entryPoints: [`src/${entries.msgpack}.ts`] }),
    buildTestCluster(options),
    buildServer(options),
    buildThread(common),
    ...Object.entries(entries).map(([name, module]) => writeEntry(name, module)),
  ]);
  await buildClient(common, [...shared].sort());
}

/** `client/modules.js` exports, by their paths, the modules whose classes and state the other bundles share. */
async function buildClient(common, modules) {
  const contents = modules.map((module) => `export * as '${module}' from './src/${module}.ts';`).join('\n');
  const { outputFiles } = await build({
    ...common,
    stdin: { contents, resolveDir: root },
    packages: 'external',
    write: false,
    plugins: [threadProgramFromFile()],
  });
  const { text } = outputFiles[0];
  // esbuild renames some classes. Its `keepNames` would also name every closure, each time that one is created.
  const names = [...text.matchAll(/^var (([A-Za-z]+)\d*) = class /gm)].map(
    ([, variable, name]) => `Object.defineProperty(${variable}, 'name', { value: '${name}' });\n`,
  );
  write('client/modules.js', `${text}${names.join('')}`);
  write(`${entries.client}.js`, `module.exports = require('./modules.js')['${entries.client}'];\n`);
}

/**
 * The worker thread's program is a string with all of its dependencies. Bundlers and file tracers then carry it along
 * like any other module (docs/decisions/0077).
 */
async function buildThread(common) {
  const { outputFiles } = await build({
    ...common,
    entryPoints: ['src/client/lease/thread/worker.ts'],
    minify: true,
    write: false,
    define: { 'import.meta.url': '__filename' },
  });
  write('client/thread-program.js', `module.exports = ${JSON.stringify(outputFiles[0].text)};\n`);
}

/** Makes `threadProgram` load that string on first use. */
function threadProgramFromFile() {
  return {
    name: 'thread program',
    setup({ onLoad, onResolve }) {
      onLoad({ filter: /thread.program\.ts$/ }, () => ({
        contents: "export const threadProgram = () => require('./thread-program.js');",
      }));
      onResolve({ filter: /thread-program\.js$/ }, () => ({ external: true }));
    },
  };
}

function buildTestCluster(options) {
  return build({
    ...options,
    ...serverPackages,
    entryPoints: [`src/${entries.testing}.ts`],
    // Its only use there is `createRequire`, which also accepts a path.
    define: { 'import.meta.url': '__filename' },
    // Its exports replace the globals of the same names, which a test's fake timers would stop.
    inject: ['src/testing/real-timers.ts'],
  });
}

function buildServer(options) {
  return build({
    ...options,
    entryPoints: [`src/${entries.server}.ts`],
    // `packageUrl` expects a file two levels below the package, as the bundle's folder is. An application's own bundle
    // may lack `__dirname`.
    define: { 'import.meta.url': 'folderUrl' },
    banner: {
      js: `'use strict'; const folderUrl = require('node:url').pathToFileURL(typeof __dirname === 'string' ? __dirname : '.').href;`,
    },
    footer: { js: memberFiles },
  });
}

/** Makes a bundle take the client's modules from `client/modules.js`, and adds their paths to `shared`. */
function sharedClient(shared) {
  return {
    name: 'shared client',
    setup({ onResolve, onLoad }) {
      const namespace = 'shared';
      onResolve({ filter: /^\./ }, ({ path, resolveDir, kind, namespace: from }) => {
        if (from === namespace) return { path, external: true };
        const module = relative(join(root, 'src'), join(resolveDir, path)).replaceAll(sep, '/').replace(/\.ts$/, '');
        return kind !== 'entry-point' && module.startsWith('client/') ? { path: module, namespace } : undefined;
      });
      onLoad({ filter: /./, namespace }, ({ path }) => {
        shared.add(path);
        return { contents: `module.exports = require('../client/modules.js')['${path}'];` };
      });
    },
  };
}

async function writeEntry(name, module) {
  const names = await exportsOf(module);
  // Node finds the named exports of a CommonJS module by these assignments.
  const assignments = names.map((each) => `exports.${each} = loaded.${each};\n`).join('');
  write(
    `${name}.js`,
    `'use strict';\nconst loaded = require('./load.js')(() => require('./${module}.js'));\n${assignments}`,
  );
  write(`${name}.mjs`, `export { ${names.join(', ')} } from './${name}.js';\n`);
  // TypeScript 6 and later load Node's types only on request.
  const types = `/// <reference types="node" />\nexport * from './${module}.js';\n`;
  for (const extension of ['d.ts', 'd.mts']) write(`${name}.${extension}`, types);
}

async function exportsOf(module) {
  const entryPoints = [join(dist, `${module}.js`)];
  const { metafile } = await build({ entryPoints, format: 'esm', write: false, metafile: true });
  return Object.values(metafile.outputs)[0].exports;
}

function write(file, text) {
  mkdirSync(dirname(join(library, file)), { recursive: true });
  writeFileSync(join(library, file), text);
}
