/**
 * `leasehold restore` with real processes: from a snapshot, and from the last survivor of a cluster.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';
import { hashTree, RestoredCluster, restore } from '../support/restored-cluster.ts';

const keys = 300;
const leaseSeconds = 5_000;
let source: ProcessCluster;
let survivor: MemberProcess;
let snapshot = '';
let before: readonly unknown[] = [];
const connections: GrpcConnection[] = [];
const clusters: RestoredCluster[] = [];

function connectTo({ endpoint }: { readonly endpoint: string }): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Every key with its versions and lease. */
async function readAllKeys(client: TestClient): Promise<readonly unknown[]> {
  const request = { key: bytes('\0'), rangeEnd: bytes('\0') };
  const { kvs } = await client.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return kvs;
}

async function createCluster(members: number): Promise<RestoredCluster> {
  const cluster = await RestoredCluster.create(members);
  clusters.push(cluster);
  return cluster;
}

/** Fills a three-member cluster, saves a snapshot, and kills all members. */
beforeAll(async () => {
  source = await ProcessCluster.start({ members: 3, proxied: false });
  await source.ready(60_000);
  const leader = await source.leader();
  const client = connectTo(leader);
  await retry(() => client.grant(leaseSeconds, 77n));
  for (let i = 0; i < keys; i += 50) {
    await Promise.all(Array.from({ length: 50 }, (_, j) => client.put(`k/${i + j}`, 'x', j % 2 === 0 ? 77n : 0n)));
  }
  await client.put('k/1', 'again');
  await client.delete('k/2');
  before = await readAllKeys(client);
  snapshot = join(source.directory, 'snapshot.db');
  expect(await runLeasectl(['snapshot', 'save', snapshot, `--endpoints=${leader.endpoint}`])).toMatchObject({
    code: 0,
  });
  await Promise.all(source.members.map((member) => member.stop('SIGKILL')));
  survivor = leader;
});
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of clusters.splice(0)) await cluster.remove();
});
afterAll(() => source.stop());

describe('leasehold restore', () => {
  test('restores three members from one snapshot', async () => {
    const cluster = await createCluster(3);
    for (const layout of cluster.layouts) {
      const { code, out, err } = cluster.restore(layout, snapshot);
      expect([code, err]).toEqual([0, '']);
      expect(out).toContain(`${keys - 1} keys and 1 lease restored from ${snapshot}`);
    }
    const { members } = await cluster.start();
    // Starting with the flags used for the restore causes no warning.
    for (const member of members) expect(member.logTail(100)).not.toContain('ignored after the first start');
    for (const member of members) {
      const client = connectTo(member);
      expect(await readAllKeys(client)).toEqual(before);
      const { ttl, granted, keys: attached } = await client.timeToLive(77n);
      expect([granted, attached.length]).toEqual([leaseSeconds, keys / 2 - 1]);
      expect(ttl).toBeGreaterThan(leaseSeconds - 60);
    }
    const client = connectTo(members[0] as MemberProcess);
    const watch = client.client.watch();
    watch.send({ createRequest: { key: bytes('k/1'), startRevision: 5 } });
    expect(await watch.next()).toMatchObject({ created: true });
    expect(await watch.next()).toMatchObject({ canceled: true });
    await client.put('new');
    await client.revoke(77n);
    expect(await client.count('k/', 'k0')).toBe(keys / 2);
  });

  test('restores from a surviving data directory without modifying it', async () => {
    const fingerprint = hashTree(survivor.dataDir);
    const cluster = await createCluster(1);
    const [layout] = cluster.layouts;
    const { err, out } = cluster.restore(layout as (typeof cluster.layouts)[0], survivor.dataDir);
    expect([err, hashTree(survivor.dataDir)]).toEqual(['', fingerprint]);
    expect(out).toMatch(/a stopped member, up to index \d+ of term \d+/);
    const { members } = await cluster.start();
    expect(await readAllKeys(connectTo(members[0] as MemberProcess))).toEqual(before);
  });

  test('members restored with different options reject each other', async () => {
    const cluster = await createCluster(2);
    const [one, two] = cluster.layouts as [(typeof cluster.layouts)[0], (typeof cluster.layouts)[0]];
    expect(cluster.restore(one, snapshot).code).toBe(0);
    expect(cluster.restore(two, snapshot, '--bump-revision=5').code).toBe(0);
    const { members } = cluster.spawnMembers();
    const isRejected = (): boolean => members.some((member) => member.logTail(200).includes('cluster id mismatch'));
    for (let i = 0; i < 200 && !isRejected(); i++) await pause(50);
    expect([isRejected(), members.map(({ running }) => running)]).toEqual([true, [true, true]]);
  });

  test('leaves an existing member unchanged, and reports each error in one line', async () => {
    const fingerprint = hashTree(survivor.dataDir);
    const empty = join(source.directory, 'new');
    const cases: readonly (readonly [words: readonly string[], line: RegExp])[] = [
      [
        [snapshot, `--data-dir=${survivor.dataDir}`],
        /^--data-dir: .* already holds a member, which is left as it is; /,
      ],
      [[survivor.dataDir, `--data-dir=${survivor.dataDir}/new`], /lies within the source, which is only read; name /],
      [[join(empty, 'none'), `--data-dir=${empty}`], /none: cannot be read \(ENOENT\); name a snapshot file or /],
      [
        [join(survivor.dataDir, 'LOCK'), `--data-dir=${empty}`],
        /holds no member of leasehold or etcd; name a snapshot file, or /,
      ],
      [[survivor.logFile, `--data-dir=${empty}`], /is not a leasehold or etcd snapshot; name a file that /],
      [
        [snapshot, `--data-dir=${empty}`, '--initial-cluster=n9=http://h:1'],
        /does not include this member: --name is /,
      ],
    ];
    for (const [args, line] of cases) {
      const { code, out, err } = restore(...args);
      expect([code, out, err.split('\n').length]).toEqual([1, '', 2]);
      expect(err.replace('leasehold restore: ', '')).toMatch(line);
    }
    expect([hashTree(survivor.dataDir), restore(snapshot, `--data-dir=${empty}`).code]).toEqual([fingerprint, 0]);
    rmSync(empty, { recursive: true });
  });
});
