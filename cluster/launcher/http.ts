/** HTTP requests to a member's client port, with TLS and a login where required. Each uses a new connection. */
import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';

/** PEM texts. */
export interface PemFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface HttpTarget {
  readonly endpoint: string;
  readonly tls?: PemFiles | undefined;
  readonly rootPassword?: string | undefined;
}

interface RequestOptions {
  readonly timeoutMs: number;
  /** Makes the request a POST. */
  readonly body?: object;
  readonly token?: string | undefined;
}

const callTimeoutMs = 10_000;
/** Root's latest token for each target. */
const rootTokens = new WeakMap<HttpTarget, string>();

export function sendRequest(
  { endpoint, tls }: HttpTarget,
  path: string,
  { timeoutMs, body, token }: RequestOptions,
): Promise<Response> {
  const [request, scheme] = tls === undefined ? [httpRequest, 'http'] : [httpsRequest, 'https'];
  const method = body === undefined ? 'GET' : 'POST';
  const headers = token === undefined ? {} : { authorization: token };
  const signal = AbortSignal.timeout(timeoutMs);
  return new Promise((resolve, reject) => {
    request(`${scheme}://${endpoint}/${path}`, { ...tls, method, headers, signal, agent: false }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => resolve(new Response(Buffer.concat(chunks), { status: response.statusCode ?? 500 })));
    })
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

/** Like `sendRequest`. If the target has a root password, it logs in when it has no valid token. */
export async function sendAsRoot(target: HttpTarget, path: string, options: RequestOptions): Promise<Response> {
  const { endpoint, tls, rootPassword: password } = target;
  if (password === undefined) return await sendRequest(target, path, options);
  if (rootTokens.has(target)) {
    const response = await sendRequest(target, path, { ...options, token: rootTokens.get(target) });
    if (response.status !== 401) return response;
  }
  const { token } = await callApi<{ token: string }>({ endpoint, tls }, 'auth/authenticate', {
    name: 'root',
    password,
  });
  rootTokens.set(target, token);
  return await sendRequest(target, path, { ...options, token });
}

/** Calls the JSON API at `/v3/PATH`. Throws the server's error message if the call fails. */
export async function callApi<T>(target: HttpTarget, path: string, body: object): Promise<T> {
  const response = await sendAsRoot(target, `v3/${path}`, { timeoutMs: callTimeoutMs, body });
  const result = (await response.json()) as T & { readonly message?: string };
  if (!response.ok) throw new Error(result.message);
  return result;
}
