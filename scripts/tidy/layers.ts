/**
 * Which folder may import which, without cycles. A folder that is missing from the table is an error, so a new one must declare its place.
 */
import { isBuiltin } from 'node:module';
import { folderOf, type Import, importsOf, type Problem, type Source } from './source.ts';

interface Layer {
  /** Folders that it may import from, besides itself. */
  readonly uses: readonly string[];
  /** Folders from which it may import only types. */
  readonly types: readonly string[];
  /** Below the purity line: no packages, no Node modules. */
  readonly pure: boolean;
}

const pure = (uses: readonly string[], types: readonly string[] = []): Layer => ({ uses, types, pure: true });
const impure = (uses: readonly string[], types: readonly string[] = []): Layer => ({ uses, types, pure: false });
const core: readonly string[] = ['base', 'store', 'raft', 'state', 'primary', 'watch', 'node'];

/** The tree's floors, lowest first. */
export const layers: ReadonlyMap<string, Layer> = new Map([
  ['base', pure([])],
  ['store', pure(['base'])],
  ['raft', pure(['base', 'store'])],
  ['state', pure(['base', 'store'])],
  ['primary', pure(['base', 'store', 'state'])],
  ['watch', pure(['base', 'store'], ['state'])],
  ['lock', pure(['base', 'state', 'watch'])],
  ['node', pure(['base', 'store', 'raft', 'state', 'primary', 'watch'])],
  ['h2', pure(['base'])],
  ['etcd-file', pure(['base', 'store', 'state'])],
  ['platform', impure([])],
  ['disk', impure(['base', 'platform', 'store', 'raft', 'state', 'node', 'etcd-file'])],
  ['peer', impure(['base', 'store', 'raft', 'state', 'node', 'tls', 'socket'])],
  ['socket', impure(['base'])],
  ['tls', impure(['base', 'platform', 'client'])],
  ['ops', impure(['base', 'platform', 'store', 'tls'], ['node', 'state', 'raft'])],
  ['wire', impure(['base', 'store', 'state', 'watch', 'ops'], ['node', 'client'])],
  ['services', impure(['base', 'store', 'state', 'watch', 'lock', 'node', 'ops', 'wire'], ['raft'])],
  ['grpc', impure(['base', 'h2', 'ops', 'wire', 'tls', 'socket'])],
  ['gateway', impure(['base', 'store', 'state', 'node', 'ops', 'wire', 'services', 'grpc', 'h2', 'socket'], ['tls'])],
  // Uses the client because a new member asks a discovery service for the others.
  [
    'server',
    impure([
      ...core,
      'disk',
      'peer',
      'wire',
      'services',
      'grpc',
      'gateway',
      'ops',
      'client',
      'tls',
      'socket',
      'platform',
    ]),
  ],
  ['restore', impure([...core, 'platform', 'etcd-file', 'disk', 'ops', 'server'])],
  ['client', impure([])],
  // The lines of `why`, for the tool and for the page: without Node.
  ['why', impure([])],
  // The page that members serve. It runs in a browser and knows only their JSON.
  ['console', impure(['why'])],
  // Tests without a server: whole members answer the library's calls.
  ['testing', impure([...core, 'disk', 'peer', 'wire', 'services', 'ops', 'server', 'client'])],
  // The floors below the client are for `leasectl log`, which loads them when it runs.
  ['cli', impure(['base', 'platform', 'store', 'raft', 'disk', 'etcd-file', 'client', 'tls', 'why'])],
  ['programs', impure(['base', 'platform', 'ops', 'server', 'restore', 'cli'])],
  // Only settings that must be made before a program loads.
  ['bin', impure(['programs'])],
]);

/** Folders inside the purity line. */
export function isPure(path: string): boolean {
  const folder = folderOf(path);
  return folder !== undefined && layers.get(folder)?.pure === true;
}

/** Checks every import under `src/` against the table. */
export function checkLayers(sources: readonly Source[]): readonly Problem[] {
  const problems: Problem[] = [];
  for (const source of sources) {
    if (!source.path.startsWith('src/')) continue;
    const folder = folderOf(source.path);
    const layer = folder === undefined ? undefined : layers.get(folder);
    if (folder === undefined || layer === undefined) {
      problems.push({ file: source.path, line: 1, reason: `folder is not in the table of scripts/tidy/layers.ts` });
      continue;
    }
    for (const one of importsOf(source)) {
      const reason =
        one.target === undefined ? outsideReason(source.path, layer, one) : insideReason(folder, layer, one);
      if (reason !== undefined) problems.push({ file: source.path, line: one.line, reason });
    }
  }
  return problems;
}

/** Folders of `src/` that `cluster/` may import from. Members are processes to it, reached through their ports. */
const clusterUses: readonly string[] = ['base', 'disk', 'ops', 'platform', 'tls', 'wire'];

/** `cluster/` may import `src/`, and tests and scripts may import `cluster/`. */
export function checkCluster(sources: readonly Source[]): readonly Problem[] {
  return sources
    .filter(({ path }) => path.startsWith('cluster/'))
    .flatMap((source) =>
      importsOf(source)
        .filter(
          ({ target = 'cluster/' }) => !target.startsWith('cluster/') && !clusterUses.includes(folderOf(target) ?? ''),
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
          ({ specifier }) => !/^(leasehold\/client(\/(testing|msgpack))?|@grpc\/grpc-js|node:.+)$/.test(specifier),
        )
        .map(({ specifier, line }) => ({
          file: source.path,
          line,
          reason: `examples import leasehold/client, @grpc/grpc-js and Node, not ${specifier}`,
        })),
    );
}

/** The reason against a package or Node module. None is allowed inside the purity line, except crc32 and msgpackr in one file each. */
function outsideReason(path: string, layer: Layer, one: Import): string | undefined {
  if (!layer.pure) {
    const bare = !one.specifier.startsWith('node:') && isBuiltin(one.specifier);
    return bare ? `Node modules are imported as node:${one.specifier}` : undefined;
  }
  if (one.specifier === 'node:zlib' && path === 'src/base/crc.ts') return undefined;
  if (one.specifier === 'msgpackr/pack' && path === 'src/state/msgpack.ts') return undefined;
  const what = one.specifier.startsWith('node:') ? 'a Node module' : 'a package';
  return `imports ${what} (${one.specifier}) inside the purity line`;
}

function insideReason(folder: string, layer: Layer, one: Import): string | undefined {
  const target = one.target ?? '';
  if (!target.startsWith('src/')) return `imports ${target}, which is outside src/`;
  const to = folderOf(target);
  if (!target.endsWith('.ts')) return `imports ${one.specifier} without its .ts extension`;
  if (to === undefined) return `imports ${target}, which is in no room`;
  if (to === folder || layer.uses.includes(to)) return undefined;
  if (layer.types.includes(to))
    return one.typeOnly ? undefined : `${folder} may import only types from ${to} (${target})`;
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
    for (const one of graph.get(path) ?? []) {
      const target = one.target;
      if (target === undefined || !graph.has(target) || done.has(target)) continue;
      const at = trail.indexOf(target);
      if (at >= 0)
        problems.push({
          file: path,
          line: one.line,
          reason: `import circle: ${[...trail.slice(at), target].join(' → ')}`,
        });
      else visit(target);
    }
    trail.pop();
    done.add(path);
  };
  for (const path of graph.keys()) if (!done.has(path)) visit(path);
  return problems;
}
