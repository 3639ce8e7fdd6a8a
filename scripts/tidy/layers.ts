/** Checks that the top-level folders of `src/` depend one way. Type imports count like any other. */
import { isBuiltin } from 'node:module';
import { type Import, importsOf, type Problem, type Source } from './source.ts';

export interface Layer {
  /** The other folders that it may import from. */
  readonly uses: readonly string[];
  /** Part of the deterministic core, which imports no packages or Node modules. */
  readonly pure: boolean;
}

const pure = (...uses: readonly string[]): Layer => ({ uses, pure: true });
const impure = (...uses: readonly string[]): Layer => ({ uses, pure: false });
const core = ['base', 'raft', 'store', 'lessor', 'state', 'node'];

/** The folders of `src/`, lowest first. */
const layers: ReadonlyMap<string, Layer> = new Map([
  ['base', pure()],
  ['raft', pure('base')],
  ['store', pure('base', 'raft')],
  ['lessor', pure('base', 'raft', 'store')],
  ['state', pure('base', 'raft', 'store', 'lessor')],
  ['node', pure('base', 'raft', 'store', 'lessor', 'state')],
  ['format', pure('base', 'raft', 'store')],
  ['http2', pure('base')],
  ['schema', pure()],
  ['platform', impure('base')],
  ['listing', impure()],
  ['diagnosis', impure('schema', 'listing')],
  ['console', impure('schema', 'listing', 'diagnosis')],
  ['client', impure('schema', 'listing')],
  ['storage', impure('base', 'raft', 'store', 'state', 'format', 'platform')],
  // It reads PEM files as the client does.
  ['transport', impure('base', 'raft', 'store', 'node', 'http2', 'schema', 'platform', 'client')],
  // It reads cluster files as the client does.
  ['ops', impure('base', 'store', 'platform', 'listing', 'client', 'transport')],
  ['api', impure(...core, 'http2', 'schema', 'platform', 'listing', 'transport', 'ops')],
  // A new member uses the client to query a discovery service.
  ['server', impure(...core, 'format', 'schema', 'platform', 'client', 'storage', 'transport', 'ops', 'api')],
  ['testing', impure(...core, 'format', 'platform', 'client', 'storage', 'transport', 'ops', 'api', 'server')],
  // `leasectl log` and `leasectl snapshot` read a member's files, and `leasectl cert` writes its certificates.
  [
    'cli',
    impure('base', 'raft', 'format', 'schema', 'platform', 'listing', 'diagnosis', 'client', 'storage', 'transport'),
  ],
  // It runs members as processes, and reads only the member list from their directories.
  ['embed', impure('platform', 'client', 'storage')],
  ['programs', impure('platform', 'client', 'transport', 'ops', 'server', 'cli')],
  ['bin', impure('programs')],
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
  const [root, folder = ''] = path.split('/');
  return root === 'src' && layers.has(folder) ? folder : undefined;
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
  'storage',
  'ops',
  'platform',
  'transport/tls',
  'api/wire',
  'listing',
  'client',
  'cli/lock',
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
const jobPackages = /^(@nestjs\/(common|core|schedule)|node-cron|prom-client)$/;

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
        .map(({ specifier, line }) => ({
          file: source.path,
          line,
          reason: `examples import leasehold, @grpc/grpc-js and Node, not ${specifier}`,
        })),
    );
}

/** Checks an external import. The pure core may import none, except crc32 and msgpackr in one file each. */
function checkExternalImport(path: string, layer: Layer, imported: Import): string | undefined {
  if (!layer.pure) {
    const bare = !imported.specifier.startsWith('node:') && isBuiltin(imported.specifier);
    return bare ? `Node modules are imported as node:${imported.specifier}` : undefined;
  }
  if (imported.specifier === 'node:zlib' && path === 'src/base/binary/crc.ts') return undefined;
  if (imported.specifier === 'msgpackr/pack' && path === 'src/store/commands/msgpack.ts') return undefined;
  const what = imported.specifier.startsWith('node:') ? 'a Node module' : 'a package';
  return `imports ${what} (${imported.specifier}) in the pure core`;
}

function checkInternalImport(folder: string, layer: Layer, imported: Import): string | undefined {
  const target = imported.target ?? '';
  if (!target.startsWith('src/')) return `imports ${target}, which is outside src/`;
  const to = layerFolder(target);
  if (!target.endsWith('.ts')) return `imports ${imported.specifier} without its .ts extension`;
  if (to === undefined) return `imports ${target}, which is in no layer`;
  if (to === folder || layer.uses.includes(to)) return undefined;
  return `${folder} must not import from ${to} (${target})`;
}

/** Reports each import cycle once, at the import that closes it. Type imports count, as they hinder reading too. */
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
