/** Parses the listen and advertise URLs. Rejects conflicting listeners and warns about unauthenticated ones. */
import { isIP } from 'node:net';
import { parseBool } from '../../base/argv.ts';
import type { TlsSettings } from '../../transport/tls/settings.ts';
import { ConfigError } from './error.ts';
import { clientSide, peerSide, readTls, tlsWarnings, unusedPeerClientCertWarnings } from './tls.ts';
import {
  isLocal,
  isWildcard,
  type ListenUrl,
  parseListenUrls,
  parseUrls,
  sameAddress,
  sameUrl,
  unreachableReason,
} from './urls.ts';
import type { FlagValues } from './values.ts';

export interface Addresses {
  readonly listenPeerUrls: readonly ListenUrl[];
  readonly listenClientUrls: readonly ListenUrl[];
  /** If empty, HTTP and gRPC share the client ports. */
  readonly listenClientHttpUrls: readonly ListenUrl[];
  readonly listenMetricsUrls: readonly ListenUrl[];
  /** Empty if a client URL has port 0. The member then advertises the port that the system assigns. */
  readonly advertiseClientUrls: readonly string[];
  readonly clientTls: TlsSettings | undefined;
  readonly peerTls: TlsSettings | undefined;
}

export function readAddresses(values: FlagValues, dataDir: string, warnings: string[]): Addresses {
  const allowInsecurePeers = values.boolean('insecure-peer-transport');
  const listenPeerUrls = requiredUrls(values, 'listen-peer-urls');
  const listenClientUrls = requiredUrls(values, 'listen-client-urls');
  const listenClientHttpUrls = parseListenUrls('listen-client-http-urls', values.text('listen-client-http-urls'));
  const listenMetricsUrls = parseListenUrls('listen-metrics-urls', values.text('listen-metrics-urls'));
  checkCollisions([
    ['listen-peer-urls', listenPeerUrls],
    ['listen-client-urls', listenClientUrls],
    ['listen-client-http-urls', listenClientHttpUrls],
    ['listen-metrics-urls', listenMetricsUrls],
  ]);
  const advertised = advertisedClientUrls(values, listenClientUrls);
  const peerTls = readTls(values, peerSide, listenPeerUrls, dataDir);
  checkMetricsTls(values, listenMetricsUrls);
  const clientUrls = [...listenClientUrls, ...listenClientHttpUrls];
  const clientTls = readTls(values, clientSide, [...clientUrls, ...listenMetricsUrls], dataDir);
  if (!allowInsecurePeers) warnings.push(...insecureUrls(listenPeerUrls, peerTls).map(insecurePeerWarning));
  warnings.push(...insecureUrls(clientUrls, clientTls).map(insecureClientWarning));
  warnings.push(...tlsWarnings(clientTls, clientUrls), ...tlsWarnings(peerTls, listenPeerUrls));
  warnings.push(...unusedPeerClientCertWarnings(values));
  const unreachable = advertised.map(unreachableReason).find((reason) => reason !== undefined);
  if (unreachable !== undefined) warnings.push(`${values.sourceOf('advertise-client-urls')}: ${unreachable}`);
  return {
    listenPeerUrls,
    listenClientUrls,
    listenClientHttpUrls,
    listenMetricsUrls,
    advertiseClientUrls: advertised.map(({ text }) => text),
    clientTls,
    peerTls,
  };
}

/** Uses etcd's error text, which its tools match. */
function checkMetricsTls(values: FlagValues, urls: readonly ListenUrl[]): void {
  const secure = urls.find((url) => url.secure);
  if (secure === undefined || values.text('cert-file') !== '' || parseBool(values.text('auto-tls')) === true) return;
  const message = 'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url';
  throw new ConfigError('listen-metrics-urls', `${message} ${secure.text}`);
}

/** The URLs at which other hosts can connect without a certificate. */
function insecureUrls(urls: readonly ListenUrl[], tls: TlsSettings | undefined): readonly ListenUrl[] {
  return urls.filter((url) => !isLocal(url) && !(url.secure && tls?.requiresClientCert === true));
}

function insecurePeerWarning({ text, secure }: ListenUrl): string {
  const weakness = secure
    ? 'not authenticated; without --peer-trusted-ca-file'
    : 'neither encrypted nor authenticated;';
  const risk = `members on ${text} are ${weakness} anyone who can connect has full access`;
  return `${risk}. On a trusted network, --insecure-peer-transport silences this`;
}

function insecureClientWarning({ text, secure }: ListenUrl): string {
  const weakness = secure ? 'not authenticated; without --trusted-ca-file' : 'neither encrypted nor authenticated;';
  return `clients on ${text} are ${weakness} anyone who can connect has full access`;
}

function requiredUrls(values: FlagValues, flag: string): readonly ListenUrl[] {
  const urls = parseListenUrls(flag, values.text(flag));
  if (urls.length === 0) {
    throw new ConfigError(flag, 'is empty; specify at least one URL, such as http://127.0.0.1:2379');
  }
  return urls;
}

function checkCollisions(lists: readonly (readonly [string, readonly ListenUrl[]])[]): void {
  const seen: { readonly url: ListenUrl; readonly flag: string }[] = [];
  for (const [flag, urls] of lists) {
    for (const url of urls) {
      // One flag may list an address with both http and https.
      const isBothSchemes = (one: (typeof seen)[number]): boolean => one.flag === flag && sameAddress(one.url, url);
      const other = seen.find((one) => collide(one.url, url) && !isBothSchemes(one));
      if (other !== undefined) {
        throw new ConfigError(flag, `${url.text} is already used by --${other.flag}; give each its own port`);
      }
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

function advertisedClientUrls(values: FlagValues, listen: readonly ListenUrl[]): readonly ListenUrl[] {
  const advertised = parseUrls('advertise-client-urls', values.text('advertise-client-urls'));
  if (advertised.length > 0) return advertised;
  if (listen.some(({ port, path }) => port === 0 && path === undefined)) return [];
  const wildcard = listen.find((url) => isWildcard(url.host));
  if (wildcard === undefined) return listen;
  throw new ConfigError(
    'advertise-client-urls',
    `is required, because ${wildcard.text} cannot be advertised to clients`,
  );
}
