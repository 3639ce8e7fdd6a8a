/**
 * Interoperability with etcd 3.7: its tools and server accept leasehold's files, and `leasehold restore` accepts
 * etcd's.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { encodeKeyValue, encodeLease, encodeRevisionKey } from '../../../../src/storage/format/bbolt/records.ts';
import { type GrpcConnection, openConnection, TestClient } from '../../../cluster/support/helpers.ts';
import { hashTree, RestoredCluster, restore } from '../../../cluster/support/restored-cluster.ts';
import { bytes } from '../../../server/api/wire-client.ts';
import { referenceEtcd, referenceEtcdutl } from '../../../support/etcd-programs.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { tempDir } from '../../../support/temp.ts';
import { runLeasectl } from '../../../tools/cli/run-leasectl.ts';
import { buildEtcdFile, type Items } from './build-file.ts';

const keys = 200_000;
const leases = 1_000;
const ttlSeconds = 3_600;
let root = '';
const connections: GrpcConnection[] = [];
beforeAll(() => {
  root = tempDir('leasehold-etcd-file-');
});
afterAll(() => {
  for (const connection of connections) connection.close();
});

function connectClient(endpoint: string): TestClient {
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

const keyName = (i: number): string => `k/${String(i).padStart(7, '0')}`;

/** Every tenth key has a lease, some values are larger than a page, and half of the leases have a checkpoint. */
function largeFile(): Buffer {
  const key: Items = Array.from({ length: keys }, (_, i) => {
    const revision = i + 2;
    const value = Buffer.from(i % 5_000 === 7 ? 'x'.repeat(20_000) : `value ${i}`);
    const lease = i % 10 === 0 ? BigInt(1 + ((i / 10) % leases)) : 0n;
    const kv = {
      key: Buffer.from(keyName(i)),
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
    if (referenceEtcdutl === undefined) return skip('needs etcdutl 3.7');
    const file = join(root, 'large.db');
    writeFileSync(file, largeFile());
    const status = run(referenceEtcdutl, 'snapshot', 'status', file, '-w', 'json');
    expect(JSON.parse(status)).toMatchObject({ revision: keys + 1, totalKey: keys });
    run(referenceEtcdutl, 'snapshot', 'restore', file, '--data-dir', join(root, 'etcd'));
    const etcd = await RealEtcd.start({ 'data-dir': join(root, 'etcd') });
    try {
      const client = connectClient(etcd.address);
      expect(await client.count('k/', 'k0')).toBe(keys);
      const [fullTtl, checkpointed] = [await client.timeToLive(1n), await client.timeToLive(2n)];
      expect([fullTtl.granted, fullTtl.keys.length]).toEqual([ttlSeconds, keys / 10 / leases]);
      expect(fullTtl.ttl).toBeGreaterThan(ttlSeconds - 60);
      expect(checkpointed.ttl).toBeGreaterThan(1_800 - 60);
      expect(checkpointed.ttl).toBeLessThanOrEqual(1_800);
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
    if (referenceEtcd === undefined || referenceEtcdutl === undefined) return skip('needs etcd 3.7 and its tools');
    const etcdctl = join(dirname(referenceEtcd), 'etcdctl');
    const data = join(root, 'source');
    const etcd = await RealEtcd.start({ 'data-dir': data });
    const snapshot = join(root, 'snapshot.db');
    let before: readonly unknown[] = [];
    try {
      const client = connectClient(etcd.address);
      await client.grant(ttlSeconds, 7n);
      await client.grant(60, -7n);
      for (let i = 0; i < 30; i++) await client.put(`k/${i % 10}`, `value ${i}`, i % 3 === 0 ? 7n : 0n);
      await client.delete('k/9');
      before = await readAllKeys(client);
      run(etcdctl, `--endpoints=${etcd.address}`, 'snapshot', 'save', snapshot);
      expect(restore(data, `--data-dir=${join(root, 'none')}`).err).toMatch(/is in use by process \d+; stop that etcd/);
    } finally {
      await etcd.shutDown();
    }
    /** Keys 20 to 29 were written last; 21, 24 and 27 with the lease. */
    const expectAll = async (endpoint: string): Promise<void> => {
      const client = connectClient(endpoint);
      expect(await readAllKeys(client)).toEqual(before);
      expect((await client.leases()).sort()).toEqual([-7n, 7n]);
      const { granted, keys: attached } = await client.timeToLive(7n);
      expect([granted, attached.sort()]).toEqual([ttlSeconds, ['k/1', 'k/4', 'k/7']]);
    };
    const fingerprint = hashTree(data);
    for (const source of [snapshot, data]) {
      const cluster = await RestoredCluster.create(1);
      const [spec] = cluster.layouts as [(typeof cluster.layouts)[0]];
      try {
        const result = cluster.restore(spec, source);
        expect([result.err, result.out.split('\n')[0]]).toEqual(['', `9 keys and 2 leases restored from ${source}`]);
        const endpoint = (await cluster.start()).members[0]?.endpoint ?? '';
        await expectAll(endpoint);
        run(etcdctl, `--endpoints=${endpoint}`, 'snapshot', 'save', join(root, 'back.db'));
      } finally {
        await cluster.remove();
      }
    }
    expect(hashTree(data)).toBe(fingerprint);
    const status = run(referenceEtcdutl, 'snapshot', 'status', join(root, 'back.db'), '-w', 'json');
    const ours = await runLeasectl(['snapshot', 'status', join(root, 'back.db'), '-w', 'json']);
    expect(JSON.parse(status)).toMatchObject(JSON.parse(ours.out));
    run(referenceEtcdutl, 'snapshot', 'restore', join(root, 'back.db'), '--data-dir', join(root, 'back'));
    const again = await RealEtcd.start({ 'data-dir': join(root, 'back') });
    try {
      await expectAll(again.address);
    } finally {
      again.stop();
    }
  });
});
