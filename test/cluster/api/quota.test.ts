/**
 * S5, C50: a full quota rejects only requests that add data, on every member, exactly as a real etcd does. Also tests
 * snapshots, hashes and defragmentation on a running cluster.
 * @module-tag slow
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { toBigInt, toInt64, toNumber } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { EtcdFile } from '../../../src/storage/format/bbolt/reader.ts';
import { EtcdState } from '../../../src/storage/format/bbolt/state.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { fileBytes } from '../../storage/format/bbolt/build-file.ts';
import { etcdInstalled, RealEtcd } from '../../support/real-etcd.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, settledDigests, TestClient } from '../support/helpers.ts';

const quotaBytes = 100_000;
const open: (ProcessCluster | RealEtcd)[] = [];
const connections: GrpcConnection[] = [];
let home = '';
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const target of open.splice(0)) await target.stop();
  home = '';
});

function connectTo(endpoint: string): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

async function start(flags: readonly string[] = []): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied: false, flags: [...flags] });
  open.push(cluster);
  await cluster.ready(60_000);
  return cluster;
}

/** Returns 'OK' or the error. */
async function outcomeOf(step: Promise<unknown>): Promise<unknown> {
  return step.then(
    () => 'OK',
    (error: unknown) => error,
  );
}

async function keepAlive(client: TestClient, id: bigint): Promise<number> {
  const stream = client.client.keepAlive();
  stream.send({ ID: toInt64(id) });
  const { TTL } = await stream.next();
  stream.raw.cancel();
  return toNumber(TTL);
}

function alarm(client: TestClient, action: number, memberID: bigint, kind: number): Promise<string[]> {
  const request = { action, memberID: toInt64(memberID), alarm: kind };
  return client.client
    .call('/etcdserverpb.Maintenance/Alarm', wire.AlarmRequest, wire.AlarmResponse, request)
    .then(({ header, alarms }) => [`header ${header !== null}`, ...alarms.map((one) => `alarm ${one.alarm}`)]);
}

/** A txn that puts, or one that only deletes. */
function txn(put: boolean) {
  const request = { key: bytes('small') };
  return { success: [put ? { requestPut: request } : { requestDeleteRange: request }] };
}

