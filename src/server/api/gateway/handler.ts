/**
 * Routes HTTP requests on the client port: /console, /health, /livez, /readyz, /version, /metrics, /debug/vars, /state
 * (the applied index and a hash of the state, for comparing members), and etcd's JSON gateway under /v3/ (`JsonApi`).
 */

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { release } from '../../../base/release.ts';
import { etcdClusterVersion, etcdVersion } from '../../../base/version.ts';
import { parseTeamUser } from '../../../proto/team.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import { openFilesMax } from '../../../transport/socket/open-files.ts';
import type { Metrics } from '../../metrics/metrics.ts';
import type { Logins } from '../auth/logins.ts';
import type { CallContext } from '../call-context.ts';
import { authenticate } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';
import type { Api } from '../method.ts';
import { rpcError } from '../wire/errors.ts';
import { certificateName, checkAccess, type HttpAccessRules } from './access-control.ts';
import { membersPage, serveConsoleAsset } from './console-assets.ts';
import { errorJson, httpStatus } from './errors.ts';
import type { HttpConnections, HttpHandler, HttpRequest, HttpResponse, Page } from './exchange.ts';
import { checkHealth, checksByPath, runChecks } from './health.ts';
import { corsHeaders } from './http-call.ts';
import type { JsonApi } from './json-api.ts';
import { identifyScraper } from './scraper.ts';

export interface GatewayOptions extends Pick<Api, 'member' | 'metrics' | 'onBug'> {
  readonly logins: Logins;
  /** Undefined if the JSON gateway is disabled. */
  readonly api?: JsonApi | undefined;
  readonly hasConsole?: boolean;
  readonly accessRules?: HttpAccessRules | undefined;
}

const neverAborted = new AbortController().signal;
const textType = 'text/plain; charset=utf-8';
const jsonType = 'application/json';

/** One handler serves HTTP/1.1 and HTTP/2, so they share routes, restrictions and limit on buffered request bodies. */
export function createHttpHandler(options: GatewayOptions): HttpHandler {
  const { onBug, accessRules } = options;
  return (request, response, connections) => {
    if (accessRules !== undefined && !checkAccess(accessRules, request, response)) return;
    handleRequest(request, response, connections, options).catch((error: unknown) => {
      onBug(error);
      response.destroy();
    });
  };
}

async function handleRequest(
  request: HttpRequest,
  response: HttpResponse,
  connections: HttpConnections,
  options: GatewayOptions,
): Promise<void> {
  const { api } = options;
  const url = parseUrl(request);
  // An object is a method of the JSON gateway, and a string names one of its error pages. Other paths have neither.
  const route = url === undefined ? undefined : api?.find(decodePath(url), request.method);
  if (api !== undefined && typeof route === 'object' && request.method !== 'OPTIONS') {
    api.serve(route, request, response, connections, usableCertificate(request, options));
    return;
  }
  // This discards the body.
  request.resume();
  if (request.method === 'OPTIONS') {
    // As in etcd, CORS preflight requests succeed for any path.
    response.writeHead(200, { ...corsHeaders, 'Content-Length': 0 });
    response.end();
    return;
  }
  const page = typeof route === 'string' ? apiPages[route] : await renderPage(request, url, options);
  // Unsent responses are limited. Only a faulty client requests megabytes of pages without reading them.
  if (!connections.tryReserve(request, page.body.length)) {
    connections.abort(request);
    return;
  }
  response.writeHead(page.status, {
    ...(page.headers ?? corsHeaders),
    'Content-Type': page.type,
    ...(page.status !== 200 && page.type === textType ? { 'X-Content-Type-Options': 'nosniff' } : {}),
    ...(page.allow === undefined ? {} : { Allow: page.allow }),
    ...(page.encoding === undefined ? {} : { 'Content-Encoding': page.encoding }),
    'Content-Length': Buffer.byteLength(page.body),
  });
  response.end(request.method === 'HEAD' ? undefined : page.body);
}

