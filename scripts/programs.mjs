/**
 * Bundles the programs of `dist/` from the compiled modules: one file for each program in `src/programs/` and for `npm start`, because
 * loading hundreds of modules takes three times as long. The server loads its dependencies from `node_modules`, where `npm update`
 * can patch them. Also builds the console and the library.
 */
import { copyFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildLibrary, siblingModule } from './library.mjs';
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
  target: 'node20.19',
  format: 'cjs',
  charset: 'ascii',
  logLevel: 'warning',
};

const programOptions = {
  ...common,
  outdir: 'dist/programs',
  outExtension: { '.js': '.cjs' },
  sourcemap: 'external',
  sourcesContent: false,
  define: { 'import.meta.url': 'programUrl' },
  // The banner precedes esbuild's own `use strict` and disables it, so it must repeat the directive.
  banner: { js: `'use strict'; ${urlShim} ${cachedGlobals}` },
  packages: 'external',
  // Programs run as scripts, which can require modules but not import them.
  supported: { 'dynamic-import': false },
  plugins: [loadLazily(lazyPackages), externalDynamicImports()],
};

// Remove the bundles, source maps and code caches of earlier builds.
for (const file of readdirSync(join(dist, 'programs'))) if (file.includes('.cjs')) rmSync(join(dist, 'programs', file));
const packagePrograms = readdirSync(join(root, 'src', 'programs')).map((file) => [
  file.replace(/\.ts$/, ''),
  `src/programs/${file}`,
]);
/** Source files by program name. */
const programs = { ...Object.fromEntries(packagePrograms), cluster: 'cluster/launcher/program.ts' };
const names = Object.keys(programs);
const { leasehold, ...tools } = programs;
await Promise.all([
  build({
    absWorkingDir: root,
    entryPoints: ['page.ts', 'page.css', 'page.html', 'icon.svg'].map((name) => `src/console/${name}`),
    outdir: 'dist/console',
    bundle: true,
    format: 'esm',
    target: ['chrome111', 'firefox115', 'safari16.4'],
    loader: { '.html': 'copy', '.svg': 'copy' },
    logLevel: 'warning',
  }),
  build({
    ...common,
    entryPoints: [...names, 'compiled'].map((name) => `src/bin/${name}.ts`),
    outdir: 'dist/bin',
  }),
  build({ ...programOptions, entryPoints: { leasehold } }),
  buildTools(),
  build({ ...programOptions, entryPoints: { 'load-worker': 'src/storage/backend/load-worker.ts' }, sourcemap: false }),
  build({
    ...programOptions,
    entryPoints: { 'lock-supervisor': 'src/cli/lock/supervisor-process.ts' },
    sourcemap: false,
  }),
  buildLibrary(common),
]);
writeFileSync(join(dist, 'bin', 'package.json'), '{ "type": "commonjs" }\n');
// For cluster/three-nodes/install-package.sh. npm packs no package-lock.json, and a shrinkwrap file would also bind users of the library.
copyFileSync(join(root, 'package-lock.json'), join(dist, 'lockfile.json'));
const { compileWithCache } = require('../dist/bin/compiled.js');
for (const name of names) {
  const file = join(dist, 'programs', `${name}.cjs`);
  // Not named .map: the published package has no .map files, as those of its modules would name missing sources.
  renameSync(`${file}.map`, `${file}.sources`);
  // Create the code cache now, because an installed package may not be writable.
  compileWithCache(file);
}

/** The command-line tools embed their dependencies: loading gRPC file by file adds about 60 % to the CPU time of `leasectl put`. */
async function buildTools() {
  const { metafile } = await build({
    ...programOptions,
    entryPoints: tools,
    packages: 'bundle',
    external: ['yaml'],
    metafile: true,
  });
  writeFileSync(join(dist, 'THIRD-PARTY-LICENSES.txt'), embeddedLicenses(root, Object.keys(metafile.inputs)));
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

/** Keeps dynamically imported modules out of the bundle: most runs never need them, and skipping them in the file costs time. */
function externalDynamicImports() {
  return {
    name: 'external dynamic imports',
    setup({ onResolve }) {
      onResolve({ filter: /^\.{1,2}\/.*\.ts$/ }, ({ kind, path, resolveDir }) => {
        if (kind !== 'dynamic-import') return undefined;
        return { path: siblingModule(join(resolveDir, path)), external: true };
      });
    },
  };
}
