/**
 * Sends the same random writes, compactions and historical reads to leasehold and a real etcd, and compares the
 * responses. After each compaction it also compares watches that start around it. Unlike etcd 3.4, leasehold keeps a
 * deletion at exactly the compacted revision. Requires `etcd`; configured by SEED and DIFF_COUNT.
 * @module-tag slow
 */
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { methodTypes, type Sparse, wireType } from '../../../../src/server/api/wire/codec.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type RequestOp, type WatchResponse, wire } from '../../../../src/server/api/wire/messages.ts';
import { referenceEtcd } from '../../../support/etcd-programs.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { bytes, Fixture, text, WireClient } from '../wire-client.ts';
import { mayHashDiffer } from './known-differences.ts';

const seed = Number(process.env['SEED'] ?? 20_261_126);
const count = Number(process.env['DIFF_COUNT'] ?? 500);

let fixture: Fixture;
let etcd: RealEtcd | undefined;
let channel: grpc.Client | undefined;
beforeAll(async () => {
  if (referenceEtcd === undefined) return;
  fixture = await Fixture.start();
  etcd = await RealEtcd.start();
  channel = new grpc.Client(etcd.address, grpc.credentials.createInsecure());
});
afterAll(async () => {
  channel?.close();
  etcd?.stop();
  await fixture?.stop();
});

const keys = ['a', 'b', 'c', 'd'];
const all = { key: bytes('\0'), rangeEnd: bytes('\0') };

test(`${count} random requests and compactions get the same responses as from etcd`, {
  tags: ['etcd'],
  timeout: 120_000,
}, async () => {
  const [ours, theirs] = [fixture.client(), new WireClient(channel as grpc.Client)];
  const random = new Prng(seed, 'compaction');
  let [revision, compacted, compactions, rejections] = [1, -1, 0, 0];
  for (let at = 0; at < count; at++) {
    const [name, request] = randomCall(random, revision, compacted);
    const where = `seed ${seed}, request ${at}: ${name} ${Buffer.from(request).toString('hex')}`;
    const [mine, etcds] = [await callNormalized(ours, name, request), await callNormalized(theirs, name, request)];
    const isKnown = name === 'Maintenance/HashKV' && mayHashDiffer(etcds, mine);
    if (!isKnown) expect(mine, where).toEqual(etcds);
    if ('code' in mine) rejections++;
    else revision = Number(mine['revision']);
    if (name !== 'KV/Compact' || 'code' in mine) continue;
    compactions++;
    compacted = toNumber(wire.CompactionRequest.decode(request).revision);
    // This put is the last event that both watchers receive.
    const last = wire.PutRequest.encode({ key: bytes('~last') });
    revision = Number((await callNormalized(ours, 'KV/Put', last))['revision']);
    await callNormalized(theirs, 'KV/Put', last);
    for (const start of [compacted - 1, compacted, compacted + 1].filter((from) => from > 0)) {
      const seen = await Promise.all([ours, theirs].map((client) => collectEvents(client, start, revision)));
      const [actual, expected] = seen as [string[], string[]];
      expect(actual, `${where}, watch from ${start}`).toEqual(expected);
    }
  }
  expect(compactions).toBeGreaterThan(count / 60);
  expect(rejections).toBeGreaterThan(count / 10);
});

function randomCall(random: Prng, revision: number, compacted: number): [string, Uint8Array] {
  const key = () => bytes(random.pick(keys));
  const around = () => Math.max(-2, random.pick([compacted, revision]) + random.between(-2, 2));
  const roll = random.below(20);
  if (roll < 5) return ['KV/Put', wire.PutRequest.encode({ key: key(), value: bytes(`${revision}`), prevKv: true })];
  if (roll < 8) {
    return [
      'KV/DeleteRange',
      wire.DeleteRangeRequest.encode({ key: key(), rangeEnd: bytes(random.pick(['', 'z'])), prevKv: true }),
    ];
  }
  if (roll < 12) return ['KV/Range', wire.RangeRequest.encode({ ...all, revision: around() })];
  if (roll < 15) {
    const ops: Sparse<RequestOp>[] = random.pick([
      [{ requestRange: { ...all, revision: around() } }, { requestPut: { key: key() } }],
      [{ requestDeleteRange: { key: bytes('a') } }, { requestDeleteRange: { key: bytes('b') } }],
      [{ requestPut: { key: bytes('a') } }, { requestPut: { key: bytes('c') } }],
    ]);
    return ['KV/Txn', wire.TxnRequest.encode({ success: ops })];
  }
  if (roll < 17) return ['Maintenance/HashKV', wire.HashKVRequest.encode({ revision: around() })];
  return ['KV/Compact', wire.CompactionRequest.encode({ revision: around(), physical: random.chance(0.5) })];
}

/** Sends a request and returns the response without ids, terms and hashes, which differ between servers. */
async function callNormalized(client: WireClient, name: string, request: Uint8Array): Promise<Record<string, unknown>> {
  const path = `/etcdserverpb.${name}`;
  const raw = await client.raw(path, request);
  if ('code' in raw) return { ...raw };
  const response = wireType<object>(methodTypes(path).response).decode(raw);
  const { header, hash: _hash, hashRevision: _at, ...rest } = JSON.parse(JSON.stringify(response, plain));
  return { ...rest, revision: header.revision };
}

function plain(_field: string, value: unknown): unknown {
  const isWide = typeof value === 'object' && value !== null && 'low' in value && 'high' in value;
  return isWide ? toNumber(value as Parameters<typeof toNumber>[0]) : value;
}

/** Returns one line per event up to `revision`, or a line reporting that the start revision is compacted. */
async function collectEvents(client: WireClient, startRevision: number, revision: number): Promise<string[]> {
  const watch = client.watch();
  watch.send({ createRequest: { ...all, startRevision, prevKv: true } });
  const lines: string[] = [];
  for (;;) {
    const response = await watch.next();
    if (response.canceled) lines.push(`compacted at ${toNumber(response.compactRevision)}`);
    lines.push(...eventLines(response));
    if (response.canceled || lines.at(-1)?.startsWith(`${revision} `)) break;
  }
  watch.raw.cancel();
  return lines;
}

function eventLines({ events }: WatchResponse): string[] {
  return events.map(({ type, kv, prevKv }) => {
    const before = prevKv === null ? '' : ` was @${toNumber(prevKv.modRevision)}`;
    return `${toNumber(kv?.modRevision ?? 0)} ${type === 1 ? 'delete' : 'put'} ${text(kv?.key ?? bytes(''))}${before}`;
  });
}
