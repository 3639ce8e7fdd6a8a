/**
 * Tests what a member serves between startup and its first read barrier, and while it has no state (K5).
 * @module-tag slow
 */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { UnavailableError } from '../../src/api/wire/errors.ts';
import { toNumber } from '../../src/api/wire/int64.ts';
import { wire } from '../../src/api/wire/messages.ts';
import { FakeMember } from './fake-member.ts';
import { bytes, Fixture, text, until, type WireClient } from './wire-client.ts';

let fixture: Fixture;
let client: WireClient;
/** Pending barriers, which the test resolves or rejects. */
let barriers: { readonly resolve: () => void; readonly fail: (error: unknown) => void }[];

beforeEach(async () => {
  fixture = await Fixture.start({ member: new FakeMember({ electionTimeoutMs: 600_000 }) });
  client = fixture.client();
  barriers = [];
  const { member } = fixture;
  member.isPublished = false;
  member.barrier = () => new Promise((resolve, fail) => barriers.push({ resolve, fail }));
  member.put('k', 'old');
});
afterEach(async () => {
  await fixture.stop();
  expect(fixture.bugs).toEqual([]);
});

const rangeRequest = { key: bytes('k'), serializable: true };
const nextBarrier = async (): Promise<(typeof barriers)[number]> => {
  await until(() => barriers.length > 0, 'a barrier waits');
  return barriers.shift() as (typeof barriers)[number];
};
const get = async (): Promise<string> => {
  const { kvs } = await client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, rangeRequest);
  return text(kvs[0]?.value ?? bytes(''));
};

describe('a member that has just started', () => {
  test.each([
    ['Range', () => wire.RangeRequest.encode(rangeRequest)],
    ['Txn', () => wire.TxnRequest.encode({ success: [{ requestRange: rangeRequest }] })],
  ])('serves a serializable %s once it has caught up', async (method, request) => {
    const response = client.raw(`/etcdserverpb.KV/${method}`, request());
    const barrier = await nextBarrier();
    fixture.member.put('k', 'new');
    barrier.resolve();
    expect(text((await response) as Uint8Array)).toContain('new');
  });

  test('makes the client retry if authentication was enabled meanwhile', async () => {
    const response = client.raw('/etcdserverpb.KV/Range', wire.RangeRequest.encode(rangeRequest));
    const barrier = await nextBarrier();
    vi.spyOn(fixture.member.state.authorizer, 'enabled', 'get').mockReturnValue(true);
    barrier.resolve();
    expect(await response).toMatchObject({ code: 14, text: expect.stringContaining('users have changed') });
  });

  test('starts a watch at the revision it has caught up to', async () => {
    const watch = client.watch();
    watch.send({ createRequest: { key: bytes('k') } });
    const barrier = await nextBarrier();
    // Once a later RPC completes, the watch request has arrived.
    await client.raw('/etcdserverpb.Maintenance/Status', bytes(''));
    fixture.member.put('k', 'missed while it was down');
    barrier.resolve();
    expect(toNumber((await watch.next()).header?.revision ?? 0)).toBe(3);
    fixture.member.put('k', 'new');
    expect((await watch.next()).events.map(({ kv }) => text(kv?.value ?? bytes('')))).toEqual(['new']);
    watch.send({ cancelRequest: { watchId: 0 } });
    expect((await watch.next()).canceled).toBe(true);
  });

  test('ends a delayed watch if its barrier fails or its request is malformed', async () => {
    const late = client.bidi('/etcdserverpb.Watch/Watch');
    (await nextBarrier()).fail(new UnavailableError('stopped'));
    expect(await late.status).toMatchObject({ code: 14 });
    const bad = client.bidi('/etcdserverpb.Watch/Watch');
    bad.write(bytes('\x0a\x7f'));
    (await nextBarrier()).resolve();
    expect(await bad.status).toMatchObject({ code: 13 });
  });

  test.each([
    ['noLeader', 0n, 3],
    ['timedOut', 7n, 10],
  ] as const)('serves its local state if barriers keep failing with %s', async (reason, leader, timeouts) => {
    const { member } = fixture;
    const startedAgo = (count: number): number => member.clock.nowMs() - count * member.options.electionTimeoutMs;
    member.leader = leader;
    member.startedMs = startedAgo(timeouts - 1);
    const response = get();
    (await nextBarrier()).fail(new UnavailableError(reason));
    const again = await nextBarrier();
    member.startedMs = startedAgo(timeouts);
    again.fail(new UnavailableError(reason));
    expect([await response, await get(), barriers]).toEqual(['old', 'old', []]);
  });

  test('needs no barrier once it is published', async () => {
    fixture.member.isPublished = true;
    expect([await get(), barriers]).toEqual(['old', []]);
  });
});

test('A1: a member without a state cannot authenticate, so it serves only its status', async () => {
  fixture.member.suspendReason = 'noLeader';
  for (const method of ['Cluster/MemberList', 'Maintenance/HashKV', 'Maintenance/Defragment', 'KV/Range'])
    expect(await client.raw(`/etcdserverpb.${method}`, bytes(''))).toEqual({ code: 14, text: 'etcdserver: no leader' });
  expect(await client.raw('/leasehold.v1.Cluster/Look', bytes(''))).toMatchObject({ code: 14 });
  const status = await client.raw('/etcdserverpb.Maintenance/Status', bytes(''));
  expect(wire.StatusResponse.decode(status as Uint8Array).errors).toEqual([
    expect.stringContaining('waits for the state'),
  ]);
  const health = await client.call(
    '/grpc.health.v1.Health/Check',
    wire.HealthCheckRequest,
    wire.HealthCheckResponse,
    {},
  );
  expect(health.status).toBe(2);
});
