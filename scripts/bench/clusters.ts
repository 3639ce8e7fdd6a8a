/** Starts leasehold and etcd with identical flags: three members on free loopback ports, with their data in a temporary folder. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ClientCertificate, certificateFlags, ensureCertificates } from '../../cluster/launcher/certificates.ts';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { buildMemberFlags, clientTarget, freeLayout, type MemberSpec } from '../../cluster/launcher/layout.ts';
import { defaultProgram, fetchPage, metric } from '../../cluster/launcher/member-process.ts';
import { until } from '../../cluster/launcher/poll.ts';
import { TcpProxy } from '../../cluster/launcher/tcp-proxy.ts';
import type { Target } from './options.ts';
import { withClusters } from './with-clusters.ts';

export interface Cluster {
  readonly target: Target;
  /** `host:port` of each member. */
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
  /** The client certificate, if TLS is enabled. */
  readonly certificate: ClientCertificate | undefined;
  stop(): Promise<void>;
}

interface Network {
  /** Enables mutual TLS for clients and peers. */
  readonly tls?: boolean;
  /** The one-way delay between members. */
  readonly delayMs?: number;
}

/** The default quota of 2 GiB soon fills with history, and the default bcrypt cost makes thousands of logins take minutes. */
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
  const members = specs.map((spec) => {
    const memberFlags = [...buildMemberFlags(spec, specs, { token: folder, dialPorts }), ...flags];
    return spawnMember(target, tls ? addTls(memberFlags, folder) : memberFlags);
  });
  const stop = async (): Promise<void> => {
    await Promise.all(members.map((member) => member.kill()));
    await Promise.all(proxies.map((proxy) => proxy.close()));
    rmSync(folder, { recursive: true, force: true });
  };
  const endpoints = specs.map(clientTarget);
  try {
    for (const endpoint of endpoints) {
      const member = { endpoint, tls: certificate?.pem };
      await until(async () => (await fetchPage(member, 'health'))?.ok, `${target} at ${endpoint} is healthy`);
    }
  } catch (error) {
    await stop();
    throw error;
  }
  return { target, endpoints, pids: members.map(({ pid }) => pid), certificate, stop };
}

function spawnMember(target: Target, args: readonly string[]): { readonly pid: number; kill(): Promise<unknown> } {
  const [command = '', ...prefix] = target === 'etcd' ? ['etcd'] : [process.execPath, defaultProgram];
  const child = spawn(command, [...prefix, ...args, '--log-level=error'], { stdio: 'ignore' });
  const exited = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
  const kill = (): Promise<unknown> => {
    child.kill('SIGKILL');
    return exited;
  };
  return { pid: child.pid ?? 0, kill };
}

async function startDelayProxy({ peerPort }: MemberSpec, delayMs: number): Promise<TcpProxy> {
  const proxy = new TcpProxy({ host: '127.0.0.1', port: peerPort });
  proxy.delay('up', delayMs);
  proxy.delay('down', delayMs);
  await proxy.listen();
  return proxy;
}

function addTls(memberFlags: readonly string[], folder: string): readonly string[] {
  const file = (name: string): string => join(folder, certificateName, name);
  return [
    ...memberFlags.map((flag) => flag.replaceAll('http://', 'https://')),
    ...certificateFlags(folder, certificateName),
    `--peer-cert-file=${file('peer.crt')}`,
    `--peer-key-file=${file('peer.key')}`,
    `--peer-trusted-ca-file=${file('members-ca.crt')}`,
    '--peer-client-cert-auth',
  ];
}

/** Starts a cluster for each target, and stops them after the work, also on Ctrl-C. */
export function withFreshClusters<T>(
  targets: readonly Target[],
  network: Network,
  work: (clusters: readonly Cluster[]) => Promise<T>,
): Promise<T> {
  const starts = targets.map((target) => () => start(target, network));
  return withClusters(starts, (...clusters) => work(clusters));
}

/** Runs `work` on a new leasehold cluster whose members can be stopped and restarted. */
export function withLeasehold<T>(members: number, work: (cluster: ProcessCluster) => Promise<T>): Promise<T> {
  return withClusters([() => ProcessCluster.start({ members, proxied: false, flags })], async (cluster) => {
    await cluster.ready();
    return work(cluster);
  });
}

/** The endpoint of the member that reports itself as leader. */
export function findLeader({ target, endpoints, certificate }: Cluster): Promise<string> {
  return until(async () => {
    for (const endpoint of endpoints)
      if ((await metric({ endpoint, tls: certificate?.pem }, 'etcd_server_is_leader')) === 1) return endpoint;
    return undefined;
  }, `${target} has a leader`);
}
