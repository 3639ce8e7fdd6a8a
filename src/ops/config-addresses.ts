/** Reads the addresses a member listens on and advertises to clients. Refuses listeners that collide, and warns about open ones. */
import { isIP } from 'node:net';
import type { TlsSettings } from '../tls/settings.ts';
import { ConfigMistake } from './config-mistake.ts';
import { clientTls, peerTls, tlsWarnings } from './config-tls.ts';
import {
  isLocal,
  isWildcard,
  type ListenUrl,
  listenUrls,
  readUrls,
  samePlace,
  sameUrl,
  unreachable,
} from './config-urls.ts';
import type { Values } from './config-values.ts';

export interface Addresses {
  readonly listenPeerUrls: readonly ListenUrl[];
  readonly listenClientUrls: readonly ListenUrl[];
  /** Empty: HTTP is served where gRPC is. */
  readonly listenClientHttpUrls: readonly ListenUrl[];
  readonly listenMetricsUrls: readonly ListenUrl[];
  /** Empty if clients listen on port 0: the member then advertises the port it got. */
  readonly advertiseClientUrls: readonly string[];
  /** TLS of the client ports. */
  readonly clientTls: TlsSettings | undefined;
  readonly peerTls: TlsSettings | undefined;
}

/** `openPeers`: no warning about peers beyond loopback without TLS. */
export function readAddresses(
  values: Values,
  openPeers: boolean,
  dataDir: string,
): Addresses & { readonly warnings: readonly string[] } {
  const listenPeerUrls = someUrls(values, 'listen-peer-urls');
  const listenClientUrls = someUrls(values, 'listen-client-urls');
  const listenClientHttpUrls = listenUrls('listen-client-http-urls', values.text('listen-client-http-urls'));
  const listenMetricsUrls = listenUrls('listen-metrics-urls', values.text('listen-metrics-urls'));
  checkCollisions([
    ['listen-peer-urls', listenPeerUrls],
    ['listen-client-urls', listenClientUrls],
    ['listen-client-http-urls', listenClientHttpUrls],
    ['listen-metrics-urls', listenMetricsUrls],
  ]);
  const told = advertisedClients(values, listenClientUrls);
  const peer = peerTls(values, listenPeerUrls, dataDir);
  const isOpenPeer = (url: ListenUrl): boolean => !isLocal(url) && !(url.secure && peer?.asksForCertificate === true);
  checkMetricsTls(values, listenMetricsUrls);
  const tls = clientTls(values, [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls], dataDir);
  const isOpen = (url: ListenUrl): boolean => !isLocal(url) && !(url.secure && tls?.asksForCertificate === true);
  const lost = told.map(unreachable).find((why) => why !== undefined);
  return {
    listenPeerUrls,
    listenClientUrls,
    listenClientHttpUrls,
    listenMetricsUrls,
    advertiseClientUrls: told.map(({ text }) => text),
    clientTls: tls,
    peerTls: peer,
    warnings: [
      ...(openPeers ? [] : listenPeerUrls.filter(isOpenPeer).map(openPeerPort)),
      ...[...listenClientUrls, ...listenClientHttpUrls].filter(isOpen).map(openClientPort),
      ...tlsWarnings(tls, [...listenClientUrls, ...listenClientHttpUrls]),
      ...tlsWarnings(peer, listenPeerUrls),
      ...(lost === undefined ? [] : [`${values.sourceOf('advertise-client-urls')}: ${lost}`]),
    ],
  };
}

/** In etcd's words, which its own tools look for. */
function checkMetricsTls(values: Values, urls: readonly ListenUrl[]): void {
  const secure = urls.find((url) => url.secure);
  if (secure === undefined || values.text('cert-file') !== '' || values.text('auto-tls') === 'true') return;
  const needed = 'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url';
  throw new ConfigMistake('listen-metrics-urls', `${needed} ${secure.text}`);
}

function openPeerPort({ text, secure }: ListenUrl): string {
  const lack = secure ? 'not authenticated; without --peer-trusted-ca-file' : 'neither encrypted nor authenticated;';
  const risk = `members on ${text} are ${lack} anybody who reaches it can do anything`;
  return `${risk}. On a network you trust, --insecure-peer-transport silences this`;
}

function openClientPort({ text, secure }: ListenUrl): string {
  const lack = secure ? 'not authenticated; without --trusted-ca-file' : 'neither encrypted nor authenticated;';
  return `clients on ${text} are ${lack} anybody who reaches it can do anything`;
}

function someUrls(values: Values, flag: string): readonly ListenUrl[] {
  const urls = listenUrls(flag, values.text(flag));
  if (urls.length === 0) throw new ConfigMistake(flag, 'is empty; give at least one, as in http://127.0.0.1:2379');
  return urls;
}

function checkCollisions(lists: readonly (readonly [string, readonly ListenUrl[]])[]): void {
  const seen: { readonly url: ListenUrl; readonly flag: string }[] = [];
  for (const [flag, urls] of lists) {
    for (const url of urls) {
      const isBothSchemes = (one: (typeof seen)[number]): boolean => one.flag === flag && samePlace(one.url, url);
      const other = seen.find((one) => collide(one.url, url) && !isBothSchemes(one));
      if (other !== undefined)
        throw new ConfigMistake(flag, `${url.text} is taken by --${other.flag}; give each its own port`);
      seen.push({ url, flag });
    }
  }
}

/** A wildcard collides with each single address of its port; `::` also covers IPv4. */
function collide(one: ListenUrl, other: ListenUrl): boolean {
  if (one.path !== undefined || other.path !== undefined) return sameUrl(one.text, other.text);
  if (one.port === 0 || one.port !== other.port) return false;
  const [a = '', b = ''] = [one, other].map(({ host }) => (host === 'localhost' ? '127.0.0.1' : host));
  return a === b || [a, b].includes('::') || ([a, b].includes('0.0.0.0') && isIP(a) === isIP(b));
}

function advertisedClients(values: Values, listen: readonly ListenUrl[]): readonly ListenUrl[] {
  const told = readUrls('advertise-client-urls', values.text('advertise-client-urls'));
  if (told.length > 0) return told;
  if (listen.some(({ port, path }) => port === 0 && path === undefined)) return [];
  const wildcard = listen.find((url) => isWildcard(url.host));
  if (wildcard === undefined) return listen;
  throw new ConfigMistake('advertise-client-urls', `is needed, as ${wildcard.text} is no address clients can be told`);
}
