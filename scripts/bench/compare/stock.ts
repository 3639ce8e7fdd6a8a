/** Measures with etcd's own `benchmark` tool and Go client. Their connections are spread over all members. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { goPrograms } from '../../compat/go-module.ts';
import type { Cluster } from '../clusters.ts';
import { type LeaseCallLoad, runGoLoad, type TimedLoad } from '../go-load.ts';
import type { Benchmark } from '../options.ts';
import { cpuSeconds } from '../process-stats.ts';
import { progress } from '../report.ts';
import { compare, type Workload } from './compare.ts';
import type { Sample } from './figures.ts';
import type { FootprintLoad } from './footprint.ts';

const tool = 'go.etcd.io/etcd/v3/tools/benchmark';
const toolVersion = 'v3.7.5';
const leasectl = fileURLToPath(new URL('../../../dist/bin/leasectl.js', import.meta.url));
const timeoutMs = 300_000;
/** The sessions' TTL of 10 s, plus the time that etcd needs to revoke them at 1,000 per second. */
const sessionExpiryMs = 15_000;
/** A lock that the tool held when it panicked is released after its session's TTL of 60 s. */
const abandonedLockMs = 62_000;

const [user, password] = ['app', 'bench'];
const enableAuth = [
  ['user', 'add', `root:${password}`],
  ['user', 'grant-role', 'root', 'root'],
  ['user', 'add', `${user}:${password}`],
  ['role', 'add', user],
  ['user', 'grant-role', user, user],
  ['role', 'grant-permission', user, 'readwrite', '', '--prefix'],
  ['auth', 'enable'],
];

const put = 'put --key-size=8 --key-space-size=100000 --val-size=256';
const singlePut = `${put} --conns=1 --clients=1 --sequential-keys`;
const read = 'range foo --consistency=l';

const workloads: Readonly<Record<string, Workload>> = {
  'put, 1 client, first 300': { ...toolWorkload(singlePut, 300), rounds: 1 },
  'put, 1 client, next 4,000': { ...toolWorkload(singlePut, 4_000), rounds: 1 },
  'put, 1 client, warm': toolWorkload(singlePut, 2_000),
  'lease grant, 1 client': leaseWorkload('grant', 1, 2_000),
  'lease time to live, 1 client': leaseWorkload('timeToLive', 1, 3_000),
  'lease revoke, 1 client': leaseWorkload('revoke', 1, 2_000),
  'lease grant, 1,000 clients': leaseWorkload('grant', 1_000, 30_000),
  'lease time to live, 1,000 clients': leaseWorkload('timeToLive', 1_000, 30_000),
  // With more leases, a round on etcd takes minutes.
  'lease revoke, 1,000 clients': leaseWorkload('revoke', 1_000, 8_000),
  'put, 10 clients': toolWorkload(`${put} --conns=10 --clients=10`, 8_000),
  'put, 1,000 clients': toolWorkload(`${put} --conns=100 --clients=1000`, 30_000),
  'linearizable read, 1 client': toolWorkload(`${read} --conns=1 --clients=1`, 3_000),
  'linearizable read, 1,000 clients': toolWorkload(`${read} --conns=100 --clients=1000`, 40_000),
  'contended lock, 20 clients': toolWorkload('stm --stm-locker=lock-client --keys=100 --conns=10 --clients=20', 600),
  'lock hand-off': { measure: measureHandOff, compareBy: 'latency' },
  'renewal, 500 clients': renewalWorkload(500, 1),
  'renewal, 12 clients of 2,000 leases': renewalWorkload(12, 2_000),
  '3,000 sessions': { measure: measureSessions, compareBy: 'cpu', rounds: 1 },
  'put of 64 KiB, 20 clients': toolWorkload(
    'put --key-size=8 --key-space-size=100 --val-size=65536 --conns=10 --clients=20',
    1_200,
  ),
};

const footprint: FootprintLoad = {
  runCommand(cluster) {
    const [file = '', ...args] = cluster.target === 'etcd' ? ['etcdctl'] : [process.execPath, leasectl];
    const flags = connectionFlags({ ...cluster, endpoints: cluster.endpoints.slice(0, 1) });
    return promisify(execFile)(file, [...args, ...flags, 'put', 'a', 'b']);
  },
  putMany: (cluster, count) =>
    runBenchmark(cluster, ['put', '--key-space-size=1000', '--conns=20', '--clients=200', `--total=${count}`]),
};

export const stock: Benchmark = {
  summary: "throughput, latency, CPU, memory and start times with etcd's benchmark tool and Go client (needs Go)",
  defaults: { target: 'both', security: 'none', rounds: 3, only: '', svg: '' },
  run: (options) => compare({ workloads, prepare, footprint }, options),
};

/** Puts the key to read. With TLS, it also enables authentication. */
async function prepare(cluster: Cluster): Promise<void> {
  for (const command of [['put', 'foo', 'bar'], ...(cluster.certificate ? enableAuth : [])]) {
    await promisify(execFile)(process.execPath, [leasectl, ...connectionFlags(cluster), ...command]);
  }
}

