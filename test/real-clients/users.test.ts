/**
 * Users and roles beside the etcd that we announce ourselves as: what its etcdctl prints, and random changes and reads in random names, with
 * codes, texts and revisions. Skipped where that etcd is not built.
 * @module-tag slow
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { userLines } from '../../scripts/compat/clients/etcdctl-user-lines.ts';
import { Prng } from '../../src/base/prng.ts';
import { wireType } from '../../src/wire/codec.ts';
import { codes } from '../../src/wire/errors.ts';
import { type Line, lineTo } from '../cluster/wire.ts';
import type { Status } from '../services/wire-client.ts';
import { EtcdCluster, type Target } from '../support/etcd-cluster.ts';
import { judge } from '../support/etcd-programs.ts';
import { told } from './judges-etcdctl.ts';
import { startOurs } from './targets.ts';

let targets: readonly Target[] = [];
const cheap = ['--bcrypt-cost=4'];
const typed = userLines.filter(({ input }) => input === undefined).map(({ text }) => text.replace('etcdctl ', ''));

beforeAll(async () => {
  if (judge !== undefined)
    targets = await Promise.all([startOurs({ members: 1, flags: cheap }), EtcdCluster.start(cheap, 1)]);
});
afterAll(async () => {
  await Promise.all(targets.map((target) => target.stop()));
});

test.each(typed)('etcdctl %s', { tags: ['etcd'] }, async (line) => {
  const words = line.split(' ').map((word) => (word === "''" ? '' : word));
  const [ours, etcd] = await Promise.all(targets.map((target) => told(target, words)));
  expect(ours).toBe(etcd);
});

interface Reply {
  readonly code: string;
  readonly text: string;
  readonly said: unknown;
}

/** A cluster as one who calls it in several names. */
class Side {
  readonly #line: Line;
  readonly #tokens = new Map<string, string>();

  constructor(target: Target) {
    this.#line = lineTo(target.endpoints[0] as string);
  }

  async call(path: string, message: object, user = ''): Promise<Reply> {
    const name = path.slice(path.lastIndexOf('/') + 1);
    const type = path.includes('.Auth/') && !name.startsWith('Auth') ? `Auth${name}` : name;
    const own: Record<string, string> = { LeaseGrant: 'LeaseGrant', Compact: 'Compaction' };
    const request = wireType<object>(`etcdserverpb.${own[type] ?? type}Request`);
    const answer = wireType<{ header?: unknown }>(`etcdserverpb.${own[type] ?? type}Response`);
    const token = this.#tokens.get(user);
    try {
      const metadata = token === undefined ? {} : { token };
      const { header: _, ...said } = await this.#line.client.call(path, request, answer, message, metadata);
      return { code: 'OK', text: '', said };
    } catch (error) {
      const { code, text } = error as Status;
      const name = Object.entries(codes).find(([, number]) => number === code)?.[0] ?? String(code);
      return { code: name, text, said: undefined };
    }
  }

  /** Shows the password. */
  async login(name: string, password: string): Promise<Reply> {
    const reply = await this.call('/etcdserverpb.Auth/Authenticate', { name, password });
    const { token } = (reply.said ?? {}) as { token?: string };
    if (token !== undefined) this.#tokens.set(name, token);
    return { ...reply, said: token !== undefined };
  }

  close(): void {
    this.#line.close();
  }
}

describe('random calls', { tags: ['etcd'] }, () => {
  test('have the same codes, texts and answers', async () => {
    const sides = targets.map((target) => new Side(target));
    const both = async (step: (side: Side) => Promise<Reply>, what: string): Promise<Reply> => {
      const [ours, etcd] = await Promise.all(sides.map(step));
      expect(ours, what).toEqual(etcd);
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
    const draws: readonly (() => readonly [string, object])[] = [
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
      const status = await both((side) => side.call(auth('AuthStatus'), {}), `${i} status`);
      // Here a token outlives changes that do not concern its user, and ends with its password.
      if ((status.said as { enabled?: boolean }).enabled === true)
        await both((side) => side.login(user, 'p'), `${i} ${user}`);
      const [path, message] = prng.pick(draws)();
      const reply = await both(
        (side) => side.call(path, message, user),
        `${i} ${user} ${path} ${JSON.stringify(message)}`,
      );
      if (reply.code === 'OK') done++;
    }
    for (const side of sides) side.close();
    expect(done).toBeGreaterThan(300);
  }, 120_000);
});
