/**
 * Binds listeners to configured URLs, and checks that ports are available. `localhost` means both 127.0.0.1 and, if the
 * host has it, ::1, because clients may try either. `0.0.0.0` includes IPv6, as in etcd.
 */
import { lstatSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, isIPv6, type ListenOptions, type Server } from 'node:net';
import { errorCode } from '../../platform/error-code.ts';
import type { Addresses } from '../config/addresses.ts';
import type { MemberConfig } from '../config/config.ts';
import { type ListenUrl, sameAddress } from '../config/urls.ts';
import { StartupError } from '../startup-error.ts';

/** Both methods reject with the system error. */
export interface Listener {
  /** Port 0 asks for a free one. Resolves with the port. */
  listen(host: string, port: number): Promise<number>;
  listenPath(path: string): Promise<void>;
}

/**
 * Listens on each address of `url` and returns them as `host:port`. `all` holds all of the member's URLs, so that
 * `0.0.0.0` does not collide with an IPv6 address among them. Throws `StartupError`.
 */
export async function listenAt(
  flag: string,
  url: ListenUrl,
  listener: Listener,
  all?: Addresses,
): Promise<readonly string[]> {
  try {
    if (url.path !== undefined) {
      await removeStaleSocket(url.path);
      await listener.listenPath(url.path);
      return [url.text];
    }
    if (url.host === '0.0.0.0' && !hasIpv6Url(url.port, all)) {
      const dualStackPort = await ignoreMissingAddress(listener.listen('::', url.port));
      if (dualStackPort !== undefined) return [formatAddress(url.host, dualStackPort)];
    }
    if (url.host !== 'localhost') return [formatAddress(url.host, await listener.listen(url.host, url.port))];
    const port = await listener.listen('127.0.0.1', url.port === 0 ? await freeLoopbackPort() : url.port);
    const ipv6Port = await ignoreMissingAddress(listener.listen('::1', port));
    return [formatAddress('127.0.0.1', port), ...(ipv6Port === undefined ? [] : [formatAddress('::1', port)])];
  } catch (error) {
    throw listenError(flag, url, error);
  }
}

/** Binds briefly to check that the port is available. */
export async function tryToListen(flag: string, url: ListenUrl, all?: Addresses): Promise<void> {
  await withTemporaryListener((listener) => listenAt(flag, url, listener, all));
}

/**
 * Throws `StartupError` for the first unavailable port. The real listeners open late, when a failure would leave a new
 * data directory behind, or a registration with a discovery service.
 */
export async function checkAllPorts(config: MemberConfig): Promise<void> {
  for (const url of config.listenPeerUrls) await tryToListen('listen-peer-urls', url, config);
  for (const url of config.listenClientUrls) await tryToListen('listen-client-urls', url, config);
  for (const url of config.listenClientHttpUrls) await tryToListen('listen-client-http-urls', url, config);
  for (const url of config.listenMetricsUrls) await tryToListen('listen-metrics-urls', url, config);
}

/** An address to listen on, and the first URL that names it. It may accept both schemes, for a migration to TLS. */
export interface ListenAddress {
  readonly url: ListenUrl;
  readonly schemes: { readonly plain: boolean; readonly secure: boolean };
}

export function groupByAddress(urls: readonly ListenUrl[]): readonly ListenAddress[] {
  return urls
    .filter((url, index) => urls.findIndex((other) => sameAddress(url, other)) === index)
    .map((url) => {
      const secure = urls.filter((other) => sameAddress(url, other)).map((other) => other.secure);
      return { url, schemes: { plain: secure.includes(false), secure: secure.includes(true) } };
    });
}

/** An IPv6 address with the same port would collide with a dual-stack listener, so it limits `0.0.0.0` to IPv4. */
function hasIpv6Url(port: number, all: Addresses | undefined): boolean {
  if (all === undefined || port === 0) return false;
  const urls = [...all.listenPeerUrls, ...all.listenClientUrls, ...all.listenClientHttpUrls, ...all.listenMetricsUrls];
  return urls.some((url) => url.port === port && isIPv6(url.host));
}

/** Removes a socket file that no process is listening on. */
async function removeStaleSocket(path: string): Promise<void> {
  if (!lstatSync(path, { throwIfNoEntry: false })?.isSocket()) return;
  const isDead = await new Promise<boolean>((resolve) => {
    const socket = connect({ path }, () => resolve(false));
    socket.once('error', (error) => resolve(errorCode(error) === 'ECONNREFUSED'));
    socket.once('connect', () => socket.destroy());
  });
  if (isDead) rmSync(path, { force: true });
}

/** A port that is free at both addresses of localhost. */
async function freeLoopbackPort(): Promise<number> {
  for (let tries = 0; ; tries++) {
    try {
      return await withTemporaryListener(async (listener) => {
        const port = await listener.listen('127.0.0.1', 0);
        await ignoreMissingAddress(listener.listen('::1', port));
        return port;
      });
    } catch (error) {
      // The port was in use at ::1, so try another.
      if (errorCode(error) !== 'EADDRINUSE' || tries === 100) throw error;
    }
  }
}

/** Runs `action` with a temporary listener, and then closes everything that it opened. */
async function withTemporaryListener<T>(action: (listener: Listener) => Promise<T>): Promise<T> {
  const servers: Server[] = [];
  const open = async (options: ListenOptions): Promise<Server> => {
    const server = createServer();
    await new Promise<void>((resolve, reject) => server.once('error', reject).listen(options, resolve));
    servers.push(server);
    return server;
  };
  try {
    return await action({
      listen: async (host, port) => ((await open({ host, port })).address() as AddressInfo).port,
      listenPath: async (path) => void (await open({ path })),
    });
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}

/** Undefined if this machine has no such address. */
async function ignoreMissingAddress(listening: Promise<number>): Promise<number | undefined> {
  try {
    return await listening;
  } catch (error) {
    if (['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'EPROTONOSUPPORT', 'ENOTSUP', 'EINVAL'].includes(errorCode(error))) {
      return undefined;
    }
    throw error;
  }
}

function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function listenError(flag: string, { text: url, path }: ListenUrl, error: unknown): StartupError {
  const code = errorCode(error);
  if (code === 'EADDRINUSE') {
    return new StartupError(`--${flag}: ${url} is in use by another process; stop it or choose another port`);
  }
  if (code === 'EACCES') {
    const choice = path === undefined ? 'a port above 1023' : 'a directory that this user can write to';
    return new StartupError(`--${flag}: no permission to listen on ${url}; choose ${choice}`);
  }
  if (code === 'EADDRNOTAVAIL') {
    return new StartupError(`--${flag}: ${url} is not an address of this machine; choose a local address`);
  }
  const reason = error instanceof Error ? error.message : String(error);
  return new StartupError(`--${flag}: cannot listen on ${url}: ${reason}`);
}
