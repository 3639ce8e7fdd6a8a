/**
 * A cluster that lasts for one run of a user's programs, under `leasehold-cluster -- COMMAND` and `--chaos`. Its
 * members, its data and every process that has its environment end with the launcher.
 */
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { temporaryEndpointsVariable } from '../../src/credentials/cluster-file.ts';
import { packageUrl } from '../../src/platform/package-files.ts';
import { treeEnvironment } from '../../src/platform/process-tree.ts';
import { type ClusterSettings, ProcessCluster } from './cluster.ts';

/** These would connect a program to another cluster, or send it another cluster's credentials. */
const clientVariables = /^(LEASEHOLD_(\w+_)?ENDPOINTS|LEASEHOLD_CLUSTER_FILE|LEASECTL_.*|ETCDCTL_(?!API$).*)$/;
/** These would configure the members. */
const memberVariables = /^(LEASEHOLD_(?!PROCESS_TREE$).*|ETCD_.*|NODE_OPTIONS)$/;

export interface TemporaryCluster extends AsyncDisposable {
  /** Its members have been started, but may not serve yet. */
  readonly cluster: ProcessCluster;
  /** For the user's programs. It names no cluster; see `endpointVariables`. */
  readonly env: NodeJS.ProcessEnv;
}

export async function startTemporaryCluster(settings: ClusterSettings): Promise<TemporaryCluster> {
  const treeName = crypto.randomUUID();
  const directory = join(tmpdir(), `leasehold-${crypto.randomUUID()}`);
  await using resources = new AsyncDisposableStack();
  // This comes first, so that nothing exists that it would miss.
  resources.defer(startCleanup(treeName, directory));
  mkdirSync(directory, { mode: 0o700 });
  const env = treeEnvironment(treeName, process.env);
  const memberEnv = without(env, memberVariables);
  const cluster = await ProcessCluster.start({ ...settings, directory, env: memberEnv, ownGroup: true });
  resources.defer(() => cluster.stop());
  const owned = resources.move();
  return {
    cluster,
    env: without(env, clientVariables),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** The library and leasectl obey only the first. The others serve other clients, and code that reads them itself. */
export function endpointVariables(endpoints: readonly string[]): NodeJS.ProcessEnv {
  const list = endpoints.join();
  return {
    [temporaryEndpointsVariable]: list,
    LEASEHOLD_ENDPOINTS: list,
    LEASEHOLD_CLUSTER_FILE: '',
    LEASECTL_ENDPOINTS: list,
    ETCDCTL_ENDPOINTS: list,
    // etcdctl prefers ETCDCTL_DISCOVERY_SRV to endpoints, so a `.env` file could lead it to another cluster. It warns
    // if that variable is empty. So discovery gets a name with an empty label, for which every lookup fails.
    ETCDCTL_DISCOVERY_SRV_NAME: 'disabled..by-leasehold-cluster',
  };
}

/** Starts `cleanup-process.ts`. Returns a function that has it clean up, and waits for that. */
function startCleanup(treeName: string, directory: string): () => Promise<void> {
  const script = fileURLToPath(packageUrl('dist/programs/cluster-cleanup.cjs'));
  const child = spawn(process.execPath, [script, treeName, String(process.pid), directory], {
    env: { ...process.env, NODE_OPTIONS: undefined },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    detached: true,
    windowsHide: true,
  });
  const ended = new Promise((resolve) => child.on('exit', resolve).on('error', resolve));
  return async () => {
    if (child.connected) child.disconnect();
    await ended;
  };
}

function without(env: NodeJS.ProcessEnv, names: RegExp): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, names.test(name) ? undefined : value]));
}
