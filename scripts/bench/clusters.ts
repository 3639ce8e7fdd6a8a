/** Starts leasehold and etcd with identical flags: three members on free loopback ports, with temporary data. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  allCertificateFlags,
  type ClientCertificate,
  ensureCertificates,
  readClientCertificate,
} from '../../cluster/launcher/certificates.ts';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { buildMemberFlags, createMemberSpec, freeLayout, type MemberSpec } from '../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../cluster/launcher/member-process.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { TcpProxy } from '../../src/platform/tcp-proxy.ts';
import type { Target } from './options.ts';
import { withClusters } from './with-clusters.ts';

export interface Cluster {
  readonly target: Target;
  readonly processes: ProcessCluster;
  /** `host:port` of each member. */
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
  /** The client certificate, if TLS is enabled. */
  readonly certificate: ClientCertificate | undefined;
  /** The clients' file, if the cluster runs from a cluster file. */
  readonly clusterFile?: string;
  stop(): Promise<void>;
}

interface Network {
  /** Enables mutual TLS for clients and peers. */
  readonly tls?: boolean;
  /** leasehold runs from a cluster file, which implies TLS. */
  readonly usesClusterFile?: boolean;
  /** The one-way delay between members. */
  readonly delayMs?: number;
}

/** History soon fills the default 2 GiB quota, and the default bcrypt cost makes thousands of logins take minutes. */
const flags = ['--quota-backend-bytes=8000000000', '--bcrypt-cost=4'];
/** All members share the certificates with this name. */
const certificateName = 'member';

async function start(target: Target, { tls = false, delayMs = 0 }: Network): Promise<Cluster> {
  const folder = mkdtempSync(join(tmpdir(), `bench-${target}-`));
  const certificate = tls ? ensureCertificates(folder, [certificateName]) : undefined;
  const layout = await freeLayout(3, folder);
  const proxies = delayMs > 0 ? await Promise.all(layout.map((spec) => startDelayProxy(spec, delayMs))) : [];
  // Each member advertises its proxy as its peer URL, because etcd has no --peer-dial.
  const specs = layout.map((spec, index) => ({ ...spec, knownPeerPort: proxies[index]?.port ?? spec.peerPort }));
  const dialPorts = new Map(specs.map(({ name, knownPeerPort }) => [name, knownPeerPort]));
  const settings = { command: target === 'etcd' ? ['etcd'] : undefined, tls: certificate?.pem };
  const scheme = tls ? 'https' : 'http';
  const tlsFlags = tls ? [...allCertificateFlags(folder, certificateName), '--peer-client-cert-auth'] : [];
  const members = specs.map((spec) => {
    const urlFlags = buildMemberFlags(spec, specs, { token: folder, dialPorts, scheme, peerScheme: scheme });
    return new MemberProcess(spec, [...urlFlags, ...flags, ...tlsFlags, '--log-level=error'], settings);
  });
  const processes = new ProcessCluster(members, { directory: folder });
  const stop = async (): Promise<void> => {
    await processes.stop();
    await Promise.all(proxies.map((proxy) => proxy.close()));
  };
  return await whenHealthy({ target, processes, certificate, stop });
}

async function startFromFile(): Promise<Cluster> {
  const folder = mkdtempSync(join(tmpdir(), 'bench-leasehold-'));
  const ports = await freePorts(3, 2);
  const specs = ports.map((port, index) => createMemberSpec(`n${index}`, port, port + 1, join(folder, `n${index}`)));
  const peers = specs.map(({ name, clientPort }) => `${name}=127.0.0.1:${clientPort}`);
  const clusterFile = join(folder, 'keys/client.json');
  execFileSync(process.execPath, [defaultProgram, 'init', `--peers=${peers.join()}`], { cwd: folder });
  const leasectl = join(defaultProgram, '../leasectl.js');
  execFileSync(process.execPath, [leasectl, 'cert', `--cluster-file=${clusterFile}`], { cwd: folder });
  const certificate = readClientCertificate(join(folder, 'certs'));
  const members = specs.map((spec) => {
    const own = [`--cluster-file=${folder}/keys/member.json`, `--name=${spec.name}`, `--data-dir=${spec.dataDir}`];
    return new MemberProcess(spec, [...own, ...flags, '--log-level=error'], { tls: certificate.pem });
  });
  const processes = new ProcessCluster(members, { directory: folder });
  return await whenHealthy({ target: 'leasehold', processes, certificate, clusterFile, stop: () => processes.stop() });
}

async function whenHealthy(cluster: Omit<Cluster, 'endpoints' | 'pids'>): Promise<Cluster> {
  const { processes } = cluster;
  try {
    await processes.healthy();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return { ...cluster, endpoints: processes.endpoints, pids: processes.members.map(({ pid }) => pid) };
}

async function startDelayProxy({ peerPort }: MemberSpec, delayMs: number): Promise<TcpProxy> {
  const proxy = new TcpProxy({ host: '127.0.0.1', port: peerPort });
  proxy.delay('up', delayMs);
  proxy.delay('down', delayMs);
  await proxy.listen();
  return proxy;
}

/** Starts a cluster for each target, and stops them after the work, also on Ctrl-C. */
export function withFreshClusters<T>(
  targets: readonly Target[],
  network: Network,
  work: (clusters: readonly Cluster[]) => Promise<T>,
): Promise<T> {
  const usesFile = (target: Target): boolean => target === 'leasehold' && network.usesClusterFile === true;
  const starts = targets.map((target) => () => (usesFile(target) ? startFromFile() : start(target, network)));
  return withClusters(starts, (...clusters) => work(clusters));
}

export function withFreshCluster<T>(target: Target, work: (cluster: ProcessCluster) => Promise<T>): Promise<T> {
  return withClusters([() => start(target, {})], ({ processes }) => work(processes));
}

/** Runs `work` on a new leasehold cluster whose members can be stopped and restarted. */
export function withLeasehold<T>(members: number, work: (cluster: ProcessCluster) => Promise<T>): Promise<T> {
  return withClusters([() => ProcessCluster.start({ members, proxied: false, flags })], async (cluster) => {
    await cluster.ready();
    return work(cluster);
  });
}

/** The endpoint of the member that reports itself as leader. */
export async function findLeader({ processes }: Cluster): Promise<string> {
  return (await processes.leader()).endpoint;
}
