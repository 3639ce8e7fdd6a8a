/**
 * Opens a listener for a URL from the flags. `localhost` means 127.0.0.1, and also ::1 on machines that have it, as clients try either.
 * `0.0.0.0` includes IPv6, as in etcd. Owns the addresses and the error for an unavailable port; the caller provides the listener.
 */
import { lstatSync, rmSync } from 'node:fs';
import { connect, createServer, isIPv6, type ListenOptions, type Server } from 'node:net';
import type { Addresses } from '../ops/config-addresses.ts';
import type { ListenUrl } from '../ops/config-urls.ts';
import { StartFailure } from './start-failure.ts';

/** A server to open. Both reject with the system's error. */
export interface Listener {
  /** Port 0 asks for a free one. Resolves with the port. */
  listen(host: string, port: number): Promise<number>;
  listenPath(path: string): Promise<void>;
}

/** Listens at each address of `url`, on the same port. Returns them as `host:port`. `all`: the member's URLs. Throws `StartFailure`. */
export async function listenAt(
  flag: string,
  url: ListenUrl,
  listener: Listener,
  all?: Addresses,
): Promise<readonly string[]> {
  try {
    if (url.path !== undefined) {
      await removeDeadSocket(url.path);
      await listener.listenPath(url.path);
      return [url.text];
    }
    if (url.host === '0.0.0.0' && !hasIpv6Url(url.port, all)) {
      const dualStackPort = await unlessMissing(listener.listen('::', url.port));
      if (dualStackPort !== undefined) return [shown(url.host, dualStackPort)];
    }
    if (url.host !== 'localhost') return [shown(url.host, await listener.listen(url.host, url.port))];
    const port = await listener.listen('127.0.0.1', url.port === 0 ? await freeLoopbackPort() : url.port);
    const six = await unlessMissing(listener.listen('::1', port));
    return [shown('127.0.0.1', port), ...(six === undefined ? [] : [shown('::1', port)])];
  } catch (error) {
    throw listenFailure(flag, url.text, error);
  }
}

/** Listens for a moment, to check that the port is available. */
export async function tryToListen(flag: string, url: ListenUrl, all?: Addresses): Promise<void> {
  await withServers((listener) => listenAt(flag, url, listener, all));
}

/** An IPv6 address that is listed with the same port would collide with a dual-stack listener, so it limits `0.0.0.0` to IPv4. */
function hasIpv6Url(port: number, all: Addresses | undefined): boolean {
  if (all === undefined || port === 0) return false;
  const urls = [...all.listenPeerUrls, ...all.listenClientUrls, ...all.listenClientHttpUrls, ...all.listenMetricsUrls];
  return urls.some((url) => url.port === port && isIPv6(url.host));
}

/** Removes the socket file of a killed process, if no process answers there. */
async function removeDeadSocket(path: string): Promise<void> {
  if (!lstatSync(path, { throwIfNoEntry: false })?.isSocket()) return;
  const isDead = await new Promise<boolean>((resolve) => {
    const socket = connect({ path }, () => resolve(false));
    socket.once('error', (error) => resolve(codeOf(error) === 'ECONNREFUSED'));
    socket.once('connect', () => socket.destroy());
  });
  if (isDead) rmSync(path, { force: true });
}

/** A port that is free at both addresses of localhost. */
async function freeLoopbackPort(): Promise<number> {
  for (let tries = 0; ; tries++) {
    try {
      return await withServers(async (listener) => {
        const port = await listener.listen('127.0.0.1', 0);
        await unlessMissing(listener.listen('::1', port));
        return port;
      });
    } catch (error) {
      // Taken at ::1 only: another port may be free at both.
      if (codeOf(error) !== 'EADDRINUSE' || tries === 100) throw error;
    }
  }
}

async function withServers<T>(step: (listener: Listener) => Promise<T>): Promise<T> {
  const closes: (() => Promise<unknown>)[] = [];
  const open = async (place: ListenOptions): Promise<Server> => {
    const server = createServer();
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(place, resolve);
    });
    closes.push(() => new Promise((resolve) => server.close(resolve)));
    return server;
  };
  try {
    return await step({
      listen: async (host, port) => {
        const address = (await open({ host, port })).address();
        return typeof address === 'object' && address !== null ? address.port : port;
      },
      listenPath: async (path) => void (await open({ path })),
    });
  } finally {
    await Promise.all(closes.map((close) => close()));
  }
}

/** Undefined if this machine has no such address. */
async function unlessMissing(listening: Promise<number>): Promise<number | undefined> {
  try {
    return await listening;
  } catch (error) {
    if (['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'EPROTONOSUPPORT', 'ENOTSUP', 'EINVAL'].includes(codeOf(error)))
      return undefined;
    throw error;
  }
}

function shown(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** One line about an unavailable port. */
function listenFailure(flag: string, url: string, error: unknown): StartFailure {
  const code = codeOf(error);
  if (code === 'EADDRINUSE')
    return new StartFailure(`--${flag}: ${url} is in use by another process; stop it or choose another port`);
  if (code === 'EACCES')
    return new StartFailure(`--${flag}: no permission to listen on ${url}; choose a port above 1023`);
  if (code === 'EADDRNOTAVAIL')
    return new StartFailure(`--${flag}: ${url} is no address of this machine; choose one of its own`);
  const why = error instanceof Error ? error.message : String(error);
  return new StartFailure(`--${flag}: cannot listen on ${url}: ${why}`);
}
