/** Finds the IP addresses on which an embedded member listens, because its options may give host names. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIP, isIPv6 } from 'node:net';
import { invalidArgument } from '../client/errors.ts';
import type { MemberOptions } from './options.ts';

const urlPattern = /^(.*?):\/\/\[?(.*?)\]?:(\d+)\/?$/;

/**
 * Returns the URL with its host resolved. Debian maps a machine's own name to a loopback address, which `peerUrls` on
 * other machines cannot reach. The result then also has the address from which this machine reaches those.
 */
export async function toListenUrls(url: string, peerUrls: readonly string[] = []): Promise<readonly string[]> {
  const [, scheme, host = '', port] = urlPattern.exec(url) ?? [];
  const { address } = await lookup(host).catch((error: Error) => {
    throw invalidArgument(`cannot listen at ${url} (${error.message}); use an IP address of this machine`);
  });
  const addresses = [address];
  if (isLoopback(address) && isIP(host) === 0 && host !== 'localhost') {
    const remote = await resolveRemote(peerUrls);
    for (const source of new Set(await Promise.all(remote.map(findSourceAddress)))) {
      if (source === undefined) continue;
      if (remote.includes(source)) {
        throw invalidArgument(
          `${host} is the loopback address ${address} here, which its peers cannot reach; give its IP address instead`,
        );
      }
      addresses.push(source);
    }
  }
  return addresses.map((each) => `${scheme}://${formatHost(each)}:${port}`);
}

/** Throws if other machines could connect without TLS, and the caller has not asked for that. */
export function checkPlainListener({ insecure }: MemberOptions, option: string, listenUrls: readonly string[]): void {
  const open = listenUrls.find((url) => !isLoopback(hostOf(url)));
  if (open === undefined || insecure === true) return;
  throw invalidArgument(
    `${option}: anyone who can reach ${open} would have full access; use clusterFile or TLS, or set insecure: true`,
  );
}

export function hostOf(url: string): string {
  return urlPattern.exec(url)?.[2] ?? '';
}

export function formatHost(host: string): string {
  return isIPv6(host) ? `[${host}]` : host;
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.[\d.]+$/.test(host);
}

/** Omits loopback addresses, and names that do not resolve yet. */
async function resolveRemote(urls: readonly string[]): Promise<readonly string[]> {
  const results = await Promise.all(urls.map((url) => lookup(hostOf(url)).catch(() => undefined)));
  return results.flatMap((result) => (result === undefined || isLoopback(result.address) ? [] : [result.address]));
}

/** Returns undefined if there is no route. Connecting a UDP socket selects the route, and sends nothing. */
async function findSourceAddress(destination: string): Promise<string | undefined> {
  const socket = createSocket(isIPv6(destination) ? 'udp6' : 'udp4');
  try {
    socket.connect(1, destination);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}
