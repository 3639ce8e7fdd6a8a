/** Tests the resolver with the installed grpc-js, real channels and real servers. */
import * as grpc from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client, registerGrpcResolver } from '../../../src/client/client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;
let namespaceCount = 0;
const resources: { close(): void }[] = [];

beforeAll(async () => {
  target = await startTarget();
});
afterAll(() => target.stop());
beforeEach(() => {
  client = new Client({ endpoints: target.endpoints, namespace: `/resolver${namespaceCount++}/` });
});
afterEach(async () => {
  for (const one of resources.splice(0).reverse()) one.close();
  await client.close();
});

const method = { path: '/test.Names/Who', requestStream: false, responseStream: false } as const;
const bytes = (value: Buffer): Buffer => value;

/** Starts a server that responds with its own address. */
async function serve(): Promise<string> {
  const server = new grpc.Server();
  let addr = '';
  const codec = {
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  };
  server.addService(
    { who: { ...method, ...codec } },
    { who: (_call: unknown, callback: grpc.sendUnaryData<Buffer>) => callback(null, Buffer.from(addr)) },
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  addr = `127.0.0.1:${port}`;
  resources.push({ close: () => server.forceShutdown() });
  return addr;
}

const roundRobin = { 'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }) };

/** Returns a function that calls the service, and resolves to the responder's address or the error status. */
function createCaller(name: string, config: grpc.ChannelOptions = roundRobin): (waitMs?: number) => Promise<string> {
  const stub = new grpc.Client(name, grpc.credentials.createInsecure(), config);
  resources.push(stub);
  return (waitMs) =>
    new Promise((resolve) => {
      const options = waitMs === undefined ? {} : { deadline: Date.now() + waitMs };
      const metadata = new grpc.Metadata({ waitForReady: waitMs !== undefined });
      stub.makeUnaryRequest(method.path, bytes, bytes, Buffer.from(''), metadata, options, (error, response) =>
        resolve(error === null ? String(response) : `${grpc.status[error.code]}: ${error.details}`),
      );
    });
}

/** Waits until several consecutive calls reach exactly the given servers. */
async function expectResponders(call: () => Promise<string>, addrs: readonly string[]): Promise<void> {
  const expected = [...addrs].sort();
  await expect
    .poll(async () => [...new Set([await call(), await call(), await call(), await call()])].sort(), {
      timeout: 15_000,
    })
    .toEqual(expected);
}

test('the installed grpc-js has the APIs that the resolver needs', () => {
  const { experimental } = grpc;
  expect(typeof experimental.registerResolver).toBe('function');
  expect(experimental.splitHostPort('[::1]:5')).toEqual({ host: '::1', port: 5 });
  expect(experimental.splitHostPort('a:5')).toEqual({ host: 'a', port: 5 });
});

test('endpoints follow instances as they come and go', async () => {
  registerGrpcResolver(client);
  const registry = client.registry({ ttl: '10s' });
  const call = createCaller('leasehold:///users');
  const [a, b] = [await serve(), await serve()];
  const one = await registry.register('users', { addr: a });
  expect(await call(20_000)).toBe(a);
  await using _two = await registry.register('users', { addr: b });
  await expectResponders(call, [a, b]);
  await client.put('users/no-address', '{"Addr":"nowhere"}');
  await one.close();
  await expectResponders(call, [b]);
});

test('calls fail immediately while there are no instances', async () => {
  registerGrpcResolver(client, { scheme: 'kratos', registry: { format: 'kratos', ttl: '10s' } });
  const registry = client.registry({ format: 'kratos', ttl: '10s' });
  const none = 'UNAVAILABLE: no instances of users: none is registered';
  // The default policy, pick_first, stays with its first working connection.
  for (const config of [roundRobin, {}]) {
    const call = createCaller('kratos:///users', config);
    expect(await call()).toBe(none);
    const addr = await serve();
    const registration = await registry.register('users', { addr });
    await expectResponders(call, [addr]);
    await registration.close();
    await expectResponders(call, [config === roundRobin ? none : addr]);
  }
});

test('channels keep their last known instances while the cluster is down', {
  tags: ['slow'],
}, async () => {
  registerGrpcResolver(client, { registry: client.registry({ ttl: '60s' }) });
  const call = createCaller('leasehold:///users');
  const addr = await serve();
  await client.put('users/a', JSON.stringify({ Addr: addr }));
  await expectResponders(call, [addr]);
  await target.kill(0);
  try {
    for (let calls = 0; calls < 5; calls++) expect(await call()).toBe(addr);
    expect(await createCaller('leasehold:///others')()).toMatch(/^UNAVAILABLE: .*others/);
  } finally {
    await target.restart(0);
  }
  const second = await serve();
  await client.put('users/b', JSON.stringify({ Addr: second }));
  await expectResponders(call, [addr, second]);
});

test('channels keep their instances after the client is closed', async () => {
  registerGrpcResolver(client);
  const call = createCaller('leasehold:///users');
  const addr = await serve();
  await client.put('users/a', JSON.stringify({ Addr: addr }));
  await expectResponders(call, [addr]);
  await client.close();
  for (let calls = 0; calls < 5; calls++) expect(await call()).toBe(addr);
});

test('rejects an invalid scheme', () => {
  expect(() => registerGrpcResolver(client, { scheme: 'No Scheme' })).toThrow(/is not a valid URI scheme/);
});

test('does not call the instances of a nested service', async () => {
  registerGrpcResolver(client);
  await using _admin = await client.registry().register('users/admin', { addr: await serve() });
  expect(await createCaller('leasehold:///users')()).toMatch(/^UNAVAILABLE: .*none is registered/);
});
