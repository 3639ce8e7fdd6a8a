/**
 * Handles the browser's requests to `leasectl console`. Every local user and every web page can reach a loopback port,
 * and a request acts as the command's user. So each path must begin with a secret. A cookie would not do: browsers send
 * it to every port of the host, where another user may listen.
 */
import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { consoleHeaders, readConsoleFile } from '../../../platform/console-files.ts';
import type { MemberResponse } from './connections.ts';
import { failure, type Relay } from './relay.ts';

export interface ConsoleSite {
  readonly secret: string;
  readonly relay: Relay;
  /** For the commands that the page shows. */
  readonly flags: readonly string[];
}

/** More than a member accepts by default. */
const bodyBytesMax = 16 * 1024 * 1024;
/** Any port will do, because a tunnel may change it. */
const loopbackHost = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/;
const pathPattern = /^\/([^/?]*)(?:\/member\/([^/?]+))?(.*)$/;
const headers = { ...consoleHeaders("'self'"), 'Cache-Control': 'no-store' };
const textType = 'text/plain; charset=utf-8';

export async function handleRequest(
  site: ConsoleSite,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const [, secret = '', member, path = ''] = pathPattern.exec(request.url ?? '') ?? [];
  if (
    !isOwnPage(request) ||
    !timingSafeEqual(hash('sha256', secret, 'buffer'), hash('sha256', site.secret, 'buffer'))
  ) {
    response.writeHead(403, { ...headers, 'Content-Type': textType, Connection: 'close' });
    response.end('Open the whole address that "leasectl console" has printed. It changes with each start.\n');
    return;
  }
  if (path === '' || path === '/' || path === '/console/') {
    response.writeHead(302, { ...headers, Location: `/${secret}/console` }).end();
    return;
  }
  const [isAsset, name] = /^\/console(?:\/([^/?]+))?(?:\?|$)/.exec(path) ?? [];
  const file = isAsset && request.method === 'GET' ? await readConsoleFile(name) : undefined;
  if (file !== undefined) {
    response.writeHead(200, { ...headers, 'Content-Type': file.type });
    response.end(name === undefined ? adaptPage(file.body.toString(), site) : file.body);
    return;
  }
  const closed = new AbortController();
  response.on('close', () => closed.abort());
  const { status, isJson, body } = await forward(site.relay, request, { path, member, signal: closed.signal });
  response.writeHead(status, { ...headers, 'Content-Type': isJson ? 'application/json' : textType });
  if (Buffer.isBuffer(body)) response.end(body);
  else await pipeline(body, response);
}

/** After DNS rebinding, the host is the attacker's name. A page of another origin cannot hide that in a POST. */
function isOwnPage({ headers: { host = '', origin } }: IncomingMessage): boolean {
  return loopbackHost.test(host) && (origin === undefined || origin === `http://${host}`);
}

/** Moves the page's files under the secret, and tells it that the command serves it. */
function adaptPage(html: string, { secret, flags }: ConsoleSite): string {
  const meta = `<meta name="leasectl-flags" content="${encodeURIComponent(JSON.stringify(flags))}" />`;
  return html.replaceAll('"/console/', `"/${secret}/console/`).replace('</head>', `${meta}</head>`);
}

async function forward(
  relay: Relay,
  request: IncomingMessage,
  {
    path,
    member,
    signal,
  }: { readonly path: string; readonly member: string | undefined; readonly signal: AbortSignal },
): Promise<MemberResponse> {
  const { method, headers: given } = request;
  if (method !== 'GET' && method !== 'POST') return failure(405, 'use GET or POST');
  if (given['transfer-encoding'] !== undefined || Number(given['content-length']) > bodyBytesMax) {
    return failure(413, `a request needs a Content-Length of at most ${bodyBytesMax} bytes`);
  }
  const metadata = Object.entries(given).filter(([name]) => name === 'authorization' || name.startsWith('grpc-'));
  const body = await buffer(request);
  return await relay.send(
    { method, path, headers: Object.fromEntries(metadata), body, signal },
    member && decodeURIComponent(member),
  );
}