/** Runs the scenario on a cluster whose quota is `quotaBytes`, and returns the outcome of each step. */
async function runScenario(endpoints: readonly string[]): Promise<unknown[]> {
  const outcomes: unknown[] = [];
  const clients = endpoints.map(connectTo);
  const [client] = clients as [TestClient];
  const onAllMembers = async (step: (each: TestClient) => Promise<unknown>): Promise<void> => {
    const results = await Promise.all(clients.map((each) => outcomeOf(step(each))));
    outcomes.push(results[0]);
    for (const result of results) expect(result).toEqual(results[0]);
  };
  const short = await retry(() => client.grant(2));
  const long = await client.grant(3_600);
  const revoked = await client.grant(3_600);
  for (const [key, lease] of [['short', short] as const, ['long', long] as const, ['revoked', revoked] as const]) {
    await client.put(`lease/${key}`, 'x', lease);
  }

  // 1. A CORRUPT alarm blocks all writes until it is disarmed. Reads and keep-alives continue.
  outcomes.push(await alarm(client, 1, 77n, 2));
  await pause(200);
  await onAllMembers((each) => each.put('small'));
  await onAllMembers((each) => each.delete('small'));
  await onAllMembers((each) => each.grant(60));
  await onAllMembers((each) => each.revoke(long));
  await onAllMembers((each) => each.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, txn(false)));
  outcomes.push([await client.count('lease/long'), await keepAlive(client, long)]);
  outcomes.push(await alarm(client, 0, 0n, 2), await alarm(client, 2, 78n, 2), await alarm(client, 2, 77n, 2));
  outcomes.push(await alarm(client, 2, 77n, 2), await outcomeOf(client.delete('lease/none')));

  // 2. Fill the quota. The alarm is visible as soon as a put is rejected.
  let rejection: unknown = 'OK';
  for (let i = 0; i < 100 && rejection === 'OK'; i++) {
    rejection = await outcomeOf(client.put(`fill/${i}`, Buffer.alloc(10_000)));
  }
  outcomes.push(rejection);
  outcomes.push((await client.alarms()).length);
  await pause(200);
  await onAllMembers((each) => each.put('small'));
  await onAllMembers((each) => each.grant(60));
  await onAllMembers((each) => each.alarms().then((all) => expect(all.length).toBeGreaterThan(0)));
  await onAllMembers((each) => each.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, txn(true)));
  await onAllMembers((each) => each.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, txn(false)));

  // 3. Other requests continue on every member.
  for (const each of clients) outcomes.push([await each.count('lease/long'), await keepAlive(each, long)]);
  await client.revoke(revoked);
  outcomes.push(await client.count('lease/revoked'));
  outcomes.push(await client.delete('fill/0'));
  const endMs = performance.now() + 20_000;
  while ((await client.count('lease/short')) > 0 && performance.now() < endMs) await pause(50);
  outcomes.push((await client.leases()).length);

  // 4. If the alarm is disarmed too early, the next put raises it again.
  await client.disarm();
  outcomes.push(await client.alarms());
  outcomes.push(await outcomeOf(client.put('fill/more', Buffer.alloc(10_000))));
  outcomes.push((await client.alarms()).length);
  await client.disarm();

  // 5. After a delete, a compaction, a defragmentation and a disarm, every member accepts puts again.
  outcomes.push(await outcomeOf(client.delete('fill/', 'fill0')));
  const { header } = await client.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, {
    key: bytes('lease/long'),
  });
  const compaction = { revision: header?.revision ?? 0, physical: true };
  await client.client.call('/etcdserverpb.KV/Compact', wire.CompactionRequest, wire.CompactionResponse, compaction);
  await onAllMembers((each) =>
    each.client.call('/etcdserverpb.Maintenance/Defragment', wire.DefragmentRequest, wire.DefragmentResponse, {}),
  );
  await retry(async () => {
    await client.disarm();
    for (const [i, each] of clients.entries()) await each.put(`again/${i}`, Buffer.alloc(10_000));
  });
  outcomes.push(await client.alarms());
  return outcomes;
}

test('with a full quota and no compaction, all members act like etcd', { timeout: 240_000 }, async ({ skip }) => {
  if (!etcdInstalled) skip('etcd is not installed');
  const etcd = await RealEtcd.start({ 'quota-backend-bytes': String(quotaBytes) });
  open.push(etcd);
  const theirs = await runScenario([etcd.address]);
  const cluster = await start([`--quota-backend-bytes=${quotaBytes}`, '--auto-compaction-retention=0']);
  const ours = await runScenario(cluster.endpoints);
  // The read and the renewal were sent to three of our members, but to only one etcd.
  const each = JSON.stringify([1, 3_600]);
  expect(ours.filter((one) => JSON.stringify(one) === each)).toHaveLength(4);
  const once = (list: unknown[]) => list.filter((one) => JSON.stringify(one) !== each);
  expect(once(ours)).toEqual(once(theirs));
  expect((await settledDigests(cluster)).size).toBe(1);
});

test('an alarm survives a restart, and a negative quota means no limit', { timeout: 240_000 }, async () => {
  const cluster = await start(['--quota-backend-bytes=-1']);
  const [member, other] = cluster.members as [MemberProcess, MemberProcess];
  const client = connectTo(other.endpoint);
  await retry(() => client.put('a', Buffer.alloc(200_000)));
  expect(await alarm(client, 1, 5n, 1)).toEqual(['header true', 'alarm 1']);
  const status = await client.client.call(
    '/etcdserverpb.Maintenance/Status',
    wire.StatusRequest,
    wire.StatusResponse,
    {},
  );
  expect(status.errors).toEqual(['memberID:5 alarm:NOSPACE']);
  expect([toNumber(status.dbSizeQuota), toNumber(status.dbSize) > 200_000]).toEqual([-1, true]);
  await member.stop('SIGKILL');
  member.start();
  await cluster.ready(60_000);
  const restarted = connectTo(member.endpoint);
  expect(await retry(() => restarted.alarms())).toEqual(['5/1']);
  await expect(restarted.put('b')).rejects.toMatchObject({ code: 8 });
  expect(await (await fetch(`http://${member.endpoint}/health`)).json()).toEqual({
    health: 'false',
    reason: 'ALARM NOSPACE',
  });
  expect((await runLeasectl(['--endpoints', member.endpoint, 'alarm', 'disarm'])).out).toBe(
    'memberID:5 alarm:NOSPACE \n',
  );
  await restarted.put('b');
});

