/**
 * A real member catches up over a slow link, while clients with all endpoints write and operators examine it.
 * @module-tag slow
 */
import { readFileSync, rmSync } from 'node:fs';
import * as grpc from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { WireClient } from '../../server/api/wire-client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { storagePaths, TestClient } from '../support/helpers.ts';

const valueBytes = 50_000;
/** Sending the missed values at this rate takes minutes, so the member is behind until the test lifts the limit. */
const bytesPerSecond = 100_000;
const writeMs = 2_500;

async function startCluster(settings = {}) {
  const cluster = await ProcessCluster.start(settings);
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  return { cluster, leader, late: cluster.members.find((member) => member !== leader) as MemberProcess };
}

/** A plain gRPC client that balances its requests as etcd's Go and Java clients do. It has no retry policy. */
function connect(endpoints: readonly string[], credentials = grpc.credentials.createInsecure()): TestClient {
  const channel = new grpc.Client(`ipv4:${endpoints.join(',')}`, credentials, {
    'grpc.ssl_target_name_override': 'localhost',
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 200,
    'grpc.initial_reconnect_backoff_ms': 200,
    'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
  });
  onTestFinished(() => channel.close());
  return new TestClient(new WireClient(channel));
}

async function fill(member: MemberProcess, megabytes: number): Promise<void> {
  const client = connect([member.endpoint]);
  const value = new Uint8Array(valueBytes).fill(1);
  for (let bytes = 0; bytes < megabytes * 1e6; bytes += 10 * valueBytes) {
    await Promise.all(Array.from({ length: 10 }, (_, index) => retry(() => client.put(`big/${index}`, value))));
  }
}

/** Writes and reads concurrently, and returns the errors. */
async function collectErrors(client: TestClient): Promise<unknown[]> {
  const errors: unknown[] = [];
  const endMs = performance.now() + writeMs;
  const work = async (key: string): Promise<void> => {
    for (let count = 0; count < 10 || performance.now() < endMs; count++) {
      await client
        .put(key)
        .then(() => client.count(key))
        .catch((error) => errors.push(error));
      if (errors.length > 0) return;
    }
  };
  await Promise.all(['a', 'b', 'c', 'd'].map(work));
  return errors;
}

const statusOf = async (member: MemberProcess, path: string) =>
  (await fetch(`http://${member.endpoint}/${path}`).catch(() => undefined))?.status;
const logOf = (member: MemberProcess): string => readFileSync(member.logFile, 'utf8');
const post = (member: MemberProcess, path: string, body: object): Promise<Response> =>
  fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
const leaderOf = async (member: MemberProcess): Promise<string | undefined> =>
  ((await (await post(member, 'maintenance/status', {})).json()) as { leader?: string }).leader;

test('a restarted member that catches up from the log costs no request, and serves reads once it loses the quorum', async () => {
  const { cluster, leader, late } = await startCluster();
  await connect([late.endpoint]).put('early');
  await late.stop('SIGTERM');
  await fill(leader, 15);
  cluster.limitInbound(late.name, bytesPerSecond);
  const client = connect(cluster.endpoints);
  late.start();
  await until(() => statusOf(late, 'livez'));
  expect(await collectErrors(client)).toEqual([]);

  await until(async () => (await post(late, 'kv/range', { key: btoa('early'), serializable: true })).status === 503);
  expect([await statusOf(late, 'livez'), await statusOf(late, 'readyz')]).toEqual([200, 503]);
  const only = ['--endpoints', late.endpoint, '--dial-timeout=20s', '--command-timeout=20s'];
  const [doctor, status, top, put] = await Promise.all([
    runLeasectl(['doctor', ...only]),
    runLeasectl(['endpoint', 'status', ...only]),
    runLeasectl(['top', ...only]),
    runLeasectl(['put', 'k', 'v', '--endpoints', cluster.endpoints.join(), '--command-timeout=20s']),
  ]);
  expect(doctor.out).toContain(`${late.name} is catching up`);
  expect(status.out).toContain('this member is catching up');
  expect(top.out).toContain('this member is catching up');
  expect(put.out).toBe('OK\n');

  cluster.cutPeers(late.name, false);
  await until(async () => (await post(late, 'kv/range', { key: btoa('early'), serializable: true })).ok);
  cluster.heal();
  await cluster.ready(60_000);
  expect(await connect([late.endpoint]).count('a', 'e')).toBe(14);
}, 120_000);

