/** Tests registering, listing and watching instances against a real member, in each layout. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client, type Instance, type Layout } from '../../../src/client/client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;
let namespaceCount = 0;

beforeAll(async () => {
  target = await startTarget();
});
afterAll(() => target.stop());
beforeEach(() => {
  client = new Client({ endpoints: target.endpoints, namespace: `/registry${namespaceCount++}/` });
  return () => client.close();
});

const addrs = (instances: readonly Instance[] | undefined): readonly string[] | undefined =>
  instances?.map(({ addr }) => addr);

test('lists instances with all their fields until they are closed', async () => {
  const registry = client.registry({ ttl: '10s' });
  expect(await registry.instances('users')).toEqual([]);
  const one = await registry.register('users', { addr: 'h:1', metadata: { zone: 'a' } });
  await using two = await registry.register('users', { addr: 'h:2', id: 'e2' });
  await using _elsewhere = await registry.register('users2', { addr: 'h:3' });
  expect(await registry.instances('users')).toEqual([
    { ...expectedInstance('e2', 'h:2'), lease: two.lease },
    { ...expectedInstance('h:1', 'h:1'), metadata: { zone: 'a' }, lease: one.lease },
  ]);
  await one.update({ addr: 'h:1', metadata: { zone: 'b' } });
  expect((await registry.instances('users'))[1]?.metadata).toEqual({ zone: 'b' });
  await one.close();
  expect(addrs(await registry.instances('users'))).toEqual(['h:2']);
});

function expectedInstance(id: string, addr: string): Omit<Instance, 'lease'> {
  return { service: 'users', id, addr, metadata: undefined, version: '', endpoints: [], key: `users/${id}` };
}

test('skips entries that are not instances', async () => {
  const registry = client.registry();
  await client.put('users/', 'x');
  await client.put('users/b', Uint8Array.of(0xff));
  await client.put('users/c', '{"Addr":"h:9"}');
  expect((await registry.instances('users')).map(({ id, addr, lease }) => [id, addr, lease])).toEqual([
    ['c', 'h:9', 0n],
  ]);
});

test('go-zero: the key contains the lease id and changes with it', async () => {
  const registry = client.registry({ format: 'go-zero', ttl: '10s' });
  await using registration = await registry.register('users.rpc', { addr: 'h:1' });
  const first = registration.lease as bigint;
  expect(registration.key).toBe(`users.rpc/${first}`);
  expect((await client.get(`users.rpc/${first}`))?.text).toBe('h:1');
  await client.revoke(first);
  await expect.poll(() => registration.registered && registration.lease !== first, { timeout: 10_000 }).toBe(true);
  expect((await registry.instances('users.rpc')).map(({ key, addr }) => [key, addr])).toEqual([
    [`users.rpc/${registration.lease}`, 'h:1'],
  ]);
});

test('Kratos: supports the default and a custom prefix', async () => {
  for (const prefix of [undefined, 'mine/']) {
    const registry = client.registry({ format: 'kratos', prefix });
    await using _registration = await registry.register('users', { addr: 'h:1', id: 'e1', version: 'v2' });
    expect(await client.get(`${prefix ?? '/microservices/'}users/e1`)).toBeDefined();
    expect(await registry.instances('users')).toMatchObject([
      { id: 'e1', addr: 'h:1', version: 'v2', endpoints: ['grpc://h:1'] },
    ]);
  }
});

test.each(['grpc-naming', 'go-zero', 'kratos'] as const)('%s: a nested service keeps its instances', async (format) => {
  const registry = client.registry({ format });
  await using _user = await registry.register('users', { addr: 'h:1' });
  await using _admin = await registry.register('users/admin', { addr: 'h:2' });
  await using _chosen = await registry.register('users/admin', { addr: 'h:3', id: '3' });
  expect(addrs(await registry.instances('users'))).toEqual(['h:1']);
  expect(addrs(await registry.instances('users/admin'))?.toSorted()).toEqual(['h:2', 'h:3']);
  const underPrefix = client.registry({ format, prefix: format === 'kratos' ? '/microservices/users/' : 'users/' });
  expect(await underPrefix.instances('admin')).toHaveLength(format === 'kratos' ? 0 : 2);
});

test.each(['grpc-naming', 'kratos'] as const)('%s: an id or address may contain slashes', async (format) => {
  const registry = client.registry({ format });
  await using _id = await registry.register('users', { addr: 'h:1', id: 'admin/h:1' });
  await using _addr = await registry.register('users', { addr: 'h:2/api' });
  expect((await registry.instances('users')).map(({ id }) => id)).toEqual(['admin/h:1', 'h:2/api']);
  expect(await registry.instances('users/admin')).toEqual([]);
  expect(await registry.instances('users/h:2')).toEqual([]);
});

test('an instance from Go stays listed if its id contains a slash', async () => {
  for (const id of ['eu/1', 'eu/h:1', 'unix:///run/h']) {
    await client.put(`users/${id}`, '{"Op":0,"Addr":"h:1","Metadata":null}');
  }
  expect((await client.registry().instances('users')).map(({ id }) => id)).toEqual(['eu/1', 'eu/h:1', 'unix:///run/h']);
});

test('watch reports nothing of a nested service', async () => {
  const registry = client.registry();
  const gone: string[] = [];
  const lists = registry.watch('users', { gone: ({ addr }) => gone.push(addr) });
  const early = await registry.register('users/admin', { addr: 'h:2' });
  expect((await lists.next()).value).toEqual([]);
  const next = lists.next();
  await using _late = await registry.register('users/admin', { addr: 'h:3' });
  await early.close();
  await using _user = await registry.register('users', { addr: 'h:1' });
  expect(addrs((await next).value ?? undefined)).toEqual(['h:1']);
  expect(gone).toEqual([]);
  await lists.return();
});

test('supports a custom layout', async () => {
  const layout: Layout = {
    prefix: 'svc:',
    idOf: ({ addr }) => addr,
    encode: (_service, id) => id,
    decode: (_service, bytes) => ({ addr: new TextDecoder().decode(bytes) }),
  };
  const registry = client.registry({ format: layout });
  await using _registration = await registry.register('users', { addr: 'h:1' });
  expect((await client.get('svc:users/h:1'))?.text).toBe('h:1');
  expect(addrs(await registry.instances('users'))).toEqual(['h:1']);
});

test('watch yields the full list after each change until its signal aborts', async () => {
  const registry = client.registry({ ttl: '10s' });
  const stop = new AbortController();
  const lists = registry.watch('users', { signal: stop.signal });
  const next = async (): Promise<readonly string[] | undefined> => addrs((await lists.next()).value ?? undefined);
  expect(await next()).toEqual([]);
  const one = await registry.register('users', { addr: 'h:1' });
  expect(await next()).toEqual(['h:1']);
  const two = await registry.register('users', { addr: 'h:2' });
  await one.close();
  // A slow consumer gets only the latest list.
  let list = await next();
  if (list?.length === 2) list = await next();
  expect(list).toEqual(['h:2']);
  const { revision } = await client.put('users/h:3', '{"Addr":"h:3"}');
  await client.put('users/h:4', '{"Addr":"h:4"}');
  await client.compact(revision);
  for (list = await next(); list?.length !== 3; list = await next()) expect(list).toContain('h:2');
  await two.close();
  expect(await next()).toEqual(['h:3', 'h:4']);
  stop.abort();
  expect(await next()).toBeUndefined();
});

test('rejects an empty service name or address', async () => {
  const registry = client.registry();
  const invalid = { code: 'invalid_argument' };
  await expect(registry.register('', { addr: 'h:1' })).rejects.toMatchObject(invalid);
  await expect(registry.register('users', { addr: '' })).rejects.toMatchObject(invalid);
  await expect(registry.instances('')).rejects.toMatchObject(invalid);
  await expect(registry.watch('').next()).rejects.toMatchObject(invalid);
});

test('watch throws when the client is closed', async () => {
  const lists = client.registry().watch('users');
  await lists.next();
  const next = lists.next();
  await client.close();
  await expect(next).rejects.toMatchObject({ code: 'closed' });
  await expect(client.registry().watch('users').next()).rejects.toMatchObject({ code: 'closed' });
});
