/** Resolves URLs through DNS, so that different names for one address compare equal. */
import { lookup } from 'node:dns/promises';

/** Addresses of a host. Rejects if there are none. */
export type HostResolver = (host: string) => Promise<readonly string[]>;

export const systemResolver: HostResolver = async (host) =>
  (await lookup(host, { all: true })).map(({ address }) => address);

/** Returns the endpoints of a URL: each of its addresses with its port, or the URL itself for a Unix socket. */
export async function resolveUrl(url: string, resolveHost: HostResolver): Promise<readonly string[]> {
  const { protocol, hostname, port } = new URL(url);
  if (!/^https?:$/.test(protocol)) return [url];
  const addresses = await resolveHost(hostname.replace(/^\[|\]$/g, ''));
  // The URL parser drops the default ports.
  const defaultPort = protocol === 'https:' ? 443 : 80;
  return addresses.map((address) => `${address} ${port === '' ? defaultPort : port}`);
}

export function shareEndpoint(some: readonly string[], others: readonly string[]): boolean {
  return some.some((endpoint) => others.includes(endpoint));
}
