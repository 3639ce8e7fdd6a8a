/** Runs curl against the JSON API and the HTTP endpoints, with a client certificate and user tokens. */
import { spawn } from 'node:child_process';
import { runCommand } from '../build-cache.ts';
import { Checks } from '../checks.ts';
import type { Client, Log } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { password } from '../credentials.ts';
import { base64 } from '../gateway.ts';

interface CurlRequest {
  readonly path: string;
  /** JSON to post. */
  readonly body?: unknown;
  readonly token?: string | undefined;
  readonly certificate?: false;
}

export const curl: Client = {
  name: 'tls-curl',
  version: 'installed',
  what: 'the JSON API and HTTP endpoints, with a certificate and tokens',
  members: 1,
  security: 'user',
  prepare: async () => {
    await runCommand('curl', ['--version']);
    return async (cluster, log) => {
      const checks = new Checks();
      const tokens = new Map<string, string>([['invalid-token', 'none.1']]);
      const check = async (path: string, body?: unknown, user = ''): Promise<void> => {
        const name = `${user} ${path} ${JSON.stringify(body) ?? ''}`.trim();
        await checks.check(name, async () =>
          normalize(await runCurl({ path, body, token: tokens.get(user) }, cluster, log)),
        );
      };
      const login = (name: string, word: string): unknown => ({ name, password: word });

      for (const page of ['health', 'livez', 'readyz', 'version']) await check(page);
      await checks.check('health, without a certificate', () =>
        runCurl({ path: 'health', certificate: false }, cluster, log).then(({ status }) => status),
      );
      await check('v3/auth/authenticate', login('app', 'wrong'));
      await check('v3/auth/authenticate', login('nobody', password));
      for (const user of ['root', 'app']) {
        const { text } = await runCurl({ path: 'v3/auth/authenticate', body: login(user, password) }, cluster, log);
        tokens.set(user, String((JSON.parse(text) as { readonly token?: string }).token));
      }
      const [key, value] = [base64('a'), base64('1')];
      for (const user of ['', 'invalid-token', 'app', 'root']) {
        await check('v3/kv/put', { key, value }, user);
        await check('v3/kv/range', { key }, user);
        await check('v3/kv/txn', { success: [{ request_delete_range: { key } }] }, user);
        await check('v3/kv/compaction', { revision: 2 }, user);
        await check('v3/lease/grant', { ID: 7, TTL: 60 }, user);
        await check('v3/lease/revoke', { ID: 7 }, user);
        await check('v3/auth/status', {}, user);
        await check('v3/auth/user/get', { name: 'app' }, user);
        await check('v3/auth/user/list', {}, user);
        await check('v3/auth/role/add', { name: 'more' }, user);
      }
      return checks.all;
    };
  },
};

interface CurlResponse {
  /** The HTTP status, or 000 if there was no response. */
  readonly status: string;
  readonly text: string;
}

/** Removes ids, revisions, tokens, the patch version, and fields that etcd 3.7 does not have. */
function normalize({ status, text }: CurlResponse): string {
  const masked = text.replace(/("etcdserver":"\d+\.\d+)\.\d+/, '$1').replaceAll(/(revision":")\d+/g, '$1');
  try {
    const {
      header: _,
      token,
      error: __,
      leasehold: ___,
      ...rest
    } = JSON.parse(masked) as Readonly<Record<string, unknown>>;
    const sorted = Object.fromEntries(Object.entries(rest).sort());
    return `${status} ${JSON.stringify(sorted)}${token === undefined ? '' : ' and a token'}`;
  } catch {
    return `${status} ${text}`;
  }
}

function runCurl({ path, body, token, certificate }: CurlRequest, cluster: Cluster, log: Log): Promise<CurlResponse> {
  const { cacert, cert, key } = cluster.credentials?.files ?? {};
  const args = ['--silent', '--max-time', '10', '--write-out', '\n%{http_code}', '--cacert', String(cacert)];
  if (certificate !== false) args.push('--cert', String(cert), '--key', String(key));
  if (token !== undefined) args.push('--header', `Authorization: ${token}`);
  if (body !== undefined) args.push('--data', JSON.stringify(body));
  const child = spawn('curl', [...args, `https://${cluster.endpoints[0]}/${path}`]);
  let out = '';
  child.stdout.on('data', (chunk: Buffer) => (out += chunk.toString()));
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', () => {
      log(`${path} ${JSON.stringify(body)}\n${out}\n`);
      const at = out.lastIndexOf('\n');
      resolve({ status: out.slice(at + 1), text: out.slice(0, at).trim() });
    });
  });
}
