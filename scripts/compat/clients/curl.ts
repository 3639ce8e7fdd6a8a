/** curl at the JSON API and the pages, with a certificate, and with tokens of users. */
import { spawn } from 'node:child_process';
import type { Client, Log } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { base64 } from '../gateway.ts';
import { password } from '../guard.ts';
import { Checks } from '../tell.ts';
import { step } from '../workshop.ts';

interface Asked {
  readonly path: string;
  /** JSON to post. */
  readonly body?: unknown;
  readonly token?: string | undefined;
  readonly certificate?: false;
}

export const curl: Client = {
  name: 'tls-curl',
  version: 'installed',
  what: 'the JSON API and pages, with a certificate and tokens',
  members: 1,
  guard: 'user',
  prepare: async () => {
    await step('curl', ['--version']);
    return async (cluster, log) => {
      const checks = new Checks();
      const tokens = new Map<string, string>([['stranger', 'none.1']]);
      const check = async (path: string, body?: unknown, user = ''): Promise<void> => {
        const name = `${user} ${path} ${JSON.stringify(body) ?? ''}`.trim();
        await checks.check(name, async () => shown(await ask({ path, body, token: tokens.get(user) }, cluster, log)));
      };
      const login = (name: string, word: string): unknown => ({ name, password: word });

      for (const page of ['health', 'livez', 'readyz', 'version']) await check(page);
      await checks.check('health, without a certificate', () =>
        ask({ path: 'health', certificate: false }, cluster, log).then(({ status }) => status),
      );
      await check('v3/auth/authenticate', login('app', 'wrong'));
      await check('v3/auth/authenticate', login('nobody', password));
      for (const user of ['root', 'app']) {
        const { said } = await ask({ path: 'v3/auth/authenticate', body: login(user, password) }, cluster, log);
        tokens.set(user, String((JSON.parse(said) as { readonly token?: string }).token));
      }
      const [key, value] = [base64('a'), base64('1')];
      for (const user of ['', 'stranger', 'app', 'root']) {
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

interface Answer {
  /** 000 if there is none. */
  readonly status: string;
  readonly said: string;
}

/** Without ids, revisions, tokens and the patch release, and without fields that etcd 3.7 has no more or never had. */
function shown({ status, said }: Answer): string {
  try {
    const {
      header: _,
      token,
      error: __,
      leasehold: ___,
      ...rest
    } = JSON.parse(said.replace(/("etcdserver":"\d+\.\d+)\.\d+/, '$1')) as Readonly<Record<string, unknown>>;
    const sorted = Object.fromEntries(Object.entries(rest).sort());
    return `${status} ${JSON.stringify(sorted)}${token === undefined ? '' : ' and a token'}`;
  } catch {
    return `${status} ${said}`;
  }
}

function ask({ path, body, token, certificate }: Asked, cluster: Cluster, log: Log): Promise<Answer> {
  const { cacert, cert, key } = cluster.guarded?.files ?? {};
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
      resolve({ status: out.slice(at + 1), said: out.slice(0, at).trim() });
    });
  });
}
