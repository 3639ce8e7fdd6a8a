/**
 * Relays the page's requests to the members, as the command's user. A read moves to another member if its own fails. A
 * write that got no response may have been applied, so it is never sent again.
 */
import type { Credentials } from '../../../client/transport/tokens.ts';
import { type Connections, type MemberRequest, type MemberResponse, parseBody } from './connections.ts';
import { checkIntervalMs, MemberSelection } from './selection.ts';

const readPaths = new Set([
  '/v1/cluster/look',
  '/v1/lease/explain',
  '/v1/lease/list',
  '/v1/lease/soonest',
  '/v1/lock/holdtimes',
  '/v1/watch',
  '/v3/auth/authenticate',
  '/v3/cluster/member/list',
  '/v3/kv/range',
  '/v3/lease/leases',
  '/v3/lease/timetolive',
  '/v3/maintenance/status',
  '/v3/watch',
]);
const memberListPaths = new Set(['/v1/cluster/look', '/console/members.json']);
const readAttemptsMax = 3;
const loginMsMax = 10_000;

export class Relay {
  readonly #connections: Connections;
  readonly #members: MemberSelection;
  readonly #credentials: Credentials | undefined;
  /** The response to the login with `--user`. Only a success is kept. */
  #login: Promise<MemberResponse> | undefined;

  constructor(connections: Connections, endpoints: readonly string[], credentials: Credentials | undefined) {
    this.#connections = connections;
    this.#members = new MemberSelection(connections, endpoints);
    this.#credentials = credentials;
  }

  /** With `origin`, only the member that advertises it is asked. A failure is a response too. */
  async send(request: MemberRequest, origin?: string): Promise<MemberResponse> {
    const { user, token } = this.#credentials ?? {};
    // A user who has signed in on the page has a token of their own.
    const isOwn = request.method === 'POST' && request.headers?.authorization === undefined;
    if (!isOwn || (user ?? token) === undefined) return await this.#route(request, origin);
    if (token !== undefined) return await this.#route(withToken(request, token), origin);
    for (let attempt = 1; ; attempt++) {
      this.#login ??= this.#logIn();
      const pending = this.#login;
      const login = await pending;
      const response = isUsable(login) ? await this.#route(withToken(request, tokenOf(login)), origin) : login;
      const isRejected = needsLogin(response);
      if ((isRejected || response === login) && this.#login === pending) this.#login = undefined;
      // A member checks the token first, so a write that it has rejected for that had no effect.
      if (!isRejected || attempt === 2) return response;
    }
  }

  #logIn(): Promise<MemberResponse> {
    const body = JSON.stringify({ name: this.#credentials?.user, password: this.#credentials?.password });
    return this.#route({
      method: 'POST',
      path: '/v3/auth/authenticate',
      body,
      signal: AbortSignal.timeout(loginMsMax),
    });
  }

  async #route(request: MemberRequest, origin?: string): Promise<MemberResponse> {
    if (origin === undefined) return await (isRead(request) ? this.#read(request) : this.#write(request));
    const endpoint = this.#members.endpointOf(origin);
    if (endpoint === undefined) return failure(502, `no member advertises ${origin}`);
    return await this.#connections
      .send(endpoint, request, !isRead(request))
      .catch((error: Error) => failure(502, `the member is not responding (${error.message})`));
  }

  async #read(request: MemberRequest): Promise<MemberResponse> {
    for (let attempt = 1; ; attempt++) {
      const { endpoint, left } = this.#members.current();
      // A member that hangs closes no connection.
      using _checks = setInterval(() => void this.#members.check(), checkIntervalMs);
      const response = await this.#connections
        .send(endpoint, { ...request, signal: AbortSignal.any([request.signal, left]) })
        .catch((error: Error) => failure(502, `no member responds (${endpoint}: ${error.message})`));
      if (memberListPaths.has(request.path)) this.#members.learn(response);
      if (response.status < 502 || request.signal.aborted || attempt === readAttemptsMax) return response;
      if (!left.aborted) await this.#members.check();
      // Without a quorum, the member's own error is the answer.
      if (!left.aborted && response.status !== 502) return response;
    }
  }

  async #write(request: MemberRequest): Promise<MemberResponse> {
    await this.#members.check();
    const { endpoint } = this.#members.current();
    return await this.#connections.send(endpoint, request, true).catch((error: Error) => {
      return failure(504, `the request got no response, and may have been applied (${endpoint}: ${error.message})`);
    });
  }
}

/** A transaction counts only if it cannot contain a write, whatever its escapes. */
function isRead({ method, path, body = '' }: MemberRequest): boolean {
  return method === 'GET' || readPaths.has(path) || (/\/kv\/txn$/.test(path) && !/put|delete|\\/i.test(String(body)));
}

function withToken(request: MemberRequest, token: string | undefined): MemberRequest {
  return token === undefined ? request : { ...request, headers: { ...request.headers, authorization: token } };
}

const tokenOf = (login: MemberResponse): string | undefined => parseBody<{ readonly token: string }>(login).token;

export const messageOf = (response: MemberResponse): string =>
  response.status === 200 ? '' : (parseBody<{ readonly message: string }>(response).message ?? '');

/** Without authentication, requests need no token. */
const isUsable = (login: MemberResponse): boolean =>
  login.status === 200 || messageOf(login).endsWith('authentication is not enabled');

export const needsLogin = (response: MemberResponse): boolean =>
  response.status === 401 || messageOf(response).endsWith('user name is empty');

export function failure(status: number, message: string): MemberResponse {
  return { status, isJson: true, body: Buffer.from(JSON.stringify({ message })) };
}
