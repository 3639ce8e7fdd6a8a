/** Checks the imports between layers. A file belongs to the layer with the longest matching folder, and every file must belong to one. */
import { isBuiltin } from 'node:module';
import { type Import, importsOf, type Problem, type Source } from './source.ts';

interface Layer {
  /** The other layers that it may import from. */
  readonly uses: readonly string[];
  /** The layers from which it may import only types. */
  readonly types: readonly string[];
  /** Part of the deterministic core, which imports no packages or Node modules. */
  readonly pure: boolean;
}

const pure = (uses: readonly string[], types: readonly string[] = []): Layer => ({ uses, types, pure: true });
const impure = (uses: readonly string[], types: readonly string[] = []): Layer => ({ uses, types, pure: false });
const formats = ['base', 'storage/format'];
/** The lease table and the rest of the state machine import each other's files. */
const state = [...formats, 'state', 'lessor'];
const core = [...state, 'raft', 'lessor/primary', 'state/watch', 'node'];
const sockets = ['transport/tls', 'transport/socket'];
const grpc = ['transport/grpc', 'transport/http2', 'transport/socket'];
const api = ['api', 'api/wire', 'ops'];

/** The layers by their folder in `src/`, lowest first. */
export const layers: ReadonlyMap<string, Layer> = new Map([
  ['base', pure([])],
  ['storage/format', pure(['base'])],
  ['raft', pure(formats)],
  ['state', pure(state)],
  ['lessor', pure(state)],
  ['lessor/primary', pure(state)],
  ['state/watch', pure(formats, ['state'])],
  ['state/lock', pure([...state, 'state/watch'])],
  ['node', pure(core)],
  ['transport/http2', pure(['base'])],
  ['storage/bbolt', pure(state)],
  ['platform', impure([])],
  // This one also runs in a browser.
  ['client/listing', impure([])],
  ['client', impure(['client/listing'])],
  ['storage', impure([...state, 'platform', 'raft', 'node', 'storage/bbolt'])],
  ['transport/socket', impure(['base'])],
  ['transport/tls', impure(['base', 'platform', 'client'])],
  ['transport/peer', impure([...state, ...sockets, 'raft', 'node'])],
  ['ops', impure([...formats, 'platform', 'transport/tls'], ['node', 'state', 'raft'])],
  ['api/wire', impure([...state, 'state/watch', 'ops', 'platform'], ['node', 'client'])],
  ['api', impure([...state, ...api, 'state/watch', 'state/lock', 'node'], ['raft'])],
  ['transport/grpc', impure([...sockets, 'base', 'transport/http2', 'ops', 'api/wire'])],
  ['api/gateway', impure([...state, ...api, ...grpc, 'node', 'platform'], ['transport/tls'])],
  // A new member uses the client to query a discovery service.
  [
    'server',
    impure([
      ...core,
      ...api,
      ...sockets,
      'storage',
      'transport/peer',
      'transport/grpc',
      'api/gateway',
      'client',
      'platform',
    ]),
  ],
  ['server/restore', impure([...core, 'platform', 'storage/bbolt', 'storage', 'ops', 'server'])],
  // These two run in a browser.
  ['cli/why', impure(['client/listing'])],
  ['console', impure(['cli/why', 'client/listing'])],
  ['testing', impure([...core, ...api, 'storage', 'transport/peer', 'server', 'client'])],
  // `leasectl log` and `leasectl snapshot` read a member's files.
  [
    'cli',
    impure([
      ...formats,
      'platform',
      'raft',
      'storage',
      'storage/bbolt',
      'client',
      'client/listing',
      'transport/tls',
      'cli/why',
    ]),
  ],
  // It runs members as processes, and reads only the member list from their directories.
  ['embed', impure(['platform', 'client', 'storage'])],
  ['programs', impure(['base', 'client', 'platform', 'ops', 'server', 'server/restore', 'cli'])],
  ['bin', impure(['programs'])],
]);

/** Returns the folder of a file's layer. */
function layerFolder(path: string): string | undefined {
  const [root, folder, subfolder] = path.split('/');
  return root === 'src' ? [`${folder}/${subfolder}`, `${folder}`].find((name) => layers.has(name)) : undefined;
}

export function isPure(path: string): boolean {
  return layers.get(layerFolder(path) ?? '')?.pure === true;
}

/** Checks every import under `src/` against the table. */
export function checkLayers(sources: readonly Source[]): readonly Problem[] {
  const problems: Problem[] = [];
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
const clusterUses: readonly string[] = ['base', 'storage', 'ops', 'platform', 'transport/tls', 'api/wire'];

/** `cluster/` may import `src/`, and tests and scripts may import `cluster/`. */
export function checkCluster(sources: readonly Source[]): readonly Problem[] {
  return sources
    .filter(({ path }) => path.startsWith('cluster/'))
    .flatMap((source) =>
      importsOf(source)
        .filter(
          ({ target = 'cluster/' }) =>
            !target.startsWith('cluster/') && !clusterUses.includes(layerFolder(target) ?? ''),
        )
        .map(({ target, line }) => ({ file: source.path, line, reason: `cluster must not import from ${target}` })),
    );
}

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
        .map(({ specifier, line }) => ({
          file: source.path,
          line,
          reason: `examples import leasehold, @grpc/grpc-js and Node, not ${specifier}`,
        })),
    );
}

/** Checks the import of a package or Node module. The pure core may import none, except crc32 and msgpackr in one file each. */
function checkExternalImport(path: string, layer: Layer, imported: Import): string | undefined {
  if (!layer.pure) {
    const bare = !imported.specifier.startsWith('node:') && isBuiltin(imported.specifier);
    return bare ? `Node modules are imported as node:${imported.specifier}` : undefined;
  }
  if (imported.specifier === 'node:zlib' && path === 'src/base/binary/crc.ts') return undefined;
  if (imported.specifier === 'msgpackr/pack' && path === 'src/state/commands/msgpack.ts') return undefined;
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
  if (layer.types.includes(to))
    return imported.typeOnly ? undefined : `${folder} may import only types from ${to} (${target})`;
  return `${folder} must not import from ${to} (${target})`;
}

/** Reports each import cycle once, at the import that closes it. Type imports count too, as such cycles are also hard to read. */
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
      if (at >= 0)
        problems.push({
          file: path,
          line: imported.line,
          reason: `import cycle: ${[...trail.slice(at), target].join(' → ')}`,
        });
      else visit(target);
    }
    trail.pop();
    done.add(path);
  };
  for (const path of graph.keys()) if (!done.has(path)) visit(path);
  return problems;
}
