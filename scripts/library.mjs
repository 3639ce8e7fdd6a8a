/**
 * Builds `dist/library/`, the package's exports, from the compiled modules. The code is CommonJS, which every test
 * runner and bundler loads. The ES module entry points re-export it, so `require` and `import` return the same classes
 * and the same types.
 */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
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

/** The client and the folders that it imports. */
const clientFolders = ['client', 'credentials', 'proto'];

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

/** Stands in for `thread/start.js`, so that a client without `maxBlocked` loads none of the thread's code. */
const lazyStart = `'use strict';
exports.startThread = (...args) => require('../../../load.js')(() => require('./start-loaded.js')).startThread(...args);
`;

/** `common` holds esbuild's options for CommonJS. */
export async function buildLibrary(common) {
  rmSync(library, { recursive: true, force: true });
  write('package.json', '{ "type": "commonjs" }\n');
  write('load.js', loader);
  // TypeScript reads these as CommonJS.
  for (const [module, text] of publicDeclarations(dist, Object.values(entries))) write(`${module}.d.ts`, text);
  await Promise.all([
    buildClient(common),
    buildTestCluster(common),
    buildServer(common),
    ...Object.entries(entries).map(([name, module]) => writeEntry(name, module)),
  ]);
}

/** One file per module, because the test cluster shares the client's internal classes. */
async function buildClient(common) {
  const entryPoints = clientFolders.map((folder) => `dist/${folder}/**/*.js`);
  // Only `thread/program.js`, which is replaced, uses `import.meta`.
  const define = { 'import.meta.url': '__filename' };
  await build({ ...common, bundle: false, entryPoints, outbase: 'dist', outdir: library, define });
  await buildThread(common);
}

/**
 * The worker thread's program is a string with all of its dependencies. Bundlers and file tracers then carry it along
 * like any other module (docs/decisions/0077).
 */
async function buildThread(common) {
  const folder = 'client/lease/thread';
  const { outputFiles } = await build({
    ...common,
    entryPoints: [`src/${folder}/worker.ts`],
    minify: true,
    write: false,
    define: { 'import.meta.url': '__filename' },
  });
  write(`${folder}/program.js`, `exports.threadProgram = () => ${JSON.stringify(outputFiles[0].text)};\n`);
  renameSync(join(library, folder, 'start.js'), join(library, folder, 'start-loaded.js'));
  write(`${folder}/start.js`, lazyStart);
  for (const name of ['worker', 'keeper']) rmSync(join(library, folder, `${name}.js`));
}

function buildTestCluster(common) {
  return build({
    ...common,
    entryPoints: [`src/${entries.testing}.ts`],
    outfile: join(library, `${entries.testing}.js`),
    packages: 'external',
    // Its only use there is `createRequire`, which also accepts a path.
    define: { 'import.meta.url': '__filename' },
    // Its exports replace the globals of the same names, which a test's fake timers would stop.
    inject: ['src/testing/real-timers.ts'],
    plugins: [sharedClient()],
  });
}

function buildServer(common) {
  return build({
    ...common,
    entryPoints: [`src/${entries.server}.ts`],
    outfile: join(library, `${entries.server}.js`),
    packages: 'external',
    // `packageUrl` expects a file two levels below the package, as the bundle's folder is. An application's own bundle
    // may lack `__dirname`.
    define: { 'import.meta.url': 'folderUrl' },
    banner: {
      js: `'use strict'; const folderUrl = require('node:url').pathToFileURL(typeof __dirname === 'string' ? __dirname : '.').href;`,
    },
    footer: { js: memberFiles },
    plugins: [sharedClient()],
  });
}

/** Leaves the client's modules out of a bundle. */
function sharedClient() {
  return {
    name: 'shared client',
    setup({ onResolve }) {
      onResolve({ filter: /^\.\.\// }, ({ path, resolveDir }) => {
        const module = siblingModule(join(resolveDir, path));
        return clientFolders.includes(module.split('/')[1]) ? { path: module, external: true } : undefined;
      });
    },
  };
}

/** The specifier of a source file's compiled module, relative to another top-level folder. Uses `/` on Windows too. */
function siblingModule(sourceFile) {
  return `../${relative(join(root, 'src'), sourceFile).replaceAll(sep, '/').replace(/\.ts$/, '.js')}`;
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
