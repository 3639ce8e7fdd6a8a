/** Checks that the folders of `src/` depend one way. Type imports count like any other. */
import { type Import, importsOf, type Problem, type Source } from './source.ts';

export interface Layer {
  /** The other folders that it may import from. */
  readonly uses: readonly string[];
  /** Part of the deterministic core, which imports no packages or Node modules. */
  readonly pure: boolean;
}

const pure = (...uses: readonly string[]): Layer => ({ uses, pure: true });
const impure = (...uses: readonly string[]): Layer => ({ uses, pure: false });
const core = ['base', 'core/raft', 'core/store', 'core/lessor', 'core/state', 'core/node'];
const storage = ['storage/format', 'storage'];
const client = ['client/listing', 'credentials', 'client'];
const operation = ['server/log', 'server/config', 'server/metrics', 'server/process'];

/** The layers of `src/`, lowest first. A file belongs to the innermost folder that is listed. */
export const layers: ReadonlyMap<string, Layer> = new Map([
  ['base', pure()],
  ['proto', pure()],
  ['core/raft', pure('base')],
  ['core/store', pure('base', 'proto', 'core/raft')],
  ['core/lessor', pure('base', 'proto', 'core/raft', 'core/store')],
  ['core/state', pure('base', 'proto', 'core/raft', 'core/store', 'core/lessor')],
  ['core/node', pure('base', 'proto', 'core/raft', 'core/store', 'core/lessor', 'core/state')],
  ['storage/format', pure('base', 'core/raft', 'core/store')],
  ['transport/http2', pure('base')],
  ['platform', impure('base')],
  ['credentials', impure()],
  ['client/listing', impure('proto')],
  ['tools/diagnosis', impure('base', 'proto', 'client/listing')],
  ['client', impure('proto', 'credentials', 'client/listing')],
  // Its actions run the library's code over the JSON API.
  ['tools/console', impure('base', 'proto', 'client/listing', 'client', 'tools/diagnosis')],
  ['storage', impure('base', 'core/raft', 'core/store', 'core/state', 'storage/format', 'platform')],
  [
    'transport',
    impure('base', 'core/raft', 'core/store', 'core/node', 'transport/http2', 'proto', 'platform', 'credentials'),
  ],
  ['server/log', impure('platform', 'client/listing')],
  ['server/config', impure('base', 'platform', 'credentials', 'transport', 'server/log')],
  ['server/metrics', impure('base', 'core/store', 'platform', 'transport', 'server/log')],
  ['server/process', impure('platform', 'server/log')],
  ['server/api', impure(...core, 'transport/http2', 'proto', 'platform', 'client/listing', 'transport', ...operation)],
  // A new member uses the client to query a discovery service.
  ['server', impure(...core, 'proto', 'platform', ...client, ...storage, 'transport', ...operation, 'server/api')],
  ['testing', impure(...core, 'platform', 'client', ...storage, 'transport', ...operation, 'server/api', 'server')],
  // `leasectl log` and `leasectl snapshot` read a member's files, and `leasectl cert` writes its certificates.
  [
    'tools/cli',
    impure('base', 'core/raft', 'proto', 'platform', 'tools/diagnosis', ...client, ...storage, 'transport'),
  ],
  // It runs members as processes, and reads only the member list from their directories.
  ['embed', impure('platform', 'credentials', 'client', 'storage')],
  ['bin', impure('platform', 'credentials', 'client', 'transport', ...operation, 'server', 'tools/cli')],
]);

/** Checks that each folder uses only earlier ones, which rules out cycles, and that the core uses only the core. */
export function checkLayerOrder(table: ReadonlyMap<string, Layer>): readonly Problem[] {
  const problems: Problem[] = [];
  const add = (reason: string): void => void problems.push({ file: 'scripts/tidy/layers.ts', line: 1, reason });
  const earlier = new Map<string, Layer>();
  for (const [folder, layer] of table) {
    for (const name of layer.uses) {
      const used = earlier.get(name);
      if (used === undefined) add(`${folder} uses ${name}, which does not precede it`);
      else if (layer.pure && !used.pure) add(`${folder} is deterministic, but uses ${name}`);
    }
    earlier.set(folder, layer);
  }
  return problems;
}

function layerFolder(path: string): string | undefined {
  const [root, outer = '', inner = ''] = path.split('/');
  return root === 'src' ? [`${outer}/${inner}`, outer].find((folder) => layers.has(folder)) : undefined;
}

export function isPure(path: string): boolean {
  return layers.get(layerFolder(path) ?? '')?.pure === true;
}

