/** Parses peer URLs, without resolving host names. */
import type { MemberId } from '../../core/raft/entry.ts';

/** Another member of the cluster and its peer URL: `http://host:port`, `https://host:port` or `unix://path`. */
export interface PeerAddress {
  readonly member: MemberId;
  /** Undefined for a member that is dialed only at the URL that it advertises. */
  readonly url: string | undefined;
  /** Other URLs of the same member. */
  readonly otherUrls?: readonly string[];
  /** Only these URLs are dialed, and not the one that the member advertises in its handshake. */
  readonly fixed?: boolean;
}

export function listUrls({ url, otherUrls = [] }: PeerAddress): readonly string[] {
  return url === undefined ? [] : [url, ...otherUrls];
}

/** Arguments for connecting with `node:net`. */
export type DialTarget =
  { readonly host: string; readonly port: number; readonly secure: boolean } | { readonly path: string };

/** Throws an error for the operator if the URL cannot be dialed. */
export function parsePeerUrl(url: string): DialTarget {
  if (url.startsWith('unix://') && url.length > 7) return { path: url.slice(7) };
  if (!URL.canParse(url)) throw new Error(`peer URL "${url}" is not a URL: use http://host:port`);
  const parsed = new URL(url);
  const secure = parsed.protocol === 'https:';
  if (!secure && parsed.protocol !== 'http:') throw new Error(`peer URL "${url}": use http:// or https://`);
  // The URL parser drops the default ports.
  const port = parsed.port === '' ? (secure ? 443 : 80) : Number(parsed.port);
  if (parsed.pathname !== '/' && parsed.pathname !== '') throw new Error(`peer URL "${url}" must not have a path`);
  return { host: parsed.hostname.replace(/^\[|\]$/g, ''), port, secure };
}

/** Returns undefined for a Unix socket. */
export function peerUrlHost(url: string): string | undefined {
  const target = parsePeerUrl(url);
  return 'path' in target ? undefined : target.host;
}

/** Whether a URL that another member sent can be dialed. */
export function isPeerUrl(url: string): boolean {
  try {
    return parsePeerUrl(url) !== undefined;
  } catch {
    return false;
  }
}