/** The latency runs from one holder's unlock to the next holder's lock. The rate includes a hold time of 5 ms. */
export function measureHandOff(cluster: Cluster): Promise<Sample> {
  return runGoClient(cluster, { kind: 'handOff', clients: 6, warmSeconds: 0.5, seconds: 3 });
}

async function measureSessions(cluster: Cluster): Promise<Sample> {
  const sample = await runGoClient(cluster, { kind: 'sessions', clients: 3_000, warmSeconds: 4, seconds: 10 });
  // Expiring these leases must not disturb the measurement of the other server.
  await sleep(sessionExpiryMs);
  return sample;
}

function renewalWorkload(clients: number, leasesEach: number): Workload {
  const load = { clients, leases: clients * leasesEach, ttlSeconds: 60, warmSeconds: 0.5, seconds: 2 };
  return { measure: (cluster) => runGoClient(cluster, { kind: 'renewals', ...load }) };
}

/** Ten clients share a connection, as in the other rows, but there is at least one to each member. */
function leaseWorkload(kind: LeaseCallLoad['kind'], clients: number, leases: number): Workload {
  const load = { kind, clients, leases, ttlSeconds: 600 };
  return { measure: (cluster) => runGoClient(cluster, load, Math.max(cluster.endpoints.length, clients / 10)) };
}

async function runGoClient(
  cluster: Cluster,
  load: Omit<TimedLoad, 'pids'> | Omit<LeaseCallLoad, 'pids'>,
  connections = load.clients,
): Promise<Sample> {
  const { certificate, pids } = cluster;
  const credentials = certificate && { ...certificate.paths, user, password };
  const endpoints = clientUrls(cluster);
  const result = await runGoLoad({ ...load, connections, endpoints, pids, credentials });
  if (result.errors > 0) reportErrors(cluster, `${result.errors}, the first with ${result.firstError}`);
  return result;
}

function toolWorkload(args: string, operations: number): Workload {
  return { measure: (cluster) => retryOnEtcd(cluster, () => runTool(cluster, args, operations)) };
}

/** etcd sometimes rejects a token that it has just issued, which makes its `benchmark` tool panic. */
async function retryOnEtcd(cluster: Cluster, measure: () => Promise<Sample>, attemptsLeft = 10): Promise<Sample> {
  try {
    return await measure();
  } catch (error) {
    if (cluster.target !== 'etcd' || attemptsLeft === 1 || !String(error).includes('invalid auth token')) throw error;
    progress('etcd rejected a new token; repeating its round in a minute');
    await sleep(abandonedLockMs);
    return retryOnEtcd(cluster, measure, attemptsLeft - 1);
  }
}

function buildTool(): Promise<string> {
  return goPrograms('benchmark', { requires: [`go.etcd.io/etcd/v3@${toolVersion}`], programs: { benchmark: tool } });
}

/** Returns the tool's output. */
async function runBenchmark(cluster: Cluster, args: readonly string[]): Promise<string> {
  const program = join(await buildTool(), 'benchmark');
  const { stdout } = await promisify(execFile)(program, [...connectionFlags(cluster), ...args], { timeout: timeoutMs });
  const [, errors] = stdout.split(/Error distribution:?/);
  if (errors !== undefined) reportErrors(cluster, errors.trim());
  return stdout;
}

async function runTool(cluster: Cluster, args: string, operations: number): Promise<Sample> {
  // The first build takes minutes, in which the members' CPU time must not be counted.
  await buildTool();
  const login = cluster.certificate ? [`--user=${user}:${password}`] : [];
  const cpuBefore = cpuSeconds(cluster.pids);
  const stdout = await runBenchmark(cluster, ['--precise', ...login, ...args.split(' '), `--total=${operations}`]);
  const figure = (label: string): number => {
    const value = Number(new RegExp(`${label}\\s+(\\S+)`).exec(stdout)?.[1]);
    if (Number.isNaN(value)) throw new Error(`benchmark ${args} failed:\n${stdout}`);
    return value;
  };
  return {
    operations,
    seconds: operations / figure('Requests/sec:'),
    msMedian: figure('50% in') * 1_000,
    msP99: figure('99% in') * 1_000,
    memberCpuSeconds: cpuSeconds(cluster.pids) - cpuBefore,
  };
}

/** A failed request on leasehold ends the run. Failures on etcd are only printed. */
function reportErrors({ target }: Cluster, errors: string): void {
  const message = `failed requests on ${target}: ${errors}`;
  if (target === 'leasehold') throw new Error(message);
  progress(message);
}

function clientUrls({ endpoints, certificate }: Cluster): readonly string[] {
  return endpoints.map((endpoint) => `${certificate ? 'https' : 'http'}://${endpoint}`);
}

/** `leasectl` and `benchmark` both accept these. */
function connectionFlags(cluster: Cluster): readonly string[] {
  const paths = cluster.certificate?.paths;
  const tls = paths ? [`--cacert=${paths.ca}`, `--cert=${paths.cert}`, `--key=${paths.key}`] : [];
  return [`--endpoints=${clientUrls(cluster).join(',')}`, ...tls];
}
