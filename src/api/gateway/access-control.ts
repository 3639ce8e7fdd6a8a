/**
 * Implements etcd's --host-whitelist, which protects plaintext HTTP against DNS rebinding, and --cors, which restricts
 * the allowed origins.
 */
import type { HttpRequest, HttpResponse } from './exchange.ts';

export interface HttpAccessRules {
  /** The allowed hosts and origins. Undefined allows any. */
  readonly hosts: ReadonlySet<string> | undefined;
  readonly origins: ReadonlySet<string> | undefined;
}

/** Returns whether the request may be served. If not, it has sent the rejection. */
export function checkAccess(
  { hosts, origins }: HttpAccessRules,
  request: HttpRequest,
  response: HttpResponse,
): boolean {
  const host = (request.headers.host ?? '')
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '')
    .toLowerCase();
  // DNS rebinding cannot succeed over TLS, because the client verifies the certificate.
  if (hosts !== undefined && !hosts.has(host) && !('encrypted' in request.socket)) {
    request.resume();
    const body = `leasehold: ${JSON.stringify(host)} is not among the names of --host-whitelist\n`;
    response.writeHead(421, { 'Content-Type': 'text/plain; charset=utf-8', 'Content-Length': Buffer.byteLength(body) });
    response.end(body);
    return false;
  }
  if (origins !== undefined) restrictCors(response, origins.has((request.headers.origin ?? '').toLowerCase()));
  return true;
}

/** Responses allow all origins by default. This removes their CORS headers unless the origin is allowed. */
function restrictCors(response: HttpResponse, isAllowed: boolean): void {
  const send = response.writeHead.bind(response);
  response.writeHead = (status, headers = {}) => {
    const allowedHeaders = Object.entries(headers).filter(([name]) => isAllowed || !name.startsWith('Access-Control-'));
    return send(status, { ...Object.fromEntries(allowedHeaders), Vary: 'Origin' });
  };
}
