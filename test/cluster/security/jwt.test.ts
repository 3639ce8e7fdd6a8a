/**
 * JWT authentication on three real members that share a key pair. If etcd 3.7 is built, also tests etcdctl and the
 * exchange of tokens with etcd.
 * @module-tag slow
 */
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Sparse, WireType } from '../../../src/server/api/wire/codec.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { runReferenceEtcdctl } from '../../real-clients/run-reference-etcdctl.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { bytes, type WireClient } from '../../server/api/wire-client.ts';
import { startEtcd, type Target } from '../../support/etcd-cluster.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, openConnection } from '../support/helpers.ts';

const home = tempDir('leasehold-jwt-');
const connections = new Map<string, GrpcConnection>();
let ours: Target;
let etcd: Target | undefined;

beforeAll(async () => {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  writeFileSync(join(home, 'key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(join(home, 'pub'), publicKey.export({ type: 'spki', format: 'pem' }));
  const flags = ['--bcrypt-cost=4', `--auth-token=jwt,pub-key=${home}/pub,priv-key=${home}/key,sign-method=RS256`];
  ours = await startLeasehold({ flags });
  if (referenceEtcd !== undefined) etcd = await startEtcd(flags, 1);
  for (const target of [ours, etcd]) if (target !== undefined) await addUsers(target.endpoints[0] as string);
});
afterAll(async () => {
  for (const connection of connections.values()) connection.close();
  await Promise.all([ours?.stop(), etcd?.stop()]);
});

function clientOf(endpoint: string): WireClient {
  const connection = connections.get(endpoint) ?? openConnection(endpoint);
  connections.set(endpoint, connection);
  return connection.client;
}

async function auth<T>(endpoint: string, method: string, request: WireType<T>, message: Sparse<T>): Promise<string> {
  const path = `/etcdserverpb.Auth/${method}`;
  return (await clientOf(endpoint).call(path, request, wire.AuthenticateResponse, message)).token;
}

async function addUsers(endpoint: string): Promise<void> {
  await auth(endpoint, 'UserAdd', wire.AuthUserAddRequest, { name: 'root', password: 'pw' });
  await auth(endpoint, 'RoleAdd', wire.AuthRoleAddRequest, { name: 'root' });
  await auth(endpoint, 'UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'root', role: 'root' });
  await auth(endpoint, 'AuthEnable', wire.AuthEnableRequest, {});
}

function login(endpoint: string): Promise<string> {
  return auth(endpoint, 'Authenticate', wire.AuthenticateRequest, { name: 'root', password: 'pw' });
}

async function put(endpoint: string, token: string): Promise<string> {
  const request = wire.PutRequest.encode({ key: bytes('a'), value: bytes('v') });
  const response = await clientOf(endpoint).raw('/etcdserverpb.KV/Put', request, { token });
  return 'code' in response ? response.text : 'OK';
}

test('a token from one member is valid on all', async () => {
  // A member that has not applied AuthEnable yet ignores tokens. A login waits for that.
  for (const endpoint of ours.endpoints) await login(endpoint);
  for (const from of ours.endpoints) {
    const token = await login(from);
    expect(token.split('.')).toHaveLength(3);
    for (const to of ours.endpoints) expect(await put(to, token)).toBe('OK');
    expect(await put(from, token.replace(/\.\w/, '.x'))).toBe('etcdserver: invalid auth token');
  }
});

test('etcdctl logs in with a password or a token', { tags: ['etcd'] }, async () => {
  expect(await runReferenceEtcdctl(ours, ['--user=root:pw', 'put', 'a', 'v'])).toBe('OK\nexit 0');
  const token = await login(ours.endpoints[0] as string);
  expect(await runReferenceEtcdctl(ours, [`--auth-jwt-token=${token}`, 'get', 'a'])).toBe('a\nv\nexit 0');
  expect(await runReferenceEtcdctl(ours, [`--auth-jwt-token=${token}x`, 'get', 'a'])).toMatch('invalid auth token');
});

test('etcd and leasehold accept each other’s tokens', { tags: ['etcd'] }, async () => {
  const [ourEndpoint = '', etcdEndpoint = ''] = [ours, etcd].map((target) => target?.endpoints[0]);
  expect(await put(etcdEndpoint, await login(ourEndpoint))).toBe('OK');
  expect(await put(ourEndpoint, await login(etcdEndpoint))).toBe('OK');
});