test('a member that lost its backend costs no request while a snapshot arrives', async () => {
  const { cluster, leader, late } = await startCluster();
  // Enough to truncate the log, so that the member cannot rebuild its backend from it.
  await fill(leader, 105);
  await late.stop('SIGTERM');
  rmSync(storagePaths(late).backend, { recursive: true });
  cluster.limitInbound(late.name, bytesPerSecond);
  const client = connect(cluster.endpoints);
  late.start();
  await until(() => logOf(late).includes('receiving a snapshot'));
  expect(await collectErrors(client)).toEqual([]);
  expect([await statusOf(late, 'livez'), await statusOf(late, 'readyz')]).toEqual([200, 503]);
}, 120_000);

test('a member that returns from a partition costs its connected clients no request', async () => {
  const { cluster, leader, late } = await startCluster();
  const client = connect(cluster.endpoints);
  for (let count = 0; count < 10; count++) await client.put('early');
  cluster.cutPeers(late.name, false);
  await fill(leader, 15);
  await until(async () => (await leaderOf(late)) === undefined && logOf(late).includes('this member is cut off'));
  cluster.heal();
  cluster.limitInbound(late.name, bytesPerSecond);
  await until(() => logOf(late).includes('catching up with the leader'));
  expect(await collectErrors(client)).toEqual([]);
}, 120_000);

test('a member that catches up costs TLS clients no request, even on a link so slow that it counts as cut off', async () => {
  const { cluster, leader, late } = await startCluster({ tls: true });
  await late.stop('SIGTERM');
  await fill(leader, 15);
  cluster.limitInbound(late.name, 40_000);
  const { ca, key, cert } = cluster.certificate.pem;
  const client = connect(
    cluster.endpoints,
    grpc.credentials.createSsl(...[ca, key, cert].map((pem) => Buffer.from(pem))),
  );
  late.start();
  await until(() => statusOf(late, 'livez'));
  expect(await collectErrors(client)).toEqual([]);
  expect(await statusOf(late, 'readyz')).toBe(503);
}, 120_000);

test('doctor names a member that refuses logins because it is catching up', async () => {
  const { cluster, leader, late } = await startCluster({ flags: ['--bcrypt-cost=4'] });
  const run = (endpoints, ...words) => runLeasectl([...words, `--endpoints=${endpoints}`, '--user=root:secret']);
  const client = connect([leader.endpoint]);
  expect((await run(late.endpoint, 'user', 'add', 'root:secret')).code).toBe(0);
  expect((await run(late.endpoint, 'auth', 'enable')).code).toBe(0);
  await expect(client.put('k')).rejects.toMatchObject({ text: 'etcdserver: user name is empty' });
  await late.stop('SIGTERM');
  for (let count = 0; count < 15; count++) {
    expect((await run(leader.endpoint, 'put', 'big', 'x'.repeat(1e6))).code).toBe(0);
  }
  cluster.limitInbound(late.name, bytesPerSecond);
  late.start();
  await until(() => logOf(late).includes('catching up with the leader'));

  const [all, alone] = await Promise.all([run(cluster.endpoints, 'doctor'), run(late.endpoint, 'doctor')]);
  expect(all.out).toContain(`${late.name} is catching up and sends its clients to other members`);
  expect(all.out).toContain(`${leader.name} is the leader`);
  expect(alone.out).toContain(`${late.endpoint} is catching up and sends its clients to other members`);
  expect(all.out + alone.out).not.toMatch(/not responding|start the members|majority/);
}, 120_000);
