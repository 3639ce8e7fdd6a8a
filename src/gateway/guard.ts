/**
 * Restricts HTTP without TLS, like etcd's --host-whitelist and --cors: to known names of this host, so that no web page reaches a member by
 * a name pointed at it (DNS rebinding), and to pages of known origins.
 */
import type { HttpRequest, HttpResponse } from './exchange.ts';

export interface HttpGuard {
  /** Undefined allows any. */
  readonly hosts: ReadonlySet<string> | undefined;
  readonly origins: ReadonlySet<string> | undefined;
}

/** Returns whether the request may be answered; refuses it otherwise. */
export function admit({ hosts, origins }: HttpGuard, request: HttpRequest, response: HttpResponse): boolean {
  const host = (request.headers.host ?? '')
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '')
    .toLowerCase();
  // With TLS a certificate proves the name.
  if (hosts !== undefined && !hosts.has(host) && !('encrypted' in request.socket)) {
    request.resume();
    const body = `leasehold: ${JSON.stringify(host)} is not among the names of --host-whitelist\n`;
    response.writeHead(421, { 'Content-Type': 'text/plain; charset=utf-8', 'Content-Length': Buffer.byteLength(body) });
    response.end(body);
    return false;
  }
  if (origins !== undefined) restrict(response, origins.has((request.headers.origin ?? '').toLowerCase()));
  return true;
}

/** Answers allow all origins by default. Without these headers a browser keeps the answer from its page. */
function restrict(response: HttpResponse, isAllowed: boolean): void {
  const send = response.writeHead.bind(response);
  response.writeHead = (status, headers = {}) => {
    const kept = Object.entries(headers).filter(([name]) => isAllowed || !name.startsWith('Access-Control-'));
    return send(status, { ...Object.fromEntries(kept), Vary: 'Origin' });
  };
}
