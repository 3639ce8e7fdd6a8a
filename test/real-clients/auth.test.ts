/**
 * Compares authentication with the reference etcd: etcdctl's output, and the results of random requests by random
 * users. Skipped if the reference etcd is not built.
 * @module-tag slow
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { userLines } from '../../scripts/compat/clients/etcdctl-user-lines.ts';
import { Prng } from '../../src/base/prng.ts';
import { wireType } from '../../src/server/api/wire/codec.ts';
import { codes } from '../../src/transport/rpc/status.ts';
import { type GrpcConnection, openConnection } from '../cluster/support/helpers.ts';
import type { Status } from '../server/api/wire-client.ts';
import { startEtcd, type Target } from '../support/etcd-cluster.ts';
import { referenceEtcd } from '../support/etcd-programs.ts';
import { runReferenceEtcdctl } from './run-reference-etcdctl.ts';
import { startLeasehold } from './targets.ts';

let targets: readonly Target[] = [];
const fastBcrypt = ['--bcrypt-cost=4'];
const commandLines = userLines
  .filter(({ input }) => input === undefined)
  .map(({ text }) => text.replace('etcdctl ', ''));

beforeAll(async () => {
  if (referenceEtcd !== undefined) {
    targets = await Promise.all([
      startLeasehold({ members: 1, flags: [...fastBcrypt, etcdRevisions] }),
      startEtcd(fastBcrypt, 1),
    ]);
  }
});
afterAll(async () => {
  await Promise.all(targets.map((target) => target.stop()));
});

test.each(commandLines)('etcdctl %s', { tags: ['etcd'] }, async (line) => {
  const words = line.split(' ').map((word) => (word === "''" ? '' : word));
  const [ours, etcd] = await Promise.all(targets.map((target) => runReferenceEtcdctl(target, words)));
  expect(ours).toBe(etcd);
});

interface Reply {
  readonly code: string;
  readonly text: string;
  readonly body: unknown;
}

/** A connection to one cluster, with a token for each user. */
class ClusterClient {
  readonly #connection: GrpcConnection;
  readonly #tokens = new Map<string, string>();

  constructor(target: Target) {
    this.#connection = openConnection(target.endpoints[0] as string);
  }

  async call(path: string, message: object, user = ''): Promise<Reply> {
    const name = path.slice(path.lastIndexOf('/') + 1);
    const type = path.includes('.Auth/') && !name.startsWith('Auth') ? `Auth${name}` : name;
    const typeNames: Record<string, string> = { LeaseGrant: 'LeaseGrant', Compact: 'Compaction' };
    const request = wireType<object>(`etcdserverpb.${typeNames[type] ?? type}Request`);
    const response = wireType<{ header?: unknown }>(`etcdserverpb.${typeNames[type] ?? type}Response`);
    const token = this.#tokens.get(user);
    try {
      const metadata = token === undefined ? {} : { token };
      const { header: _, ...body } = await this.#connection.client.call(path, request, response, message, metadata);
      return { code: 'OK', text: '', body };
    } catch (error) {
      const { code, text } = error as Status;
      const name = Object.entries(codes).find(([, number]) => number === code)?.[0] ?? String(code);
      return { code: name, text, body: undefined };
    }
  }

  /** Authenticates and stores the token. */
  async login(name: string, password: string): Promise<Reply> {
    const reply = await this.call('/etcdserverpb.Auth/Authenticate', { name, password });
    const { token } = (reply.body ?? {}) as { token?: string };
    if (token !== undefined) this.#tokens.set(name, token);
    return { ...reply, body: token !== undefined };
  }

  close(): void {
    this.#connection.close();
  }
}

describe('random calls', { tags: ['etcd'] }, () => {
  test('have the same codes, messages and responses', async () => {
    const clients = targets.map((target) => new ClusterClient(target));
    const both = async (step: (client: ClusterClient) => Promise<Reply>, label: string): Promise<Reply> => {
      const [ours, etcd] = await Promise.all(clients.map(step));
      expect(ours, label).toEqual(etcd);
      return ours as Reply;
    };
    const prng = new Prng(7, 'users');
    const users = ['root', 'u1', 'u2', 'u3', ''];
    const roles = ['root', 'r1', 'r2', 'r3', ''];
    const keys = ['a', 'b', 'c', 'd', 'e'];
    const ends = ['', '', '\0', 'c', 'e'];
    const key = () => Buffer.from(prng.pick(keys));
    const rangeEnd = () => Buffer.from(prng.pick(ends));
    const auth = (name: string) => `/etcdserverpb.Auth/${name}`;
    const generators: readonly (() => readonly [string, object])[] = [
      () => [auth('UserAdd'), { name: prng.pick(users), password: 'p' }],
      () => [auth('UserAdd'), { name: prng.pick(users), password: 'p' }],
      () => [auth('UserDelete'), { name: prng.pick(users) }],
      () => [auth('UserGet'), { name: prng.pick(users) }],
      () => [auth('UserList'), {}],
      () => [auth('UserGrantRole'), { user: prng.pick(users), role: prng.pick(roles) }],
      () => [auth('UserGrantRole'), { user: prng.pick(users), role: prng.pick(roles) }],
      () => [auth('UserRevokeRole'), { name: prng.pick(users), role: prng.pick(roles) }],
      () => [auth('RoleAdd'), { name: prng.pick(roles) }],
      () => [auth('RoleAdd'), { name: prng.pick(roles) }],
      () => [auth('RoleGet'), { role: prng.pick(roles) }],
      () => [auth('RoleList'), {}],
      () => [auth('RoleDelete'), { role: prng.pick(roles) }],
      () => [
        auth('RoleGrantPermission'),
        { name: prng.pick(roles), perm: { permType: prng.below(3), key: key(), rangeEnd: rangeEnd() } },
      ],
      () => [auth('RoleRevokePermission'), { role: prng.pick(roles), key: key(), rangeEnd: rangeEnd() }],
      () => [auth('AuthStatus'), {}],
      () => [auth(prng.chance(0.7) ? 'AuthEnable' : 'AuthDisable'), {}],
      () => ['/etcdserverpb.KV/Range', { key: key(), rangeEnd: rangeEnd(), countOnly: true }],
      () => ['/etcdserverpb.KV/Put', { key: key(), prevKv: prng.chance(0.3) }],
      () => ['/etcdserverpb.KV/DeleteRange', { key: key(), rangeEnd: rangeEnd(), prevKv: prng.chance(0.3) }],
      () => [
        '/etcdserverpb.KV/Txn',
        {
          compare: [{ key: key(), version: 0 }],
          success: [{ requestPut: { key: key() } }],
          failure: [{ requestRange: { key: key(), rangeEnd: rangeEnd(), countOnly: true } }],
        },
      ],
    ];
    let done = 0;
    for (let i = 0; i < 1_000; i++) {
      const user = prng.pick(['root', 'root', 'u1', 'u2', 'u3']);
      const status = await both((client) => client.call(auth('AuthStatus'), {}), `${i} status`);
      // Log in each time, because token lifetimes differ: in leasehold, a token survives unrelated changes, but not a
      // password change.
      if ((status.body as { enabled?: boolean }).enabled === true) {
        await both((client) => client.login(user, 'p'), `${i} ${user}`);
      }
      const [path, message] = prng.pick(generators)();
      const reply = await both(
        (client) => client.call(path, message, user),
        `${i} ${user} ${path} ${JSON.stringify(message)}`,
      );
      if (reply.code === 'OK') done++;
    }
    for (const client of clients) client.close();
    expect(done).toBeGreaterThan(300);
  }, 120_000);
});
