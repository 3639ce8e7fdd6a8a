/**
 * Authentication on three real members: tokens are valid on every member and after a restart, and followers forward the
 * caller's identity.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Sparse, WireType } from '../../../src/server/api/wire/codec.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { bytes, type WireClient } from '../../server/api/wire-client.ts';
import { type GrpcConnection, openConnection } from '../support/helpers.ts';

let target: Awaited<ReturnType<typeof startLeasehold>>;
let connections: readonly GrpcConnection[] = [];

beforeAll(async () => {
  target = await startLeasehold({ flags: ['--bcrypt-cost=4'] });
  connections = target.endpoints.map(openConnection);
});
afterAll(async () => {
  for (const connection of connections) connection.close();
  await target.stop();
});

const clientOf = (member: number): WireClient => (connections[member] as GrpcConnection).client;

function auth<T>(member: number, method: string, request: WireType<T>, message: Sparse<T>, headers = {}) {
  return clientOf(member).call(`/etcdserverpb.Auth/${method}`, request, wire.AuthenticateResponse, message, headers);
}

function put(member: number, key: string, token: string): Promise<string> {
  const request = wire.PutRequest.encode({ key: bytes(key), value: bytes('v') });
  return clientOf(member)
    .raw('/etcdserverpb.KV/Put', request, { token })
    .then((response) => ('code' in response ? response.text : 'OK'));
}

test('a token is valid on every member until the password changes', async () => {
  for (const name of ['root', 'ann']) await auth(0, 'UserAdd', wire.AuthUserAddRequest, { name, password: 'pw' });
  await auth(1, 'RoleAdd', wire.AuthRoleAddRequest, { name: 'r' });
  const perm = { permType: 2, key: bytes('a') };
  await auth(2, 'RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name: 'r', perm });
  await auth(0, 'UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'root', role: 'root' });
  await auth(0, 'UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'ann', role: 'r' });
  await auth(1, 'AuthEnable', wire.AuthEnableRequest, {});
  const login = (member: number, name: string) =>
    auth(member, 'Authenticate', wire.AuthenticateRequest, { name, password: 'pw' }).then(({ token }) => token);
  const [ann, root] = [await login(0, 'ann'), await login(1, 'root')];
  for (const member of [0, 1, 2]) {
    // A member that has not applied AuthEnable yet ignores tokens. A login waits for that.
    await login(member, 'ann');
    expect(await put(member, 'a', ann)).toBe('OK');
    expect(await put(member, 'b', ann)).toBe('etcdserver: permission denied');
    expect(await put(member, 'b', root)).toBe('OK');
  }
  // etcd forgot its users after some restarts.
  await target.kill(2);
  await target.restart(2);
  expect(await put(2, 'a', ann)).toBe('OK');
  const change = { name: 'ann', password: 'other' };
  await auth(0, 'UserChangePassword', wire.AuthUserChangePasswordRequest, change, { token: root });
  for (const member of [0, 1, 2]) expect(await put(member, 'a', ann)).toMatch(/invalid auth token|auth store is old/);
  const again = await auth(0, 'Authenticate', wire.AuthenticateRequest, change);
  for (const member of [0, 1, 2]) expect(await put(member, 'a', again.token)).toBe('OK');
});
