/**
 * URLs of a configuration, in the forms that etcd's parser takes: `http://host:port`, `https://host:port` and `unix://path`. Every mistake
 * names the flag and the fix.
 */
import { isIP } from 'node:net';
import { hasUnixSockets } from '../platform/files.ts';
import { ConfigMistake, shownUrl } from './config-mistake.ts';

/** An address to listen on, or to reach a member at. */
export interface ListenUrl {
  /** An IP address or a name, without brackets; '' for a socket. */
  readonly host: string;
  /** Port 0 asks the system for one. */
  readonly port: number;
  /** The file of a Unix socket. */
  readonly path?: string;
  /** Whether it is for TLS. */
  readonly secure: boolean;
  /** As it was written, without a trailing slash. */
  readonly text: string;
}

/** Linux's limit. */
const socketPathBytesMax = 107;

/** A comma-separated list of URLs to listen on, without duplicates. Empty only if `text` is. */
export function listenUrls(flag: string, text: string): readonly ListenUrl[] {
  const urls = readUrls(flag, text).map((url) => {
    const host = url.host.toLowerCase();
    if (url.path === undefined && isIP(host) === 0 && host !== 'localhost')
      throw new ConfigMistake(flag, `${url.text} names a host; to listen, give an IP address or localhost`);
    return { ...url, host };
  });
  return urls.filter((url, at) => url.port === 0 || urls.findIndex((other) => sameUrl(other.text, url.text)) === at);
}

/** A comma-separated list of URLs that others will use. */
export function readUrls(flag: string, text: string): readonly ListenUrl[] {
  return text === '' ? [] : text.split(',').map((one) => parseUrl(flag, one.trim()));
}

/** The reason why other machines cannot use this URL, or undefined. */
export function unreachable({ host, port, path, text }: ListenUrl): string | undefined {
  if (path !== undefined) return undefined;
  if (port === 0) return `${text} has port 0, which nobody can reach; name the port`;
  return isWildcard(host) ? `${text} is no address others can reach; name a host` : undefined;
}

/** Whether only this machine can reach a listener there. */
export function isLocal({ host, path }: Pick<ListenUrl, 'host' | 'path'>): boolean {
  return path !== undefined || host === 'localhost' || host === '::1' || /^127\./.test(host);
}

/** 0.0.0.0 and ::. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Ignores case, a trailing slash, and the difference between localhost and 127.0.0.1. */
export function sameUrl(a: string, b: string): boolean {
  return normal(a) === normal(b);
}

/** Whether they listen at the same address, perhaps with another scheme. */
export function samePlace(one: ListenUrl, other: ListenUrl): boolean {
  if (one === other) return true;
  return one.path === undefined && one.port !== 0 && one.host === other.host && one.port === other.port;
}

/** Compares as sets: order does not matter. */
export function sameUrls(a: readonly string[], b: readonly string[]): boolean {
  const within = (some: readonly string[], all: readonly string[]): boolean =>
    some.every((url) => all.some((other) => sameUrl(url, other)));
  return within(a, b) && within(b, a);
}

function normal(url: string): string {
  // File names are case-sensitive.
  if (/^unix:/i.test(url)) return url;
  return url.toLowerCase().replace(/\/$/, '').replace('://localhost:', '://127.0.0.1:');
}

function parseUrl(flag: string, text: string): ListenUrl {
  const wrong = (why: string): ConfigMistake => new ConfigMistake(flag, `${shownUrl(text)} ${why}`);
  const [, scheme = '', rest = ''] = /^([a-z]+):(.*)$/is.exec(text) ?? [];
  const secure = scheme.toLowerCase() === 'https';
  if (scheme.toLowerCase() === 'unixs') throw wrong('asks for TLS on a socket of this machine; use unix://');
  if (scheme.toLowerCase() === 'unix') {
    const path = rest.replace(/^\/\//, '');
    if (path === '') throw wrong('names no file; write it as unix:///path/to/socket');
    if (Buffer.byteLength(path) > socketPathBytesMax)
      throw wrong(`has a path of more than ${socketPathBytesMax} bytes, which no socket can have; name a shorter one`);
    if (!hasUnixSockets)
      throw wrong('is a Unix socket, which Node does not support on Windows; use http://127.0.0.1:PORT');
    return { host: '', port: 0, path, secure, text: `unix://${path}` };
  }
  const match = /^\/\/(\[[^\]]+\]|[^:/]*)(?::(\d*))?(\/.*)?$/.exec(rest);
  if (match === null) throw wrong('is no URL; write it as http://host:port');
  const [, bracketed = '', port, path = ''] = match;
  if (!secure && scheme.toLowerCase() !== 'http') throw wrong(`has scheme ${scheme}; use http:// or https://`);
  if (path !== '' && path !== '/') throw wrong('has a path; end it after the port');
  if (bracketed === '') throw wrong('names no host; write it as http://host:port');
  if (port === undefined || port === '') throw wrong('names no port; write it as http://host:port');
  if (Number(port) > 65535) throw wrong('has a port above 65535');
  return {
    host: hostOf(bracketed),
    port: Number(port),
    secure,
    text: `${secure ? 'https' : 'http'}://${bracketed}:${Number(port)}`,
  };
}

/** Shortens IPv6, so that `::0` is recognized as all addresses. An address with a zone stays as it is. */
function hostOf(bracketed: string): string {
  const host = bracketed.replace(/^\[|\]$/g, '').replace('%25', '%');
  if (isIP(host) !== 6 || host.includes('%')) return host;
  return new URL(`http://[${host}]`).hostname.slice(1, -1);
}
