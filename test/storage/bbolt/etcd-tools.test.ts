/**
 * Interoperability with etcd 3.7: its tools and server accept leasehold's files, and `leasehold restore` accepts etcd's.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { wire } from '../../../src/api/wire/messages.ts';
import { encodeKeyValue, encodeLease, encodeRevisionKey } from '../../../src/storage/bbolt/records.ts';
import { bytes } from '../../api/wire-client.ts';
import { runLeasectl } from '../../cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, TestClient } from '../../cluster/support/helpers.ts';
import { fingerprintOf, RestoredCluster, restore } from '../../cluster/support/restored-cluster.ts';
import { referenceEtcd, referenceEtcdutl } from '../../support/etcd-programs.ts';
import { RealEtcd } from '../../support/real-etcd.ts';
import { tempDir } from '../../support/temp.ts';
import { buildEtcdFile, type Items } from './build-file.ts';

const keys = 200_000;
const leases = 1_000;
const ttlSeconds = 3_600;
let home = '';
const connections: GrpcConnection[] = [];
beforeAll(() => {
  home = tempDir('leasehold-etcd-file-');
});
afterAll(() => {
  for (const connection of connections) connection.close();
});

function callerOf(endpoint: string): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Runs a program, expects it to succeed, and returns its output. */
function run(program: string, ...args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' });
  expect([status, status === 0 ? '' : stderr]).toEqual([0, '']);
  return stdout;
}

const nameOf = (i: number): string => `k/${String(i).padStart(7, '0')}`;

/** Every tenth key has a lease, some are larger than a page, and half of the leases have a time recorded. */
function largeFile(): Buffer {
  const key: Items = Array.from({ length: keys }, (_, i) => {
    const revision = i + 2;
    const value = Buffer.from(i % 5_000 === 7 ? 'x'.repeat(20_000) : `value ${i}`);
    const lease = i % 10 === 0 ? BigInt(1 + ((i / 10) % leases)) : 0n;
    const kv = {
      key: Buffer.from(nameOf(i)),
      createRevision: revision,
      modRevision: revision,
      version: 1,
      value,
      lease,
    };
    return [encodeRevisionKey({ revision, sub: 0, isDeletion: false }), encodeKeyValue(kv)];
  });
  const lease: Items = Array.from({ length: leases }, (_, i) => {
    const id = Buffer.alloc(8);
    id.writeBigUInt64BE(BigInt(i + 1));
    return [
      id,
      encodeLease({ id: BigInt(i + 1), ttlSeconds, remainingSeconds: i % 2 === 0 ? 0 : 1_800, withKeys: i % 3 === 0 }),
    ];
  });
  const encodedOne = Buffer.alloc(8);
  encodedOne[7] = 1;
  const meta: Items = [
    [Buffer.from('consistent_index'), encodedOne],
    [Buffer.from('term'), encodedOne],
  ];
  const empty = { alarm: [], auth: [], authRoles: [], authUsers: [], cluster: [], members: [], members_removed: [] };
  return buildEtcdFile({ key, lease, meta, ...empty });
}

describe('etcd 3.7', () => {
  test(`verifies, restores and serves a file of ${keys} keys with leases`, async ({ skip }) => {
    if (referenceEtcdutl === undefined) return skip('there is no etcdutl 3.7: see above');
    const file = join(home, 'large.db');
    writeFileSync(file, largeFile());
    const status = run(referenceEtcdutl, 'snapshot', 'status', file, '-w', 'json');
    expect(JSON.parse(status)).toMatchObject({ revision: keys + 1, totalKey: keys });
    run(referenceEtcdutl, 'snapshot', 'restore', file, '--data-dir', join(home, 'etcd'));
    const etcd = await RealEtcd.start({ 'data-dir': join(home, 'etcd') });
    try {
      const caller = callerOf(etcd.address);
      expect(await caller.count('k/', 'k0')).toBe(keys);
      const [whole, part] = [await caller.timeToLive(1n), await caller.timeToLive(2n)];
      expect([whole.granted, whole.keys.length]).toEqual([ttlSeconds, keys / 10 / leases]);
      expect(whole.ttl).toBeGreaterThan(ttlSeconds - 60);
      expect(part.ttl).toBeGreaterThan(1_800 - 60);
      expect(part.ttl).toBeLessThanOrEqual(1_800);
    } finally {
      etcd.stop();
    }
  });
});