/**
 * Returns the name in the client's certificate. A name that is no user's is ignored, so that the client is asked for a
 * password instead. A team's client file is withdrawn by deleting its user, so such a name is kept even then, and the
 * client gets the error that says so.
 */
function usableCertificate(request: HttpRequest, { accessRules, member }: GatewayOptions): string | undefined {
  const name = accessRules && certificateName(accessRules, request);
  const { users } = member.state;
  const isUnknown = name !== undefined && users.enabled && users.user(name) === undefined;
  return isUnknown && parseTeamUser(name) === undefined ? undefined : name;
}

/** Only path and query matter. An invalid target is simply not found. */
function parseUrl({ url: target = '' }: HttpRequest): URL | undefined {
  return URL.canParse(target, 'http://member') ? new URL(target, 'http://member') : undefined;
}

function decodePath({ pathname }: URL): string {
  try {
    return decodeURIComponent(pathname);
  } catch {
    return pathname;
  }
}

async function renderPage(request: HttpRequest, url: URL | undefined, options: GatewayOptions): Promise<Page> {
  const { member, metrics, logins, hasConsole } = options;
  const [, section = '', subpath, ...rest] = (url?.pathname ?? '').split('/');
  if (url === undefined || rest.length > 0) return notFound;
  const isGet = request.method === 'GET';
  const isRead = isGet || request.method === 'HEAD';
  if (section === 'livez' || section === 'readyz') {
    return isGet ? checkPage(member, section, subpath, url.searchParams) : notAllowed;
  }
  // For `/`, clients other than browsers get etcd's response, which some probes expect.
  const wantsConsole =
    url.pathname === '/' ? request.headers.accept?.includes('text/html') : url.pathname === '/console/';
  if (wantsConsole && isRead && hasConsole === true) {
    return { status: 302, type: textType, body: '', headers: { Location: '/console' } };
  }
  if (section === 'console' && hasConsole === true) {
    if (subpath === 'sign-out' && request.method === 'POST') {
      logins.signOut(callContext(request));
      return jsonPage({});
    }
    if (!isRead) return notAllowed;
    return subpath === 'members.json' ? membersPage(member) : ((await serveConsoleAsset(subpath)) ?? notFound);
  }
  switch (subpath === undefined ? section : `${section}/${subpath}`) {
    case 'health':
      return isGet ? healthPage(member, metrics, url.searchParams) : notAllowed;
    case 'version':
      return isRead ? versionPage : notAllowed;
    case 'state':
      return isRead ? statePage(request, options) : notAllowed;
    case 'metrics':
      return isRead ? metricsPage(request, options) : notAllowed;
    case 'debug/vars':
      return isRead ? debugVarsPage(member) : notAllowed;
    default:
      return notFound;
  }
}

const versionPage = jsonPage({
  etcdserver: etcdVersion,
  etcdcluster: etcdClusterVersion,
  storage: etcdClusterVersion,
  leasehold: release,
});

/** The subset of etcd's /debug/vars that tools read: the Raft status and the file descriptor limit. */
function debugVarsPage(member: Member): Page {
  const { leader, isLeader, isLearner, term, commitIndex: commit, appliedIndex: applied } = member.status();
  const raftState = isLeader ? 'StateLeader' : isLearner ? 'StateLearner' : 'StateFollower';
  const id = member.header().memberId.toString(16);
  const status = { id, term, lead: leader.toString(16), raftState, commit, applied };
  return jsonPage({ file_descriptor_limit: openFilesMax(), 'raft.status': status });
}

/** The pages that are being rendered, by encoding and by scraper. A scraper sees only the names that it may read. */
const metricsOfThisTick = new Map<Metrics, Map<string, Promise<Page>>>();

/**
 * Rendering takes milliseconds and one socket read may hold hundreds of requests, so the requests of one tick share the
 * page.
 */
