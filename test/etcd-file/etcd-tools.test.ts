/**
 * Files between leasehold and etcd 3.7: its tools and its server take ours, and `leasehold restore` takes theirs.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { keyValueBytes, leaseBytes, revisionKey } from '../../src/etcd-file/records.ts';
import { wire } from '../../src/wire/messages.ts';
import { tool } from '../cli/run-tool.ts';
import { fingerprintOf, RestoredCluster, restore } from '../cluster/restored.ts';
import { Caller, type Line, lineTo } from '../cluster/wire.ts';
import { bytes } from '../services/wire-client.ts';
import { judge, judgesTool } from '../support/etcd-programs.ts';
import { RealEtcd } from '../support/real-etcd.ts';
import { tempDir } from '../support/temp.ts';
import { etcdFileOf, type Items } from './file-of.ts';

const keys = 200_000;
const leases = 1_000;
const ttlSeconds = 3_600;
let home = '';
const lines: Line[] = [];
beforeAll(() => {
  home = tempDir('leasehold-etcd-file-');
});
afterAll(() => {
  for (const line of lines) line.close();
});

function callerOf(endpoint: string): Caller {
  const line = lineTo(endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** A program's output; fails if it ends with a fault. */
function run(program: string, ...words: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(program, words, { encoding: 'utf8' });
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
    return [revisionKey({ revision, sub: 0, isDeletion: false }), keyValueBytes(kv)];
  });
  const lease: Items = Array.from({ length: leases }, (_, i) => {
    const id = Buffer.alloc(8);
    id.writeBigUInt64BE(BigInt(i + 1));
    return [
      id,
      leaseBytes({ id: BigInt(i + 1), ttlSeconds, remainingSeconds: i % 2 === 0 ? 0 : 1_800, withKeys: i % 3 === 0 }),
    ];
  });
  const one = Buffer.alloc(8);
  one[7] = 1;
  const meta: Items = [
    [Buffer.from('consistent_index'), one],
    [Buffer.from('term'), one],
  ];
  const empty = { alarm: [], auth: [], authRoles: [], authUsers: [], cluster: [], members: [], members_removed: [] };
  return etcdFileOf({ key, lease, meta, ...empty });
}

describe('etcd 3.7', () => {
  test(`finds no fault in a file of ${keys} keys with leases, restores it, and serves it`, async ({ skip }) => {
    if (judgesTool === undefined) return skip('there is no etcdutl 3.7: see above');
    const file = join(home, 'large.db');
    writeFileSync(file, largeFile());
    const status = run(judgesTool, 'snapshot', 'status', file, '-w', 'json');
    expect(JSON.parse(status)).toMatchObject({ revision: keys + 1, totalKey: keys });
    run(judgesTool, 'snapshot', 'restore', file, '--data-dir', join(home, 'etcd'));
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
async function allOf({ client }: Caller): Promise<readonly unknown[]> {
  const request = { key: bytes('\0'), rangeEnd: bytes('\0') };
  return (await client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request)).kvs;
}

describe('leasehold restore', () => {
  test('takes over a snapshot and the data directory of etcd, and a snapshot goes back', async ({ skip }) => {
    if (judge === undefined || judgesTool === undefined) return skip('there is no etcd 3.7 with its tools: see above');
    const etcdctl = join(dirname(judge), 'etcdctl');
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
      before = await allOf(caller);
      run(etcdctl, `--endpoints=${etcd.address}`, 'snapshot', 'save', snapshot);
      expect(restore(data, `--data-dir=${join(home, 'none')}`).err).toMatch(/is in use by process \d+; stop that etcd/);
    } finally {
      await etcd.end();
    }
    /** Keys 20 to 29 were written last; 21, 24 and 27 with the lease. */
    const expectAll = async (endpoint: string): Promise<void> => {
      const caller = callerOf(endpoint);
      expect(await allOf(caller)).toEqual(before);
      expect((await caller.leases()).sort()).toEqual([-7n, 7n]);
      const { granted, keys: attached } = await caller.timeToLive(7n);
      expect([granted, attached.sort()]).toEqual([ttlSeconds, ['k/1', 'k/4', 'k/7']]);
    };
    const print = fingerprintOf(data);
    for (const source of [snapshot, data]) {
      const cluster = await RestoredCluster.of(1);
      const [place] = cluster.places as [(typeof cluster.places)[0]];
      try {
        const said = cluster.restore(place, source);
        expect([said.err, said.out.split('\n')[0]]).toEqual(['', `9 keys and 2 leases restored from ${source}`]);
        const endpoint = (await cluster.start()).members[0]?.endpoint ?? '';
        await expectAll(endpoint);
        run(etcdctl, `--endpoints=${endpoint}`, 'snapshot', 'save', join(home, 'back.db'));
      } finally {
        await cluster.remove();
      }
    }
    expect(fingerprintOf(data)).toBe(print);
    const status = run(judgesTool, 'snapshot', 'status', join(home, 'back.db'), '-w', 'json');
    const ours = await tool(['snapshot', 'status', join(home, 'back.db'), '-w', 'json']);
    expect(JSON.parse(status)).toMatchObject(JSON.parse(ours.out));
    run(judgesTool, 'snapshot', 'restore', join(home, 'back.db'), '--data-dir', join(home, 'back'));
    const again = await RealEtcd.start({ 'data-dir': join(home, 'back') });
    try {
      await expectAll(again.address);
    } finally {
      again.stop();
    }
  });
});
