/**
 * Tests interoperability with etcd's gRPC naming for Go, as packaged by Debian. Skipped if Go or the packages are
 * missing.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { buildWithDebian } from '../../real-clients/debian-go.ts';
import { checkPackages, debian } from '../../real-clients/targets.ts';
import { tempDir } from '../../support/temp.ts';
import { type ClientTarget, startTarget } from '../target.ts';

const { 'golang-go': go, 'golang-etcd-server-dev': sources } = debian;
const skipReason = checkPackages({ 'golang-go': go, 'golang-etcd-server-dev': sources });

let folder = '';
let target: ClientTarget | undefined;

beforeAll(async () => {
  if (skipReason !== undefined) return;
  folder = tempDir('naming-');
  buildWithDebian(new URL('go', import.meta.url), 'naming', join(folder, 'naming'));
  target = await startTarget();
}, 240_000);

afterAll(async () => {
  await target?.stop();
});

beforeEach(({ skip }) => {
  if (skipReason !== undefined) skip(skipReason);
});

/** Starts a server that responds with its name. */
async function serve(name: string): Promise<{ readonly server: grpc.Server; readonly addr: string }> {
  const server = new grpc.Server();
  const bytes = (value: Buffer): Buffer => value;
  const who = {
    path: '/test.Names/Who',
    requestStream: false,
    responseStream: false,
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  } as const;
  const handler = (_call: unknown, callback: grpc.sendUnaryData<Buffer>): void => callback(null, Buffer.from(name));
  server.addService({ who }, { who: handler });
  const port = await new Promise<number>((resolve, reject) => {
    const onBound = (error: Error | null, boundPort: number): void =>
      error === null ? resolve(boundPort) : reject(error);
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), onBound);
  });
  return { server, addr: `127.0.0.1:${port}` };
}

test('Go and the library discover the instances that the other registered', async () => {
  const { endpoints } = target as ClientTarget;
  await using client = new Client({ endpoints });
  const registry = client.registry({ ttl: '60s' });
  const { server, addr } = await serve('from here');
  const program = spawn(join(folder, 'naming'), [endpoints.join(','), 'app/users']);
  try {
    let stderr = '';
    program.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    const lines = createInterface(program.stdout)[Symbol.asyncIterator]();
    const request = async (line: string): Promise<string> => {
      program.stdin.write(`${line}\n`);
      const { value, done } = await lines.next();
      if (done === true) throw new Error(`the Go program ended: ${stderr}`);
      return value;
    };
    await using _registration = await registry.register('app/users', { addr, metadata: { zone: 'a' } });
    expect(await request('list')).toBe(`app/users/${addr} ${addr} {"zone":"a"}`);
    expect(await request('who')).toBe('from here');
    expect(await request('add app/users/of-go 127.0.0.1:1')).toBe('added');
    const found = await registry.instances('app/users');
    expect(found.map(({ id, addr, metadata }) => [id, addr, metadata])).toEqual([
      [addr, addr, { zone: 'a' }],
      ['of-go', '127.0.0.1:1', { by: 'go' }],
    ]);
    expect(found[1]?.lease).not.toBe(0n);
  } finally {
    program.kill('SIGKILL');
    server.forceShutdown();
  }
});
