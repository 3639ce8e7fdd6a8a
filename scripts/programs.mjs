/**
 * Bundles the programs into `dist/programs`, because loading hundreds of modules is much slower. Also builds the
 * console and the library.
 *
 * The bundles are not minified, so stack traces name functions and point to readable code. In a clone,
 * `node --enable-source-maps` maps them to the sources.
 */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildLibrary, serverPackages } from './library.mjs';
import { embeddedLicenses } from './licenses.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
const require = createRequire(import.meta.url);

/** Packages that load when one of their exports is first used. */
const lazyPackages = ['@grpc/grpc-js', 'protobufjs', 'protobufjs/light.js', 'protobufjs/ext/descriptor.js', 'yaml'];

/** Replaces `import.meta.url` in CommonJS. */
const urlShim = "const programUrl = require('node:url').pathToFileURL(__filename).href;";

/** Node defines these by getters, which V8 calls at each use. */
const cachedGlobals = 'const { Buffer, performance, process } = globalThis;';

const common = {
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  target: 'node26',
  format: 'cjs',
  charset: 'ascii',
  logLevel: 'warning',
};

const programOptions = {
  ...common,
  outdir: 'dist/programs',
  outExtension: { '.js': '.cjs' },
  sourcemap: true,
  sourcesContent: false,
  define: { 'import.meta.url': 'programUrl' },
  // The banner precedes esbuild's own `use strict` and disables it, so it must repeat the directive.
  banner: { js: `'use strict'; ${urlShim} ${cachedGlobals}` },
  metafile: true,
  // With `require`, Node need not start its ES module loader.
  supported: { 'dynamic-import': false },
  plugins: [loadLazily(lazyPackages), sharedCodeCache()],
};

// Remove the bundles and source maps of earlier builds.
rmSync(join(dist, 'programs'), { recursive: true, force: true });
const [consoleInputs, toolInputs, serverInputs] = await Promise.all([
  buildConsole(),
  buildTools(),
  buildServer(),
  build({ ...common, bundle: false, entryPoints: ['src/bin/*.ts'], outdir: 'dist/bin' }),
  buildLibrary(common),
]);
const inputs = [...consoleInputs, ...toolInputs, ...serverInputs];
writeFileSync(join(dist, 'THIRD-PARTY-LICENSES.txt'), embeddedLicenses(root, inputs));
for (const name of ['leasehold', 'leasectl']) escapeNonAscii(join(dist, 'programs', `${name}.cjs`));
writeFileSync(join(dist, 'bin', 'package.json'), '{ "type": "commonjs" }\n');
copyFileSync(join(root, 'src/bin/check-node.cjs'), join(dist, 'bin/check-node.cjs'));
// For cluster/three-nodes/install-package.sh. npm packs no package-lock.json, and a shrinkwrap file would also bind
// users of the library.
copyFileSync(join(root, 'package-lock.json'), join(dist, 'lockfile.json'));

/** Also builds the small programs that others start. */
async function buildServer() {
  const { metafile } = await build({
    ...programOptions,
    ...serverPackages,
    entryPoints: {
      leasehold: 'src/bin/main/leasehold.ts',
      'lock-supervisor': 'src/tools/cli/lock/supervisor-process.ts',
      'cluster-cleanup': 'cluster/launcher/cleanup-process.ts',
      'chaos-probe': 'cluster/chaos/application/probe-process.ts',
    },
    plugins: [...programOptions.plugins, clientFromLibrary()],
  });
  return Object.keys(metafile.inputs);
}

/**
 * V8 keeps a program's text in memory, and needs two bytes for every character if one of them does not fit in a byte.
 * esbuild leaves such characters in comments and regular expressions.
 */
function escapeNonAscii(path) {
  const toEscape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(/[\u0080-\uffff]/g, toEscape));
}

/**
 * The command-line tools embed their dependencies: loading gRPC file by file adds about 60 % to the CPU time of
 * `leasectl put`.
 */
async function buildTools() {
  const { metafile } = await build({
    ...programOptions,
    entryPoints: { leasectl: 'src/bin/main/leasectl.ts', cluster: 'cluster/launcher/program.ts' },
    // grpc-js loads proto-loader only for services that the tools never use.
    external: ['yaml', 'msgpackr', '@grpc/proto-loader'],
  });
  return Object.keys(metafile.inputs);
}

/** Like `buildTools`, it returns the source files of its bundles. */
async function buildConsole() {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['page.ts', 'page.css', 'page.html', 'icon.svg'].map((name) => `src/tools/console/${name}`),
    outdir: 'dist/console',
    bundle: true,
    format: 'esm',
    target: ['chrome123', 'firefox131', 'safari18.4'],
    loader: { '.html': 'copy', '.svg': 'copy' },
    logLevel: 'warning',
    plugins: [onlyUsedClientModules()],
    metafile: true,
  });
  return Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
}

/**
 * The console acts on locks and jobs with the library's own code, whose files also import gRPC and Node's modules. A
 * browser cannot load those, so a module that the library imports is bundled only if the console reaches its exports.
 */
function onlyUsedClientModules() {
  return {
    name: 'only used client modules',
    setup({ onResolve }) {
      onResolve({ filter: /^(\.|node:|protobufjs)/ }, ({ path, importer, resolveDir }) => {
        if (!importer.startsWith(join(root, 'src/client'))) return undefined;
        const isOwn = path.startsWith('.');
        return { path: isOwn ? join(resolveDir, path) : path, external: !isOwn, sideEffects: false };
      });
    },
  };
}

/** Replaces a package by an object with its exports, which runs the package on first use. */
function loadLazily(packages) {
  return {
    name: 'lazy packages',
    setup({ onResolve, onLoad }) {
      const namespace = 'lazy';
      const filter = new RegExp(`^(${packages.join('|')})$`);
      onResolve({ filter }, ({ path, importer, namespace: from }) =>
        from === namespace || importer.includes('node_modules') ? undefined : { path, namespace },
      );
      onLoad({ filter, namespace }, ({ path }) => {
        const getters = Object.keys(require(path)).map((name) => `get ${name}() { return load().${name}; }`);
        return {
          contents: `let loaded; const load = () => (loaded ??= require('${path}')); module.exports = { ${getters.join(', ')} };`,
          resolveDir: root,
        };
      });
    },
  };
}

/** A program saves its code through the same instance of the module that has loaded it. */
function sharedCodeCache() {
  return {
    name: 'shared code cache',
    setup({ onResolve }) {
      onResolve({ filter: /\/code-cache\.ts$/ }, () => ({ path: '../bin/code-cache.js', external: true }));
    },
  };
}

/** A member needs the client only to query a discovery service, and then loads it from the library. */
function clientFromLibrary() {
  return {
    name: 'client from library',
    setup({ onResolve }) {
      onResolve({ filter: /\/client\/client\.ts$/ }, () => ({ path: '../library/client.js', external: true }));
    },
  };
}
