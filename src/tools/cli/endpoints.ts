/** Derives a command's endpoints, credentials and client options from its flags. */

import type { SrvRecord } from 'node:dns';
import type { ClientOptions } from '../../client/options.ts';
import { parseEndpoint } from '../../client/transport/endpoint.ts';
import { grpcConnect, type TlsOptions } from '../../client/transport/grpc-channel.ts';
import type { Credentials } from '../../client/transport/tokens.ts';
import { badArgs, Exit, exitCodes, generalError } from './exit.ts';
import type { FlagValues } from './global-flags.ts';
import type { Sink } from './output/output.ts';
import { loadClusterFile, printReason } from './tls.ts';

/** etcd closes connections that ping more often than every 5 s. Go clients enforce a minimum interval too. */
const pingMsMin = 6_000;

/** Looks up DNS SRV records. */
export type ResolveServers = (name: string) => Promise<readonly Pick<SrvRecord, 'name' | 'port'>[]>;

export interface SecurityOptions {
  readonly auth: Credentials | undefined;
  /** If undefined, only `https://` endpoints use TLS. */
  readonly tls: TlsOptions | undefined;
  /** See `GrpcChannelOptions`. */
  readonly currentTls?: (() => TlsOptions) | undefined;
}

/** Parses `--endpoints`, whose default is the list in `--cluster-file`. Throws an `Exit` if an endpoint is invalid. */
export function parseEndpoints(values: FlagValues): readonly string[] {
  const file = values.isGiven('endpoints') ? undefined : loadClusterFile(values);
  if (file !== undefined) return file.members.map(({ clientUrl }) => clientUrl);
  const list = values
    .text('endpoints')
    .split(',')
    .map((endpoint) => endpoint.trim().replace(/^"(.*)"$/, '$1'))
    .filter((endpoint) => endpoint !== '');
  if (list.length === 0) throw new Exit(exitCodes.badConnection, 'etcdclient: no available endpoints');
  for (const endpoint of list) checkEndpoint(endpoint);
  return list;
}

/** Throws an `Exit` for an unusable endpoint. */
export function checkEndpoint(endpoint: string): void {
  try {
    parseEndpoint(endpoint, false);
  } catch (error) {
    throw badArgs((error as Error).message);
  }
}

/**
 * Endpoints from the SRV records `_etcd-client-ssl._tcp.DOMAIN` and `_etcd-client._tcp.DOMAIN` of `--discovery-srv`, as
 * in etcdctl.
 */
export async function discoverEndpoints(values: FlagValues, resolve: ResolveServers): Promise<readonly string[]> {
  const suffix = values.text('discovery-srv-name') === '' ? '' : `-${values.text('discovery-srv-name')}`;
  const schemes = values.isOn('insecure-discovery') ? ['https', 'http'] : ['https'];
  const lookups = await Promise.allSettled(
    schemes.map(async (scheme) => {
      const service = `_etcd-client${scheme === 'https' ? '-ssl' : ''}${suffix}`;
      const servers = await resolve(`${service}._tcp.${values.text('discovery-srv')}`);
      return servers.map(({ name, port }) => `${scheme}://${name.replace(/\.$/, '')}:${port}`);
    }),
  );
  const lists = lookups.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
  if (lists.length > 0) return lists.flat();
  const reason = lookups.flatMap((each) => (each.status === 'rejected' ? [(each.reason as Error).message] : [])).at(-1);
  throw generalError(`no endpoints in DNS: ${reason}; name them with --endpoints`);
}

export function clientOptions(
  values: FlagValues,
  endpoints: readonly string[],
  { auth, tls, currentTls }: SecurityOptions,
  sink: Sink,
): ClientOptions {
  const pingMs = Math.max(pingMsMin, values.ms('keepalive-time'));
  const pingTimeoutMs = Math.max(1, values.ms('keepalive-timeout'));
  return {
    endpoints,
    timeout: values.ms('command-timeout'),
    connectTimeout: Math.max(1, values.ms('dial-timeout')),
    ping: pingMs,
    pingTimeout: pingTimeoutMs,
    // Print certificate errors as they occur: some commands retry forever, and others report only etcdctl's text for a
    // timeout.
    connect: grpcConnect({
      tls,
      currentTls,
      pingMs,
      pingTimeoutMs,
      onCertificateError: (message) => printReason(sink, message),
    }),
    ...(auth === undefined ? {} : { auth }),
    ...(tls === undefined ? {} : { tls }),
  };
}

/** Returns the auth token (a JWT) if one is given, or else the user and password. Prompts for a missing password. */
export async function resolveCredentials(
  { user, password, token }: { readonly user: string; readonly password: string; readonly token: string },
  promptSecret: (prompt: string) => Promise<string>,
): Promise<Credentials | undefined> {
  if (token !== '') return { token };
  if (user === '') return undefined;
  if (password !== '') return { user, password };
  const colon = user.indexOf(':');
  if (colon < 0) return { user, password: await promptSecret('Password: ') };
  return { user: user.slice(0, colon), password: user.slice(colon + 1) };
}