function metricsPage(request: HttpRequest, options: GatewayOptions): Promise<Page> {
  const { member, metrics, logins, api } = options;
  const ctx = { ...callContext(request), certificateName: usableCertificate(request, options) };
  const portServesKeys = api !== undefined;
  const scraper = identifyScraper(member, logins, ctx, portServesKeys);
  const encoding = acceptsGzip(request) ? 'gzip' : 'identity';
  const pages = metricsOfThisTick.getOrInsert(metrics, new Map());
  process.nextTick(() => metricsOfThisTick.delete(metrics));
  return pages.getOrInsertComputed(`${encoding} ${scraper.id}`, async () => {
    const { type, text } = await metrics.page(member.scheduler, scraper);
    if (encoding === 'identity') return { status: 200, type, body: Buffer.from(text) };
    return { status: 200, type, body: await promisify(gzip)(text), encoding };
  });
}

function callContext({ headers, socket }: HttpRequest): CallContext {
  const metadata = { get: (name: string) => (name === 'authorization' ? headers.authorization : undefined) };
  return { peer: `${socket.remoteAddress}:${socket.remotePort}`, metadata, signal: neverAborted, timeoutMs: undefined };
}

/** Requires the root role when authentication is enabled. */
async function statePage(request: HttpRequest, options: GatewayOptions): Promise<Page> {
  const { member, logins } = options;
  const ctx = { ...callContext(request), certificateName: usableCertificate(request, options) };
  const authError = authenticate(member, logins, ctx, 'root');
  if (authError !== undefined) return errorPage(rpcError(authError));
  await member.whenFullyApplied();
  return jsonPage(member.digest());
}

async function healthPage(member: Member, metrics: Metrics, query: URLSearchParams): Promise<Page> {
  const reason = await checkHealth(member, query.get('serializable') === 'true', query.getAll('exclude'));
  const isHealthy = reason === '';
  metrics.etcd.healthChecked(isHealthy);
  return jsonPage({ health: String(isHealthy), reason }, isHealthy ? 200 : 503);
}

/** All checks, or one by its own path (`/readyz/linearizable_read`). */
async function checkPage(
  member: Member,
  path: 'livez' | 'readyz',
  only: string | undefined,
  query: URLSearchParams,
): Promise<Page> {
  const excluded = new Set(query.getAll('exclude'));
  const names = checksByPath[path].filter((name) => (only === undefined ? !excluded.has(name) : name === only));
  if (only !== undefined && names.length === 0) return notFound;
  const report = await runChecks(member, names);
  if (!report.ok) return { status: 503, type: textType, body: report.lines };
  return { status: 200, type: textType, body: `${query.has('verbose') ? report.lines : ''}ok\n` };
}

/** Whether Accept-Encoding lists gzip with a nonzero weight. */
function acceptsGzip({ headers }: HttpRequest): boolean {
  const offers = String(headers['accept-encoding'] ?? '').split(',');
  return offers.some((offer) => /^\s*gzip\s*(;\s*q=(?!0(\.0*)?\s*$).*)?$/i.test(offer));
}

function jsonPage(value: object, status = 200): Page {
  return { status, type: jsonType, body: JSON.stringify(value) };
}

const notFound: Page = { status: 404, type: textType, body: '404 page not found\n' };
const notAllowed: Page = { status: 405, type: textType, body: 'Method Not Allowed\n', allow: 'GET' };
/** Error responses under /v3/, as etcd's gateway sends them. `postOnly` is for /v1/, which etcd lacks. */
const apiPages: Readonly<Record<'notFound' | 'notAllowed' | 'postOnly', Page>> = {
  notFound: errorPage(new RpcError('NotFound', 'Not Found')),
  notAllowed: errorPage(new RpcError('Unimplemented', 'Method Not Allowed')),
  postOnly: { ...errorPage(new RpcError('Unimplemented', 'Method Not Allowed; use POST')), status: 405, allow: 'POST' },
};

function errorPage(error: RpcError): Page {
  return { status: httpStatus(error), type: jsonType, body: errorJson(error) };
}