test('under load: a snapshot holds all that was acknowledged, hashes agree, and renewals succeed during a defragmentation', {
  timeout: 240_000,
}, async () => {
  home = tempDir('leasehold-snapshot-');
  const cluster = await start();
  const follower = cluster.members.find((member) => member.endpoint !== undefined) as MemberProcess;
  const client = connectTo(follower.endpoint);
  const lease = await retry(() => client.grant(3_600));
  for (let i = 0; i < 40; i++) await client.put(`k/${i}`, Buffer.alloc(50_000, i), lease);
  let writing = true;
  const writer = (async () => {
    for (let i = 0; writing; i++) await client.put('busy', `${i}`);
  })();
  try {
    const file = join(home, 's.db');
    expect(await runLeasectl(['--endpoints', follower.endpoint, 'snapshot', 'save', file])).toMatchObject({ code: 0 });
    const saved = readFileSync(file);
    expect(saved.length % 512).toBe(32);
    const state = new EtcdState(new EtcdFile(fileBytes(saved)));
    expect([...state.versions()].filter((version) => version.lease === lease)).toHaveLength(40);
    expect(createHash('sha256').update(saved.subarray(0, -32)).digest().equals(saved.subarray(-32))).toBe(true);
    expect((await runLeasectl(['snapshot', 'status', file])).out).toMatch(/^[0-9a-f]{1,8}, \d+, \d+, \d+(\.\d)? MB\n$/);

    const defrag = runLeasectl(['--endpoints', cluster.endpoints.join(','), 'defrag']);
    let renewals = 0;
    const renewing = (async () => {
      for (let done = false; !done; renewals++) {
        expect(await keepAlive(client, lease)).toBe(3_600);
        done = await Promise.race([defrag.then(() => true), pause(1).then(() => false)]);
      }
    })();
    const { code, out } = await defrag;
    await renewing;
    expect([code, out.split('\n').length]).toEqual([0, 4]);
    expect(renewals).toBeGreaterThan(0);
  } finally {
    writing = false;
    await writer;
  }
  await settledDigests(cluster);
  const hashes = await Promise.all(
    cluster.endpoints.map(async (endpoint) => {
      const path = '/etcdserverpb.Maintenance/Hash';
      return (await connectTo(endpoint).client.call(path, wire.HashRequest, wire.HashResponse, {})).hash;
    }),
  );
  expect(new Set(hashes).size).toBe(1);

  // The gateway offers the same RPCs, and leadership moves to the requested member.
  const post = async (path: string): Promise<string> =>
    (await fetch(`http://${follower.endpoint}/v3/maintenance/${path}`, { method: 'POST', body: '{}' })).text();
  expect(await post('defragment')).toBe('{}');
  expect(JSON.parse(await post('hash'))).toMatchObject({ hash: hashes[0] });
  const pieces = (await post('snapshot')).trim().split('\n');
  expect(JSON.parse(pieces.at(-1) ?? '')).toMatchObject({ result: { blob: expect.stringMatching(/^.{43}=$/) } });
  const leader = await cluster.leader();
  const target = cluster.members.find((member) => member !== leader) as MemberProcess;
  const { leader: before } = await fetchStatus(leader);
  const { header } = await fetchStatus(target);
  const targetId = toBigInt(header?.memberId ?? 0).toString(16);
  const moved = await runLeasectl(['--endpoints', cluster.endpoints.join(','), 'move-leader', targetId]);
  expect(moved.out).toBe(`Leadership transferred from ${toBigInt(before).toString(16)} to ${targetId}\n`);
  const after = await retry(async () => (await fetchStatus(target)).leader);
  expect(toBigInt(after).toString(16)).toBe(targetId);
});

function fetchStatus(member: MemberProcess) {
  const path = '/etcdserverpb.Maintenance/Status';
  return connectTo(member.endpoint).client.call(path, wire.StatusRequest, wire.StatusResponse, {});
}
