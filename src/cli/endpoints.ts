/** The endpoints of a command, and the options of its client. */
import type { ClientOptions } from '../client/options.ts';
import { parseEndpoint } from '../client/transport/endpoint.ts';
import type { TlsOptions } from '../client/transport/grpc-channel.ts';
import type { Credentials } from '../client/transport/tokens.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import type { Values } from './global-flags.ts';

/** etcd closes connections that ping more often than every 5 s. Go's clients do not ping more often either, whatever their options say. */
const pingMsMin = 6_000;

/** A server from a DNS SRV record. */
interface Server {
  readonly name: string;
  readonly port: number;
}

export type ResolveServers = (name: string) => Promise<readonly Server[]>;

/** Who connects, and how. */
export interface Caller {
  readonly auth: Credentials | undefined;
  /** Undefined: only endpoints with `https://` use TLS. */
  readonly tls: TlsOptions | undefined;
}

/** The endpoints as given. Throws an `Exit` for an invalid one. */
export function givenEndpoints(values: Values): readonly string[] {
  const list = values
    .text('endpoints')
    .split(',')
    .map((one) => one.trim().replace(/^"(.*)"$/, '$1'))
    .filter((one) => one !== '');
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

/** Endpoints from the SRV records `_etcd-client-ssl._tcp.DOMAIN` and `_etcd-client._tcp.DOMAIN` of `--discovery-srv`, as in etcdctl. */
export async function discoveredEndpoints(values: Values, resolve: ResolveServers): Promise<readonly string[]> {
  const suffix = values.text('discovery-srv-name') === '' ? '' : `-${values.text('discovery-srv-name')}`;
  const schemes = values.isOn('insecure-discovery') ? ['https', 'http'] : ['https'];
  const found = await Promise.allSettled(
    schemes.map(async (scheme) => {
      const service = `_etcd-client${scheme === 'https' ? '-ssl' : ''}${suffix}`;
      const servers = await resolve(`${service}._tcp.${values.text('discovery-srv')}`);
      return servers.map(({ name, port }) => `${scheme}://${name.replace(/\.$/, '')}:${port}`);
    }),
  );
  const lists = found.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
  if (lists.length > 0) return lists.flat();
  const why = found.flatMap((each) => (each.status === 'rejected' ? [(each.reason as Error).message] : [])).at(-1);
  throw new Exit(exitCodes.error, `no endpoints in DNS: ${why}; name them with --endpoints`);
}

/** Options for the client library. */
export function clientOptions(values: Values, endpoints: readonly string[], { auth, tls }: Caller): ClientOptions {
  return {
    endpoints,
    timeout: values.ms('command-timeout'),
    connectTimeout: Math.max(1, values.ms('dial-timeout')),
    ping: Math.max(pingMsMin, values.ms('keepalive-time')),
    pingTimeout: Math.max(1, values.ms('keepalive-timeout')),
    ...(auth === undefined ? {} : { auth }),
    ...(tls === undefined ? {} : { tls }),
  };
}

/** User and password, or token. `secret` asks for a missing password. */
export async function credentials(
  { user, password, token }: { readonly user: string; readonly password: string; readonly token: string },
  secret: (prompt: string) => Promise<string>,
): Promise<Credentials | undefined> {
  if (token !== '') return { token };
  if (user === '') return undefined;
  if (password !== '') return { user, password };
  const colon = user.indexOf(':');
  if (colon < 0) return { user, password: await secret('Password: ') };
  return { user: user.slice(0, colon), password: user.slice(colon + 1) };
}
