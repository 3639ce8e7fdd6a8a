/** Parses and compares URLs in etcd's forms: `http://host:port`, `https://host:port` and `unix://path`. */
import { isIP } from 'node:net';
import { hasUnixSockets } from '../../platform/files.ts';
import { ConfigError } from './error.ts';

/** An address to listen on, or to reach a member at. */
export interface ListenUrl {
  /** An IP address or a name, without brackets; '' for a socket. */
  readonly host: string;
  /** Port 0 asks the system for one. */
  readonly port: number;
  /** The file of a Unix socket. */
  readonly path?: string;
  /** True for https. */
  readonly secure: boolean;
  /** As it was written, without a trailing slash. */
  readonly text: string;
}

/** Linux's limit. */
const socketPathBytesMax = 107;

/** Parses a comma-separated list of listen URLs and removes duplicates. The result is empty only if `text` is. */
export function parseListenUrls(flag: string, text: string): readonly ListenUrl[] {
  const urls = parseUrls(flag, text).map((url) => {
    const host = url.host.toLowerCase();
    if (url.path === undefined && isIP(host) === 0 && host !== 'localhost') {
      throw new ConfigError(flag, `${url.text} has a host name; a listen URL needs an IP address or localhost`);
    }
    return { ...url, host };
  });
  return urls.filter(
    (url, index) => url.port === 0 || urls.findIndex((other) => sameUrl(other.text, url.text)) === index,
  );
}

/** Parses a comma-separated list of URLs, which may contain host names. */
export function parseUrls(flag: string, text: string): readonly ListenUrl[] {
  return text === '' ? [] : text.split(',').map((one) => parseUrl(flag, one.trim()));
}

/** The reason why other machines cannot use this URL, or undefined. */
export function unreachableReason({ host, port, path, text }: ListenUrl): string | undefined {
  if (path !== undefined) return undefined;
  if (port === 0) return `${text} has port 0, which cannot be dialed; specify a port`;
  return isWildcard(host) ? `${text} is not reachable from other hosts; specify a host` : undefined;
}

/** Whether the address is reachable only from this host. */
export function isLocal({ host, path }: Pick<ListenUrl, 'host' | 'path'>): boolean {
  return path !== undefined || host === 'localhost' || host === '::1' || /^127\./.test(host);
}

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Ignores case, a trailing slash, and the difference between localhost and 127.0.0.1. */
export function sameUrl(a: string, b: string): boolean {
  return normalizeUrl(a) === normalizeUrl(b);
}

/** Whether two URLs have the same host and port, regardless of the scheme. */
export function sameAddress(one: ListenUrl, other: ListenUrl): boolean {
  if (one === other) return true;
  return one.path === undefined && one.port !== 0 && one.host === other.host && one.port === other.port;
}

/** Compares as sets: order does not matter. */
export function sameUrls(a: readonly string[], b: readonly string[]): boolean {
  const isSubset = (some: readonly string[], all: readonly string[]): boolean =>
    some.every((url) => all.some((other) => sameUrl(url, other)));
  return isSubset(a, b) && isSubset(b, a);
}

/** Quotes a URL for an error message, and masks any credentials in it. */
export function redactUrl(url: string): string {
  return JSON.stringify(url.replace(/[^/]*@/, '***@'));
}

function normalizeUrl(url: string): string {
  // File names are case-sensitive.
  if (/^unix:/i.test(url)) return url;
  return url.toLowerCase().replace(/\/$/, '').replace('://localhost:', '://127.0.0.1:');
}

function parseUrl(flag: string, text: string): ListenUrl {
  const invalid = (reason: string): ConfigError => new ConfigError(flag, `${redactUrl(text)} ${reason}`);
  const [, scheme = '', rest = ''] = /^([a-z]+):(.*)$/is.exec(text) ?? [];
  const secure = scheme.toLowerCase() === 'https';
  if (scheme.toLowerCase() === 'unixs') throw invalid('uses TLS on a Unix socket, which is not supported; use unix://');
  if (scheme.toLowerCase() === 'unix') {
    const path = rest.replace(/^\/\//, '');
    if (path === '') throw invalid('has no path; write it as unix:///path/to/socket');
    if (Buffer.byteLength(path) > socketPathBytesMax) {
      throw invalid(`has a path of more than ${socketPathBytesMax} bytes, the limit for a Unix socket`);
    }
    if (!hasUnixSockets) {
      throw invalid('is a Unix socket, which Node does not support on Windows; use http://127.0.0.1:PORT');
    }
    return { host: '', port: 0, path, secure, text: `unix://${path}` };
  }
  const match = /^\/\/(\[[^\]]+\]|[^:/]*)(?::(\d*))?(\/.*)?$/.exec(rest);
  if (match === null) throw invalid('is not a URL; write it as http://host:port');
  const [, bracketed = '', port, path = ''] = match;
  if (!secure && scheme.toLowerCase() !== 'http') throw invalid(`has scheme ${scheme}; use http:// or https://`);
  if (path !== '' && path !== '/') throw invalid('must not have a path');
  if (bracketed === '') throw invalid('has no host; write it as http://host:port');
  if (port === undefined || port === '') throw invalid('has no port; write it as http://host:port');
  if (Number(port) > 65535) throw invalid('has a port above 65535');
  return {
    host: normalizeHost(bracketed),
    port: Number(port),
    secure,
    text: `${secure ? 'https' : 'http'}://${bracketed}:${Number(port)}`,
  };
}

/** Shortens IPv6, so that `::0` is recognized as all addresses. An address with a zone stays as it is. */
function normalizeHost(bracketed: string): string {
  const host = bracketed.replace(/^\[|\]$/g, '').replace('%25', '%');
  if (isIP(host) !== 6 || host.includes('%')) return host;
  return new URL(`http://[${host}]`).hostname.slice(1, -1);
}
