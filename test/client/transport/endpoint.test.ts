/** Tests endpoint parsing and Unix socket connections. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { parseEndpoint } from '../../../src/client/transport/endpoint.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';

test.each([
  ['127.0.0.1:2379', '127.0.0.1:2379', false],
  ['http://h:2379/', 'h:2379', false],
  ['HTTP://h:2379/v3', 'h:2379', false],
  ['https://h:2379', 'h:2379', true],
  ['[::1]:2379', '[::1]:2379', false],
  ['http://[fe80::1%eth0]:2379', '[fe80::1%eth0]:2379', false],
  ['dns:2379', 'dns:2379', false],
  ['unix:2379', 'unix:2379', false],
  ['unix:///run/etcd.sock', 'unix:/run/etcd.sock', false],
  ['unix://here:2379', 'unix:here:2379', false],
  ['unix:here.sock', 'unix:here.sock', false],
  ['unixs:///run/etcd.sock', 'unix:/run/etcd.sock', true],
])('%s', (endpoint, target, secure) => {
  expect(parseEndpoint(endpoint, false)).toEqual({ endpoint, target, secure });
});

test.each(['', 'h', 'h:port', 'ftp://h:1', 'h:1/path', '::1:2379', 'http://', 'h :1'])('rejects %j', (endpoint) => {
  expect(() => parseEndpoint(endpoint, false)).toThrow(/^endpoint /);
});

test('a call through a Unix socket', { tags: ['posix'] }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'endpoint-'));
  const path = join(folder, 'member.sock');
  const server = new Server();
  const bytes = (value: Buffer): Buffer => value;
  const echo = {
    path: '/test.Service/Echo',
    requestStream: false,
    responseStream: false,
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  } as const;
  server.addService(
    { Echo: echo },
    { Echo: (call: { request: Buffer }, done: (e: null, b: Buffer) => void) => done(null, call.request) },
  );
  await new Promise((resolve) => server.bindAsync(`unix:${path}`, ServerCredentials.createInsecure(), resolve));
  const channel = grpcConnect({ pingMs: 60_000 })(`unix://${path}`);
  try {
    const response = await channel.unary(echo.path, Buffer.from('hello'), { metadata: {}, timeoutMs: 10_000 });
    expect(Buffer.from(response).toString()).toBe('hello');
  } finally {
    channel.close();
    server.forceShutdown();
    rmSync(folder, { recursive: true, force: true });
  }
});
