/**
 * Keeps web pages of other origins from using a member, also through DNS rebinding. As in etcd, --cors lists further
 * origins, and --host-whitelist the host names of plaintext requests.
 */
import { isIP, type Socket } from 'node:net';
import { administrativeKey } from '../../../proto/administrative.ts';
import { clientCommonName } from '../../../transport/tls/common-name.ts';
import { sameUrl } from '../../config/urls.ts';
import type { HttpRequest, HttpResponse } from './exchange.ts';
import { corsHeaders } from './http-call.ts';

export interface HttpAccessRules {
  /** The allowed hosts and origins. Undefined allows any that the following rules do not refuse. */
  readonly hosts: ReadonlySet<string> | undefined;
  readonly origins: ReadonlySet<string> | undefined;
  /** Allows a browser only IP addresses, localhost and the hosts of `clusterUrls`. */
  readonly refusesForeignHosts?: boolean;
  /** Allows only `origins`, the request's own host and `clusterUrls`: each member's console queries the others. */
  readonly refusesForeignOrigins?: boolean;
  /** Whether a client certificate names the user of a JSON request. In etcd it never does. */
  readonly trustsCertificates?: boolean;
  /** The client URLs of all members. */
  readonly clusterUrls?: () => readonly string[];
}

/** Returns whether the request may be served. If not, it has sent the rejection. */
export function checkAccess(rules: HttpAccessRules, request: HttpRequest, response: HttpResponse): boolean {
  const reject = (status: number, text: string): false => {
    request.resume();
    const body = `leasehold: ${text}\n`;
    response.writeHead(status, {
      'Content-Type': 'text/plain; charset=utf-8',
      'Content-Length': Buffer.byteLength(body),
    });
    response.end(body);
    return false;
  };
  const authority = request.headers.host ?? '';
  const origin = request.headers.origin?.toLowerCase();
  const isEncrypted = 'encrypted' in request.socket;
  // DNS rebinding cannot succeed over TLS, because the client verifies the certificate.
  if (!isEncrypted && !isHostAllowed(rules, hostOf(authority), isFromBrowser(request))) {
    return reject(421, `${JSON.stringify(hostOf(authority))} is not among the names of --host-whitelist`);
  }
  if (origin !== undefined && rules.clusterUrls?.().some((url) => sameUrl(url, origin)) === true) {
    allowCredentials(response, origin);
    return true;
  }
  const isForeign = origin !== undefined && !sameUrl(`${isEncrypted ? 'https' : 'http'}://${authority}`, origin);
  if (isForeign && rules.refusesForeignOrigins === true && rules.origins?.has(origin) !== true) {
    return reject(403, `requests from pages of ${JSON.stringify(origin)} are refused; allow that origin with --cors`);
  }
  if (rules.origins !== undefined) restrictCors(response, rules.origins.has(origin ?? ''));
  return true;
}

/** Parsing a certificate is slow. */
const namesBySocket = new WeakMap<Socket, string | undefined>();

/** A browser presents its certificate on behalf of any page, so that counts only for the members' own. */
export function certificateName(rules: HttpAccessRules, { headers, socket }: HttpRequest): string | undefined {
  if (rules.trustsCertificates !== true) return undefined;
  const origin = headers.origin?.toLowerCase();
  const isOwn = (url: string): boolean => origin === undefined || sameUrl(url, origin);
  if (!isOwn(`https://${headers.host}`) && rules.clusterUrls?.().some(isOwn) !== true) return undefined;
  return namesBySocket.getOrInsertComputed(socket, clientCommonName);
}

/** A page cannot omit `Origin` from a POST, and no other method reaches a key or a lease. */
function isFromBrowser({ headers }: HttpRequest): boolean {
  return headers.origin !== undefined || String(headers['user-agent']).startsWith('Mozilla/');
}

function isHostAllowed(rules: HttpAccessRules, host: string, isBrowser: boolean): boolean {
  const { hosts, refusesForeignHosts, clusterUrls } = rules;
  if (hosts !== undefined) return hosts.has(host);
  if (refusesForeignHosts !== true || !isBrowser) return true;
  if (host === '' || host === 'localhost' || isIP(host) !== 0) return true;
  return clusterUrls?.().some((url) => hostOf(url.replace(/^\w+:\/\//, '')) === host) === true;
}

function hostOf(authority: string): string {
  return authority
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '')
    .toLowerCase();
}

/** Firefox sends a client certificate to another member only with credentials, which exclude the origin `*`. */
function allowCredentials(response: HttpResponse, origin: string): void {
  const send = response.writeHead.bind(response);
  const allowed = {
    'Access-Control-Allow-Origin': origin,
    'Access-Control-Allow-Credentials': 'true',
    // The console marks its actions for the audit log.
    'Access-Control-Allow-Headers': `${corsHeaders['Access-Control-Allow-Headers']}, grpc-metadata-${administrativeKey}`,
    Vary: 'Origin',
  };
  response.writeHead = (status, headers = {}) => send(status, { ...headers, ...allowed });
}

/** Responses allow all origins by default. This removes their CORS headers unless the origin is allowed. */
function restrictCors(response: HttpResponse, isAllowed: boolean): void {
  const send = response.writeHead.bind(response);
  response.writeHead = (status, headers = {}) => {
    const allowedHeaders = Object.entries(headers).filter(([name]) => isAllowed || !name.startsWith('Access-Control-'));
    return send(status, { ...Object.fromEntries(allowedHeaders), Vary: 'Origin' });
  };
}
