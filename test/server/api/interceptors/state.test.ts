/** Tests which requests a member with a diverged state rejects, and which it still serves. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

const corrupt = { code: 15, text: 'etcdserver: corrupt cluster' };

let fixture: Fixture;
let client: WireClient;

beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

test('D6: open streams fail, and KV, lease, lock and election requests are rejected', async () => {
  const watch = client.watch();
  watch.send({ createRequest: { key: bytes('a') } });
  await watch.next();
  const keepAlive = client.keepAlive();
  keepAlive.send({ ID: 5 });
  await keepAlive.next();
  fixture.member.markCorrupt();
  expect(await watch.raw.status).toEqual(corrupt);
  expect(await keepAlive.raw.status).toEqual(corrupt);
  expect(fixture.member.hub.count).toBe(0);
  const range = wire.RangeRequest.encode({ key: bytes('a'), serializable: true });
  const rejected = ['KV/Range', 'KV/Put', 'KV/Txn', 'Lease/LeaseGrant', 'Lease/LeaseTimeToLive'];
  for (const name of rejected) expect(await client.raw(`/etcdserverpb.${name}`, range), name).toEqual(corrupt);
  expect(await client.raw('/v3lockpb.Lock/Lock', range)).toEqual(corrupt);
  expect(await client.raw('/v3electionpb.Election/Leader', range)).toEqual(corrupt);
  expect(await client.watch().raw.status).toEqual(corrupt);
  expect(await client.keepAliveBatches().raw.status).toEqual(corrupt);
  expect(fixture.bugs).toEqual([]);
});

test('Status is still served, and other requests succeed again once the state is replaced', async () => {
  const status = wire.StatusRequest.encode({});
  const range = wire.RangeRequest.encode({ key: bytes('a') });
  fixture.member.markCorrupt();
  expect(await client.raw('/etcdserverpb.Maintenance/Status', status)).toBeInstanceOf(Uint8Array);
  expect(await client.raw('/etcdserverpb.KV/Range', range)).toEqual(corrupt);
  fixture.member.suspendReason = 'noLeader';
  expect(await client.raw('/etcdserverpb.KV/Range', range)).toEqual({ code: 14, text: 'etcdserver: no leader' });
  fixture.member.suspendReason = undefined;
  expect(await client.raw('/etcdserverpb.KV/Range', range)).toBeInstanceOf(Uint8Array);
});
