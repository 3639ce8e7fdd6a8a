/** A cluster of leasehold or etcd with authentication enabled, and root's access to it. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Json } from '../../../test/support/rpc-probe.ts';
import { Cluster, type Server } from '../cluster.ts';
import { password } from '../credentials.ts';
import { base64 } from '../gateway.ts';

export const tokenTypes = ['simple', 'JWT'] as const;
export type TokenType = (typeof tokenTypes)[number];

export interface AuthClusterOptions {
  readonly tokenType: TokenType;
  readonly ttlSeconds: number;
  readonly members?: number;
  readonly bcryptCost?: number;
}

/** Starts the cluster, runs `use`, and stops the cluster. */
export async function withAuthCluster<T>(
  server: Server,
  { tokenType, ttlSeconds, members = 1, bcryptCost = 4 }: AuthClusterOptions,
  use: (admin: Admin) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'compat-jwt-'));
  const keyFile = join(folder, 'key');
  writeFileSync(keyFile, randomBytes(32).toString('hex'));
  const jwtFlag = `--auth-token=jwt,sign-method=HS256,priv-key=${keyFile},ttl=${ttlSeconds}s`;
  const flags = [`--bcrypt-cost=${bcryptCost}`, tokenType === 'JWT' ? jwtFlag : `--auth-token-ttl=${ttlSeconds}`];
  let cluster: Cluster | undefined;
  try {
    cluster = await Cluster.start(server, { members, extraFlags: flags });
    const admin = new Admin(cluster);
    await admin.call('auth/user/add', { name: 'root', password });
    await admin.call('auth/user/grant', { user: 'root', role: 'root' });
    await admin.setAuth(true);
    return await use(admin);
  } finally {
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}

export class Admin {
  readonly cluster: Cluster;
  readonly endpoint: string;
  #authEnabled = false;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.endpoint = cluster.endpoints[0] as string;
  }

  /** Calls the JSON gateway as root. Logs in each time, because the tests invalidate tokens. */
  async call(path: string, request: object): Promise<Json> {
    return await this.post(path, request, await this.login('root'));
  }

  /** Returns undefined while authentication is disabled. */
  async login(name: string): Promise<string | undefined> {
    if (!this.#authEnabled) return undefined;
    return (await this.post('auth/authenticate', { name, password }))['token'] as string;
  }

  async setAuth(enabled: boolean): Promise<void> {
    await this.call(enabled ? 'auth/enable' : 'auth/disable', {});
    this.#authEnabled = enabled;
  }

  /** Adds a user and a role of this name, with access to the prefix `NAME/`. */
  async addUser(name: string): Promise<void> {
    await this.call('auth/user/add', { name, password });
    await this.call('auth/role/add', { name });
    await this.call('auth/role/grant', { name, perm: { permType: 'READWRITE', ...keysUnder(name) } });
    await this.call('auth/user/grant', { user: name, role: name });
  }

  /** Throws unless the call succeeds. */
  async post(path: string, request: object, token?: string): Promise<Json> {
    const response = await fetch(`http://${this.endpoint}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(request),
      headers: token === undefined ? {} : { authorization: token },
    });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return (await response.json()) as Json;
  }
}

/** The range of all keys that start with `NAME/`. */
export function keysUnder(name: string): { readonly key: string; readonly range_end: string } {
  return { key: base64(`${name}/`), range_end: base64(`${name}0`) };
}
