/**
 * Discovers a new cluster's members from the SRV records of `_etcd-server._tcp.DOMAIN`, as etcd does. Until a member
 * publishes its name, it is named after its record, so that all members derive the same list.
 */
import type { SrvRecord } from 'node:dns';
import { errorCode } from '../../platform/error-code.ts';
import type { MemberConfig } from '../config/config.ts';
import type { DiscoveryDomain } from '../config/discovery.ts';
import { StartupError } from '../startup-error.ts';
import type { InitialCluster } from './membership.ts';
import { type HostResolver, resolveUrl, shareEndpoint } from './resolve-urls.ts';

/** DNS lookups. Both reject for an unknown name. */
export interface DnsResolver {
  readonly resolveHost: HostResolver;
  readonly resolveSrv: (name: string) => Promise<readonly SrvRecord[]>;
}

/** Throws a `StartupError` if there are no records, or none belongs to this member. */
export async function discoverFromSrv(
  { initialClusterToken, advertisePeerUrls }: MemberConfig,
  { domain, service, secureService }: DiscoveryDomain,
  { resolveHost, resolveSrv }: DnsResolver,
): Promise<InitialCluster> {
  const scheme = advertisePeerUrls.some((url) => url.startsWith('https:')) ? 'https' : 'http';
  const srvName = `_${scheme === 'https' ? secureService : service}._tcp.${domain}`;
  const records = await resolveSrv(srvName).catch((error: unknown) => {
    const reason = `no SRV records for ${srvName} (${errorCode(error)})`;
    throw new StartupError(
      `--discovery-srv: ${reason}; they are required for ${scheme}:// in --initial-advertise-peer-urls`,
    );
  });
  const targets = records.map(({ name: target, port }) => ({ host: target.toLowerCase().replace(/\.$/, ''), port }));
  const hostsAreUnique = new Set(targets.map(({ host }) => host)).size === targets.length;
  const members = targets
    .map(({ host, port }) => ({
      name: hostsAreUnique ? host : `${host}:${port}`,
      peerUrls: [`${scheme}://${host}:${port}`] as const,
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const ours = (await Promise.all(advertisePeerUrls.map((url) => resolveUrl(url, resolveHost)))).flat();
  for (const member of members) {
    // A member whose name does not resolve is not this one.
    const endpoints = await resolveUrl(member.peerUrls[0], resolveHost).catch(() => []);
    if (shareEndpoint(endpoints, ours)) return { token: initialClusterToken, members, self: member.name };
  }
  const listed = members.map(({ peerUrls }) => peerUrls.join()).join(', ');
  const message = `none of the SRV records for ${srvName} (${listed}) is for this member, which advertises ${advertisePeerUrls.join(', ')}`;
  throw new StartupError(`--discovery-srv: ${message}; correct them, or --initial-advertise-peer-urls`);
}
