/**
 * Runs nghttp2's tools against a member. `nghttp` uses features that gRPC clients do not, such as padding and tiny
 * tables and windows. `h2load` sends thousands of requests. Skipped if the package is missing.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { wire } from '../../src/server/api/wire/messages.ts';
import { type GrpcConnection, openConnection, TestClient } from '../cluster/support/helpers.ts';
import { bytes, framed } from '../server/api/wire-client.ts';
import { tempDir } from '../support/temp.ts';
import { checkPackages } from './targets.ts';

const skipReason = checkPackages({ 'nghttp2-client': ['h2load', '--version'] });

let cluster: ProcessCluster | undefined;
let connection: GrpcConnection | undefined;
let folder = '';
let endpoint = '';

beforeAll(async () => {
  if (skipReason !== undefined) return;
  folder = tempDir('nghttp2-');
  cluster = await ProcessCluster.start({ members: 1, proxied: false });
  await cluster.ready(60_000);
  [endpoint = ''] = cluster.endpoints;
  connection = openConnection(endpoint);
  const { client } = connection;
  await retry(() => new TestClient(client).put('big', Buffer.alloc(300_000, 7)));
  writeFileSync(join(folder, 'range'), framed([wire.RangeRequest.encode({ key: bytes('big') })]));
  writeFileSync(join(folder, 'status'), framed([wire.StatusRequest.encode({})]));
  writeFileSync(join(folder, 'grant'), framed([wire.LeaseGrantRequest.encode({ TTL: 600 })]));
});

afterAll(async () => {
  connection?.close();
  await cluster?.stop();
});

beforeEach(({ skip }) => {
  if (skipReason !== undefined) skip(skipReason);
});

const run = (program: string, flags: readonly string[], body: string, path: string): string => {
  const headers = ['--header=content-type: application/grpc', '--header=te: trailers'];
  const url = `http://${endpoint}/etcdserverpb.${path}`;
  const { stdout, stderr } = spawnSync(program, [...flags, ...headers, `--data=${join(folder, body)}`, url], {
    encoding: 'latin1',
    timeout: 50_000,
    maxBuffer: 64 * 1024 * 1024,
  });
  return stdout + stderr;
};

test.each([
  ['with default settings', []],
  ['with padding', ['--padding=100']],
  ['with a table of 0', ['--header-table-size=0']],
  ['with a table that shrinks', ['--header-table-size=128']],
  ['with a table that shrinks and grows', ['--header-table-size=4096', '--header-table-size=65536']],
  ['with windows of 1 KiB, which it opens as it reads', ['--window-bits=10', '--connection-window-bits=17']],
  ['with CONTINUATION', ['--continuation']],
])('a call %s', (_name, flags) => {
  const output = run('nghttp', ['--verbose', '--null-out', ...flags], 'range', 'KV/Range');
  expect(output).toContain(':status: 200');
  expect(output).toContain('grpc-status: 0');
  expect(output).not.toMatch(/GOAWAY frame <[^>]*>\s*\(last_stream_id=\d+, error_code=(?!NO_ERROR)/);
  const lengths = [...output.matchAll(/recv DATA frame <length=(\d+)/g)].map(([, length]) => Number(length));
  expect(lengths.reduce((sum, length) => sum + length, 0)).toBeGreaterThan(300_000);
});

test.each([
  ['20 connections of 50 streams', 'grant', 'Lease/LeaseGrant', ['--clients=20', '--max-concurrent-streams=50']],
  ['one connection of 1000 streams', 'status', 'Maintenance/Status', ['--clients=1', '--max-concurrent-streams=1000']],
  [
    'responses of 300 kB through small windows',
    'range',
    'KV/Range',
    ['--clients=4', '--max-concurrent-streams=20', '--window-bits=12', '--connection-window-bits=16'],
  ],
])('thousands of calls: %s', (_name, body, path, flags) => {
  const requests = body === 'range' ? 400 : 5_000;
  const output = run('h2load', [`--requests=${requests}`, ...flags], body, path);
  expect(output).toContain(`${requests} succeeded, 0 failed, 0 errored, 0 timeout`);
  expect(output).toContain(`status codes: ${requests} 2xx`);
});