/** Every key with its versions and lease. */
async function readAllKeys({ client }: TestClient): Promise<readonly unknown[]> {
  const request = { key: bytes('\0'), rangeEnd: bytes('\0') };
  return (await client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request)).kvs;
}

describe('leasehold restore', () => {
  test('restores an etcd snapshot and data directory, and etcd restores the resulting snapshot', async ({ skip }) => {
    if (referenceEtcd === undefined || referenceEtcdutl === undefined)
      return skip('there is no etcd 3.7 with its tools: see above');
    const etcdctl = join(dirname(referenceEtcd), 'etcdctl');
    const data = join(home, 'source');
    const etcd = await RealEtcd.start({ 'data-dir': data });
    const snapshot = join(home, 'snapshot.db');
    let before: readonly unknown[] = [];
    try {
      const caller = callerOf(etcd.address);
      await caller.grant(ttlSeconds, 7n);
      await caller.grant(60, -7n);
      for (let i = 0; i < 30; i++) await caller.put(`k/${i % 10}`, `value ${i}`, i % 3 === 0 ? 7n : 0n);
      await caller.delete('k/9');
      before = await readAllKeys(caller);
      run(etcdctl, `--endpoints=${etcd.address}`, 'snapshot', 'save', snapshot);
      expect(restore(data, `--data-dir=${join(home, 'none')}`).err).toMatch(/is in use by process \d+; stop that etcd/);
    } finally {
      await etcd.shutDown();
    }
    /** Keys 20 to 29 were written last; 21, 24 and 27 with the lease. */
    const expectAll = async (endpoint: string): Promise<void> => {
      const caller = callerOf(endpoint);
      expect(await readAllKeys(caller)).toEqual(before);
      expect((await caller.leases()).sort()).toEqual([-7n, 7n]);
      const { granted, keys: attached } = await caller.timeToLive(7n);
      expect([granted, attached.sort()]).toEqual([ttlSeconds, ['k/1', 'k/4', 'k/7']]);
    };
    const fingerprint = fingerprintOf(data);
    for (const source of [snapshot, data]) {
      const cluster = await RestoredCluster.create(1);
      const [spec] = cluster.layouts as [(typeof cluster.layouts)[0]];
      try {
        const result = cluster.restore(spec, source);
        expect([result.err, result.out.split('\n')[0]]).toEqual(['', `9 keys and 2 leases restored from ${source}`]);
        const endpoint = (await cluster.start()).members[0]?.endpoint ?? '';
        await expectAll(endpoint);
        run(etcdctl, `--endpoints=${endpoint}`, 'snapshot', 'save', join(home, 'back.db'));
      } finally {
        await cluster.remove();
      }
    }
    expect(fingerprintOf(data)).toBe(fingerprint);
    const status = run(referenceEtcdutl, 'snapshot', 'status', join(home, 'back.db'), '-w', 'json');
    const ours = await runLeasectl(['snapshot', 'status', join(home, 'back.db'), '-w', 'json']);
    expect(JSON.parse(status)).toMatchObject(JSON.parse(ours.out));
    run(referenceEtcdutl, 'snapshot', 'restore', join(home, 'back.db'), '--data-dir', join(home, 'back'));
    const again = await RealEtcd.start({ 'data-dir': join(home, 'back') });
    try {
      await expectAll(again.address);
    } finally {
      again.stop();
    }
  });
});