/** Checks every import under `src/` against the table. */
export function checkLayers(sources: readonly Source[]): readonly Problem[] {
  const problems = [...checkLayerOrder(layers)];
  for (const source of sources) {
    if (!source.path.startsWith('src/')) continue;
    const folder = layerFolder(source.path);
    const layer = folder === undefined ? undefined : layers.get(folder);
    if (folder === undefined || layer === undefined) {
      problems.push({ file: source.path, line: 1, reason: `folder is not in the table of scripts/tidy/layers.ts` });
      continue;
    }
    for (const imported of importsOf(source)) {
      const reason =
        imported.target === undefined
          ? checkExternalImport(source.path, layer, imported)
          : checkInternalImport(folder, layer, imported);
      if (reason !== undefined) problems.push({ file: source.path, line: imported.line, reason });
    }
  }
  return problems;
}

/** Folders of `src/` that `cluster/` may import from. It runs members as processes, and never imports the server. */
const clusterUses: readonly string[] = [
  'base',
  'proto',
  'storage/datadir',
  'storage/fs',
  'server/config',
  'platform',
  'transport/tls',
  'server/api/wire',
  'credentials',
  'client',
  'tools/cli/lock',
];

/** `cluster/` may import `src/`, and tests and scripts may import `cluster/`. */
export function checkCluster(sources: readonly Source[]): readonly Problem[] {
  return sources
    .filter(({ path }) => path.startsWith('cluster/'))
    .flatMap((source) =>
      importsOf(source)
        .filter(
          ({ target = 'cluster/' }) =>
            !target.startsWith('cluster/') && !clusterUses.some((folder) => target.startsWith(`src/${folder}/`)),
        )
        .map(({ target, line }) => ({ file: source.path, line, reason: `cluster must not import from ${target}` })),
    );
}

/** The dependencies of examples/jobs, which is a project of its own. */
const jobPackages = /^(@nestjs\/(common|core)|prom-client)$/;

/** The imports of examples/opentelemetry, which is one too. */
const tracingImports = /^(@opentelemetry\/.+|\.\/spans\.ts)$/;

/** Examples may import only what users have: the package by its name, gRPC and Node. */
export function checkExamples(sources: readonly Source[]): readonly Problem[] {
  return sources
    .filter(({ path }) => path.startsWith('examples/'))
    .flatMap((source) =>
      importsOf(source)
        .filter(
          ({ specifier }) =>
            !/^(leasehold(\/server|\/client(\/(testing|msgpack))?)?|@grpc\/grpc-js|node:.+)$/.test(specifier),
        )
        .filter(({ specifier }) => !(source.path.startsWith('examples/jobs/') && jobPackages.test(specifier)))
        .filter(
          ({ specifier }) => !(source.path.startsWith('examples/opentelemetry/') && tracingImports.test(specifier)),
        )
        .map(({ specifier, line }) => ({
          file: source.path,
          line,
          reason: `examples import leasehold, @grpc/grpc-js and Node, not ${specifier}`,
        })),
    );
}

/** Checks an external import. The pure core may import none, except crc32 and msgpackr in one file each. */
function checkExternalImport(path: string, layer: Layer, imported: Import): string | undefined {
  if (!layer.pure) return undefined;
  if (imported.specifier === 'node:zlib' && path === 'src/base/binary/crc.ts') return undefined;
  if (imported.specifier === 'msgpackr/pack' && path === 'src/core/store/commands/msgpack.ts') return undefined;
  const what = imported.specifier.startsWith('node:') ? 'a Node module' : 'a package';
  return `imports ${what} (${imported.specifier}) in the pure core`;
}

function checkInternalImport(folder: string, layer: Layer, imported: Import): string | undefined {
  const target = imported.target ?? '';
  if (!target.startsWith('src/')) return `imports ${target}, which is outside src/`;
  const to = layerFolder(target);
  if (!/\.tsx?$/.test(target)) return `imports ${imported.specifier} without its .ts extension`;
  if (to === undefined) return `imports ${target}, which is in no layer`;
  if (to === folder || layer.uses.includes(to)) return undefined;
  return `${folder} must not import from ${to} (${target})`;
}

/**
 * Reports each import cycle once, at the import that closes it. Type imports count, as they hinder reading too. Biome's
 * `noImportCycles` misses those written as `import('…').Type`.
 */
export function checkCycles(sources: readonly Source[]): readonly Problem[] {
  const graph = new Map<string, readonly Import[]>(sources.map((source) => [source.path, importsOf(source)]));
  const problems: Problem[] = [];
  const done = new Set<string>();
  const trail: string[] = [];
  const visit = (path: string): void => {
    trail.push(path);
    for (const imported of graph.get(path) ?? []) {
      const target = imported.target;
      if (target === undefined || !graph.has(target) || done.has(target)) continue;
      const at = trail.indexOf(target);
      if (at >= 0) {
        problems.push({
          file: path,
          line: imported.line,
          reason: `import cycle: ${[...trail.slice(at), target].join(' → ')}`,
        });
      } else {
        visit(target);
      }
    }
    trail.pop();
    done.add(path);
  };
  for (const path of graph.keys()) if (!done.has(path)) visit(path);
  return problems;
}
