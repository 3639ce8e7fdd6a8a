/**
 * Users on three real members: a token that one has made is good on all, and after a restart; followers pass on who calls.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Sparse, WireType } from '../../src/wire/codec.ts';
import { wire } from '../../src/wire/messages.ts';
import { startOurs } from '../real-clients/targets.ts';
import { bytes, type WireClient } from '../services/wire-client.ts';
import { type Line, lineTo } from './wire.ts';

let target: Awaited<ReturnType<typeof startOurs>>;
let lines: readonly Line[] = [];

beforeAll(async () => {
  target = await startOurs({ flags: ['--bcrypt-cost=4'] });
  lines = target.endpoints.map(lineTo);
});
afterAll(async () => {
  for (const line of lines) line.close();
  await target.stop();
});

const clientOf = (member: number): WireClient => (lines[member] as Line).client;

function auth<T>(member: number, method: string, request: WireType<T>, message: Sparse<T>, headers = {}) {
  return clientOf(member).call(`/etcdserverpb.Auth/${method}`, request, wire.AuthenticateResponse, message, headers);
}

function put(member: number, key: string, token: string): Promise<string> {
  const request = wire.PutRequest.encode({ key: bytes(key), value: bytes('v') });
  return clientOf(member)
    .raw('/etcdserverpb.KV/Put', request, { token })
    .then((answer) => ('code' in answer ? answer.text : 'OK'));
}

test('a token is good on every member, until its password is changed', async () => {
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
