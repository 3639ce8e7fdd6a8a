/** Resolves URLs through DNS, so that different names for one address compare equal. */
import { lookup } from 'node:dns/promises';

/** Addresses of a host. Rejects if there are none. */
export type HostResolver = (host: string) => Promise<readonly string[]>;

export const systemResolver: HostResolver = async (host) =>
  (await lookup(host, { all: true })).map(({ address }) => address);

/** The address and port pairs that a URL resolves to. */
export interface ResolvedUrl {
  readonly endpoints: readonly string[];
  readonly overlaps: (other: ResolvedUrl) => boolean;
}

export function resolveUrls(urls: readonly string[], resolveHost: HostResolver): Promise<readonly ResolvedUrl[]> {
  return Promise.all(urls.map((url) => resolveUrl(url, resolveHost)));
}

async function resolveUrl(url: string, resolveHost: HostResolver): Promise<ResolvedUrl> {
  const { protocol, hostname, port } = new URL(url);
  const isNetwork = /^https?:$/.test(protocol);
  const addresses = isNetwork ? await resolveHost(hostname.replace(/^\[|\]$/g, '')) : [];
  // The URL parser drops the default ports.
  const defaultPort = protocol === 'https:' ? 443 : 80;
  const endpoints = isNetwork ? addresses.map((address) => `${address} ${port === '' ? defaultPort : port}`) : [url];
  return { endpoints, overlaps: (other) => endpoints.some((endpoint) => other.endpoints.includes(endpoint)) };
}
