/** Assigns names, ports, data directories and flags to the members of a local cluster, and finds free ports. */

import { join } from 'node:path';
import { freePorts, listenError } from '../../src/platform/free-ports.ts';
import type { ExistingCluster } from './existing-cluster.ts';
import { memberAddress, ownAddress } from './namespaces.ts';

/** One member to run. */
export interface MemberSpec {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  readonly logFile: string;
  /** The peer port in the stored member list, or undefined if the launcher cannot read it. */
  readonly knownPeerPort: number | undefined;
}

/** The user's choices, and the state of the data directory. */
export interface LayoutOptions {
  readonly members: number;
  /** By default the ports of earlier data, else 2379, 22379, 32379 … */
  readonly basePort: number | undefined;
  readonly dataDir: string;
  readonly existing?: Pick<ExistingCluster, 'peerPorts'> | undefined;
}

/** Client ports 2379, 22379, 32379 … with peers one above; with a base port B: B, B+10, B+20 … */
export function layout({ members, basePort, dataDir, existing }: LayoutOptions): readonly MemberSpec[] {
  return memberNames(members).map((name, i) => {
    const known = existing?.peerPorts?.[i];
    const defaultPort = known === undefined ? 2379 + (i === 0 ? 0 : (i + 1) * 10_000) : known - 1;
    const clientPort = basePort === undefined ? defaultPort : basePort + i * 10;
    const spec = createMemberSpec(name, clientPort, clientPort + 1, join(dataDir, name));
    return existing === undefined ? spec : { ...spec, knownPeerPort: known };
  });
}

/** A cluster on free ports; several may run at once. */
export async function freeLayout(members: number, dataDir: string): Promise<readonly MemberSpec[]> {
  const ports = await freePorts(2 * members);
  return memberNames(members).map((name, i) =>
    createMemberSpec(name, ports[i] as number, ports[members + i] as number, join(dataDir, name)),
  );
}

/** Describes a member whose peer port has not changed. Its log file is next to its data directory. */
export function createMemberSpec(name: string, clientPort: number, peerPort: number, dataDir: string): MemberSpec {
  return { name, clientPort, peerPort, dataDir, logFile: `${dataDir}.log`, knownPeerPort: peerPort };
}

function memberNames(members: number): readonly string[] {
  return Array.from({ length: members }, (_, i) => `n${i + 1}`);
}

/** The flag with which a new cluster counts its revisions from 1, for comparisons with etcd. */
export const etcdRevisions = '--bump-revision-if-new=false';

export type Scheme = 'http' | 'https';

export interface MemberFlagOptions {
  readonly token?: string;
  /** The port of the proxy through which to reach each other member, by name. */
  readonly dialPorts?: ReadonlyMap<string, number> | undefined;
  /** The scheme of the client URLs. The default is `http`. */
  readonly scheme?: Scheme | 'both';
  /** The scheme of the peer URLs. The default is `http`. */
  readonly peerScheme?: Scheme;
}

/**
 * Returns the flags for the member `spec` in the cluster `all`. They override the address of any peer whose port has
 * changed or that is behind a proxy.
 */
export function buildMemberFlags(
  spec: MemberSpec,
  all: readonly MemberSpec[],
  { token = 'leasehold-local', dialPorts, scheme = 'http', peerScheme = 'http' }: MemberFlagOptions = {},
): readonly string[] {
  const schemes = scheme === 'both' ? ['http', 'https'] : [scheme];
  const client = schemes.map((each) => `${each}://${clientTarget(spec)}`).join(',');
  const listedUrl = (peer: MemberSpec): string =>
    peerUrl({ ...peer, peerPort: peer.knownPeerPort ?? peer.peerPort }, peerScheme);
  const overrides = all
    .filter((peer) => peer !== spec)
    .map((peer) => {
      const proxyPort = dialPorts?.get(peer.name);
      return {
        peer,
        url: proxyPort === undefined ? peerUrl(peer, peerScheme) : `${peerScheme}://${ownAddress}:${proxyPort}`,
      };
    })
    .filter(({ peer, url }) => peer.knownPeerPort === undefined || url !== listedUrl(peer));
  return [
    `--name=${spec.name}`,
    `--data-dir=${spec.dataDir}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peerUrl(spec, peerScheme)}`,
    `--initial-advertise-peer-urls=${listedUrl(spec)}`,
    `--initial-cluster=${all.map((peer) => `${peer.name}=${listedUrl(peer)}`).join(',')}`,
    `--initial-cluster-token=${token}`,
    ...(overrides.length === 0
      ? []
      : [`--peer-dial=${overrides.map(({ peer, url }) => `${peer.name}=${url}`).join(',')}`]),
  ];
}

/** `host:port` of a member for clients. */
export function clientTarget({ name, clientPort }: Pick<MemberSpec, 'clientPort'> & Partial<MemberSpec>): string {
  return `${memberAddress(name)}:${clientPort}`;
}

export function peerUrl(
  { name, peerPort }: Pick<MemberSpec, 'peerPort'> & Partial<MemberSpec>,
  scheme: Scheme = 'http',
): string {
  return `${scheme}://${memberAddress(name)}:${peerPort}`;
}

/** An error text for the first port in use; undefined if all are free. */
export async function checkPortsFree(specs: readonly MemberSpec[]): Promise<string | undefined> {
  for (const spec of specs) {
    const ports: readonly (readonly [number, string])[] = [
      [spec.clientPort, 'client'],
      [spec.peerPort, 'peer'],
    ];
    for (const [port, kind] of ports) {
      const code = await listenError(port);
      if (code === 'EADDRINUSE') {
        return `port ${port} (${kind} port of ${spec.name}) is in use; stop what listens there, or choose others with --base-port`;
      }
      if (code !== undefined) {
        return `cannot listen on port ${port} (${kind} port of ${spec.name}): ${code}; choose others with --base-port`;
      }
    }
  }
  return undefined;
}
