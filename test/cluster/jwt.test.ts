/**
 * JSON Web Tokens on three real members with one pair of keys: one member's token is good on all. With the etcd that we announce ourselves
 * as, if it is built: its etcdctl logs in, and either side takes the other's tokens.
 * @module-tag slow
 */
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Sparse, WireType } from '../../src/wire/codec.ts';
import { wire } from '../../src/wire/messages.ts';
import { told } from '../real-clients/judges-etcdctl.ts';
import { startOurs } from '../real-clients/targets.ts';
import { bytes, type WireClient } from '../services/wire-client.ts';
import { EtcdCluster, type Target } from '../support/etcd-cluster.ts';
import { judge } from '../support/etcd-programs.ts';
import { tempDir } from '../support/temp.ts';
import { type Line, lineTo } from './wire.ts';

const home = tempDir('leasehold-jwt-');
const lines = new Map<string, Line>();
let ours: Target;
let etcd: Target | undefined;

beforeAll(async () => {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  writeFileSync(join(home, 'key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(join(home, 'pub'), publicKey.export({ type: 'spki', format: 'pem' }));
  const flags = ['--bcrypt-cost=4', `--auth-token=jwt,pub-key=${home}/pub,priv-key=${home}/key,sign-method=RS256`];
  ours = await startOurs({ flags });
  if (judge !== undefined) etcd = await EtcdCluster.start(flags, 1);
  for (const target of [ours, etcd]) if (target !== undefined) await addUsers(target.endpoints[0] as string);
});
afterAll(async () => {
  for (const line of lines.values()) line.close();
  await Promise.all([ours?.stop(), etcd?.stop()]);
});

function clientOf(endpoint: string): WireClient {
  const line = lines.get(endpoint) ?? lineTo(endpoint);
  lines.set(endpoint, line);
  return line.client;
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
  const answer = await clientOf(endpoint).raw('/etcdserverpb.KV/Put', request, { token });
  return 'code' in answer ? answer.text : 'OK';
}

test('a token of one member is good on all', async () => {
  // A member that has not applied AuthEnable yet ignores tokens. A login waits for that.
  for (const endpoint of ours.endpoints) await login(endpoint);
  for (const from of ours.endpoints) {
    const token = await login(from);
    expect(token.split('.')).toHaveLength(3);
    for (const to of ours.endpoints) expect(await put(to, token)).toBe('OK');
    expect(await put(from, token.replace(/\.\w/, '.x'))).toBe('etcdserver: invalid auth token');
  }
});

test('etcdctl logs in, and shows a token that it is given', { tags: ['etcd'] }, async () => {
  expect(await told(ours, ['--user=root:pw', 'put', 'a', 'v'])).toBe('OK\nexit 0');
  const token = await login(ours.endpoints[0] as string);
  expect(await told(ours, [`--auth-jwt-token=${token}`, 'get', 'a'])).toBe('a\nv\nexit 0');
  expect(await told(ours, [`--auth-jwt-token=${token}x`, 'get', 'a'])).toMatch('invalid auth token');
});

test('etcd takes the token of a member, and a member that of etcd', { tags: ['etcd'] }, async () => {
  const [here = '', there = ''] = [ours, etcd].map((target) => target?.endpoints[0]);
  expect(await put(there, await login(here))).toBe('OK');
  expect(await put(here, await login(there))).toBe('OK');
});
