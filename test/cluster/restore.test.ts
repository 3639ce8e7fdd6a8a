/**
 * `leasehold restore` with real processes: from a snapshot, and from the last survivor of a cluster.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { wire } from '../../src/wire/messages.ts';
import { tool } from '../cli/run-tool.ts';
import { bytes } from '../services/wire-client.ts';
import { fingerprintOf, RestoredCluster, restore } from './restored.ts';
import { Caller, insist, type Line, lineTo } from './wire.ts';

const keys = 300;
const leaseSeconds = 5_000;
let source: ProcessCluster;
let survivor: MemberProcess;
let snapshot = '';
let before: readonly unknown[] = [];
const lines: Line[] = [];
const clusters: RestoredCluster[] = [];

function callerOf({ endpoint }: { readonly endpoint: string }): Caller {
  const line = lineTo(endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** Every key with its versions and lease. */
async function allOf(caller: Caller): Promise<readonly unknown[]> {
  const request = { key: bytes('\0'), rangeEnd: bytes('\0') };
  const { kvs } = await caller.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return kvs;
}

async function fresh(members: number): Promise<RestoredCluster> {
  const cluster = await RestoredCluster.of(members);
  clusters.push(cluster);
  return cluster;
}

/** A cluster of three with keys and a lease, of which a snapshot was taken, and then all were killed. */
beforeAll(async () => {
  source = await ProcessCluster.start({ members: 3, proxied: false });
  await source.ready(60_000);
  const leader = await source.leader();
  const caller = callerOf(leader);
  await insist(() => caller.grant(leaseSeconds, 77n));
  for (let i = 0; i < keys; i += 50)
    await Promise.all(Array.from({ length: 50 }, (_, j) => caller.put(`k/${i + j}`, 'x', j % 2 === 0 ? 77n : 0n)));
  await caller.put('k/1', 'again');
  await caller.delete('k/2');
  before = await allOf(caller);
  snapshot = join(source.directory, 'snapshot.db');
  expect(await tool(['snapshot', 'save', snapshot, `--endpoints=${leader.endpoint}`])).toMatchObject({ code: 0 });
  await Promise.all(source.members.map((member) => member.stop('SIGKILL')));
  survivor = leader;
});
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const cluster of clusters.splice(0)) await cluster.remove();
});
afterAll(() => source.stop());

describe('leasehold restore', () => {
  test('makes a cluster of three from one snapshot, each member by the same command', async () => {
    const cluster = await fresh(3);
    for (const place of cluster.places) {
      const { code, out, err } = cluster.restore(place, snapshot);
      expect([code, err]).toEqual([0, '']);
      expect(out).toContain(`${keys - 1} keys and 1 lease restored from ${snapshot}`);
    }
    const { members } = await cluster.start();
    // The flags that restored it are no others at its starts.
    for (const member of members) expect(member.logTail(100)).not.toContain('passed over');
    for (const member of members) {
      const caller = callerOf(member);
      expect(await allOf(caller)).toEqual(before);
      const { ttl, granted, keys: attached } = await caller.timeToLive(77n);
      expect([granted, attached.length]).toEqual([leaseSeconds, keys / 2 - 1]);
      expect(ttl).toBeGreaterThan(leaseSeconds - 60);
    }
    const caller = callerOf(members[0] as MemberProcess);
    const watch = caller.client.watch();
    watch.send({ createRequest: { key: bytes('k/1'), startRevision: 5 } });
    expect(await watch.next()).toMatchObject({ created: true });
    expect(await watch.next()).toMatchObject({ canceled: true });
    await caller.put('new');
    await caller.revoke(77n);
    expect(await caller.count('k/', 'k0')).toBe(keys / 2);
  });

  test('brings back a cluster from its last survivor, and changes nothing there', async () => {
    const print = fingerprintOf(survivor.dataDir);
    const cluster = await fresh(1);
    const [place] = cluster.places;
    const { err, out } = cluster.restore(place as (typeof cluster.places)[0], survivor.dataDir);
    expect([err, fingerprintOf(survivor.dataDir)]).toEqual(['', print]);
    expect(out).toMatch(/a stopped member, up to index \d+ of term \d+/);
    const { members } = await cluster.start();
    expect(await allOf(callerOf(members[0] as MemberProcess))).toEqual(before);
  });

  test('from different sources makes members that refuse each other', async () => {
    const cluster = await fresh(2);
    const [one, two] = cluster.places as [(typeof cluster.places)[0], (typeof cluster.places)[0]];
    expect(cluster.restore(one, snapshot).code).toBe(0);
    expect(cluster.restore(two, snapshot, '--bump-revision=5').code).toBe(0);
    const { members } = cluster.startAtOnce();
    const refused = (): boolean => members.some((member) => member.logTail(200).includes('cluster id mismatch'));
    for (let i = 0; i < 200 && !refused(); i++) await pause(50);
    expect([refused(), members.map(({ running }) => running)]).toEqual([true, [true, true]]);
  });

  test('leaves a member that is there as it is, and says every mistake in one line', async () => {
    const print = fingerprintOf(survivor.dataDir);
    const empty = join(source.directory, 'new');
    const mistakes: readonly (readonly [words: readonly string[], line: RegExp])[] = [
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
      [[survivor.logFile, `--data-dir=${empty}`], /is no snapshot of leasehold or etcd; name a file that /],
      [[snapshot, `--data-dir=${empty}`, '--initial-cluster=n9=http://h:1'], /does not name this member: --name is /],
    ];
    for (const [words, line] of mistakes) {
      const { code, out, err } = restore(...words);
      expect([code, out, err.split('\n').length]).toEqual([1, '', 2]);
      expect(err.replace('leasehold restore: ', '')).toMatch(line);
    }
    expect([fingerprintOf(survivor.dataDir), restore(snapshot, `--data-dir=${empty}`).code]).toEqual([print, 0]);
    rmSync(empty, { recursive: true });
  });
});
