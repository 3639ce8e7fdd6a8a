/** Tests the Lease service (C1–C7, C10, C13, C30, C67). Error texts match etcd 3.4.23. */

import { once } from 'node:events';
import { connect } from 'node:http2';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { toBigInt, toInt64, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, Fixture, text, until, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;

beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const grant = async (ttl: bigint, id = 0n) => {
  const message = { TTL: toInt64(ttl), ID: toInt64(id) };
  const response = await client.call(
    '/etcdserverpb.Lease/LeaseGrant',
    wire.LeaseGrantRequest,
    wire.LeaseGrantResponse,
    message,
  );
  return { id: toBigInt(response.ID), ttl: toNumber(response.TTL), revision: toNumber(response.header?.revision ?? 0) };
};
const revoke = (id: bigint) =>
  client.call('/etcdserverpb.Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, {
    ID: toInt64(id),
  });
const timeToLive = async (id: bigint, keys = false) => {
  const message = { ID: toInt64(id), keys };
  const response = await client.call(
    '/etcdserverpb.Lease/LeaseTimeToLive',
    wire.LeaseTimeToLiveRequest,
    wire.LeaseTimeToLiveResponse,
    message,
  );
  return { ttl: toNumber(response.TTL), granted: toNumber(response.grantedTTL), keys: response.keys.map(text) };
};
const maxInt64 = 2n ** 63n - 1n;

describe('grant', () => {
  test('C1: short, zero and negative TTLs are raised to the minimum', async () => {
    for (const ttl of [0n, -5n, 1n, 2n, -(2n ** 63n)]) expect((await grant(ttl)).ttl).toBe(2);
    expect((await grant(60n)).ttl).toBe(60);
  });

  test('a TTL in milliseconds is rounded down to whole seconds in etcd’s RPCs', async () => {
    const { GrantRequest: NewLease, GrantResponse } = wire;
    const grantMs = async (ttlMs: number, id = 0) => {
      const response = await client.call('/leasehold.v1.Lease/Grant', NewLease, GrantResponse, { id, ttlMs });
      return [toBigInt(response.id), toNumber(response.ttlMs)];
    };
    expect([await grantMs(300, 5), await grantMs(1_999, 6)]).toEqual([
      [5n, 300],
      [6n, 1_999],
    ]);
    expect((await grantMs(-1))[1]).toBe(100);
    expect([(await timeToLive(5n)).granted, (await timeToLive(6n)).granted]).toEqual([0, 1]);
    const stream = client.keepAlive();
    for (const ID of [5, 6]) stream.send({ ID });
    expect([toNumber((await stream.next()).TTL), toNumber((await stream.next()).TTL)]).toEqual([0, 1]);
    await expect(grantMs(300, 5)).rejects.toMatchObject({ text: 'etcdserver: lease already exists' });
  });

  test('C2: id 0 is replaced by a unique positive id, and the revision is unchanged', async () => {
    const granted = await Promise.all([grant(10n), grant(10n), grant(10n)]);
    expect(new Set(granted.map((one) => one.id)).size).toBe(3);
    for (const one of granted) expect(one.id > 0n && one.revision === 1).toBe(true);
  });

  test('C3, C4, C5: duplicate ids, the maximum TTL, and negative ids', async () => {
    expect(await grant(30n, 7n)).toMatchObject({ id: 7n, ttl: 30 });
    await expect(grant(100n, 7n)).rejects.toEqual({ code: 9, text: 'etcdserver: lease already exists' });
    expect((await timeToLive(7n)).granted).toBe(30);
    expect((await grant(9_000_000_000n, 8n)).ttl).toBe(9_000_000_000);
    for (const ttl of [9_000_000_001n, maxInt64]) {
      await expect(grant(ttl, 9n)).rejects.toEqual({ code: 11, text: 'etcdserver: too large lease TTL' });
    }
    for (const id of [-1n, -(2n ** 63n), maxInt64]) expect((await grant(5n, id)).id).toBe(id);
    const leases = await client.call(
      '/etcdserverpb.Lease/LeaseLeases',
      wire.LeaseLeasesRequest,
      wire.LeaseLeasesResponse,
      {},
    );
    expect(new Set(leases.leases.map((one) => toBigInt(one.ID)))).toEqual(
      new Set([7n, 8n, -1n, -(2n ** 63n), maxInt64]),
    );
  });

  test('fails with etcd’s error when out of space', async () => {
    fixture.member.failWith = 'noSpace';
    await expect(grant(10n)).rejects.toEqual({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
  });
});

describe('revoke and time to live', () => {
  test('C6, C7: revoking an unknown lease returns NotFound, and revoking one without keys creates no revision', async () => {
    for (const id of [12_345n, 0n]) {
      await expect(revoke(id)).rejects.toEqual({ code: 5, text: 'etcdserver: requested lease not found' });
    }
    await grant(10n, 7n);
    expect(toNumber((await revoke(7n)).header?.revision ?? 0)).toBe(1);
    await expect(revoke(7n)).rejects.toMatchObject({ code: 5 });
  });

  test('C10: an unknown lease has TTL -1 and granted TTL 0', async () => {
    for (const id of [0n, 5n]) expect(await timeToLive(id, true)).toEqual({ ttl: -1, granted: 0, keys: [] });
  });

  test('C13: the TTL is truncated to seconds and 0 when overdue; keys are sorted and read after a barrier', async () => {
    await grant(10n, 7n);
    for (const name of ['c', 'a\xff', 'a', 'b']) {
      fixture.member.apply({
        type: 'put',
        key: bytes(name),
        value: bytes(''),
        lease: 7n,
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      });
    }
    const { barriers } = fixture.member;
    expect(await timeToLive(7n)).toEqual({ ttl: 10, granted: 10, keys: [] });
    expect(fixture.member.barriers).toBe(barriers);
    fixture.member.nowMs = 1;
    expect(await timeToLive(7n, true)).toEqual({ ttl: 9, granted: 10, keys: ['a', 'a\xff', 'b', 'c'] });
    expect(fixture.member.barriers).toBe(barriers + 1);
    fixture.member.nowMs = 9_500;
    expect((await timeToLive(7n)).ttl).toBe(0);
    fixture.member.nowMs = 10_900;
    expect((await timeToLive(7n)).ttl).toBe(0);
    fixture.member.nowMs = 11_000;
    expect((await timeToLive(7n)).ttl).toBe(0);
  });

  test('a member that stays leader needs no extra barrier', async () => {
    await grant(10n, 7n);
    const { member } = fixture;
    const { barriers } = member;
    member.leadingTerm = 2;
    expect(await timeToLive(7n, true)).toEqual({ ttl: 10, granted: 10, keys: [] });
    expect(member.barriers).toBe(barriers);
    const original = member.timeToLive.bind(member);
    for (const [more, term] of [3, undefined].entries()) {
      member.timeToLive = (id) => {
        member.leadingTerm = term;
        return original(id);
      };
      await timeToLive(7n, true);
      expect(member.barriers).toBe(barriers + more + 1);
    }
  });

  test('a member without a leader returns Unavailable, never -1', async () => {
    await grant(10n, 7n);
    fixture.member.failWith = 'noLeader';
    await expect(timeToLive(7n)).rejects.toEqual({ code: 14, text: 'etcdserver: no leader' });
  });
});

describe('keep-alive', () => {
  test('C30: unknown, zero and live ids get responses in order, and a half-close ends the stream with OK', async () => {
    await grant(10n, 7n);
    const stream = client.keepAlive();
    for (const ID of [99, 0, 7, 7]) stream.send({ ID });
    stream.raw.end();
    const seen: [number, number][] = [];
    for (let responses = 0; responses < 4; responses++) {
      const response = await stream.next();
      seen.push([toNumber(response.ID), toNumber(response.TTL)]);
    }
    expect(seen).toEqual([
      [99, 0],
      [0, 0],
      [7, 10],
      [7, 10],
    ]);
    expect(await stream.raw.status).toEqual({ code: 0, text: '' });
  });

  test('C67: a waiting lease does not delay others, and its own responses stay in order', async () => {
    await grant(10n, 7n);
    await grant(20n, 8n);
    fixture.member.held.set(7n, []);
    const stream = client.keepAlive();
    for (const ID of [7, 8, 7, 8, 8]) stream.send({ ID });
    for (let responses = 0; responses < 3; responses++) expect(toNumber((await stream.next()).ID)).toBe(8);
    const held = fixture.member.held.get(7n) ?? [];
    expect(held).toHaveLength(2);
    stream.raw.end();
    // The later renewal completes first, so its response must wait for the earlier one.
    held[1]?.();
    await expect(Promise.race([stream.next(), roundTrips()])).resolves.toBe('nothing');
    fixture.member.apply({
      type: 'put',
      key: bytes('k'),
      value: bytes(''),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
    held[0]?.();
    await until(() => stream.raw.messages.length > 0, 'the second response arrives');
    expect(await stream.raw.status).toMatchObject({ code: 0 });
  });

  test('the header is taken before the renewal', async () => {
    await grant(10n, 7n);
    fixture.member.held.set(7n, []);
    const stream = client.keepAlive();
    stream.send({ ID: 7 });
    await until(() => fixture.member.held.get(7n)?.length === 1, 'the renewal is pending');
    fixture.member.apply({
      type: 'put',
      key: bytes('k'),
      value: bytes(''),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
    fixture.member.held.get(7n)?.[0]?.();
    expect(toNumber((await stream.next()).header?.revision ?? 0)).toBe(1);
    stream.raw.cancel();
  });

  test('C16: a member that cannot renew ends the stream with a code that clients retry', async () => {
    await grant(10n, 7n);
    fixture.member.failWith = 'noLeader';
    const stream = client.keepAlive();
    stream.send({ ID: 7 });
    expect(await stream.raw.status).toEqual({ code: 14, text: 'etcdserver: no leader' });
  });

  test('a malformed request ends only its stream', async () => {
    const stream = client.keepAlive();
    stream.raw.write(bytes('\x0a\x09'));
    expect(await stream.raw.status).toEqual({ code: 13, text: 'grpc: error unmarshalling request' });
    expect((await grant(10n)).ttl).toBe(10);
  });

  test('a stream that reaches its deadline is counted as DeadlineExceeded', async () => {
    // Unlike grpc-js, a raw HTTP/2 client does not cancel the RPC itself.
    const late = connect(`http://127.0.0.1:${fixture.port}`);
    const fields = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers', 'grpc-timeout': '20m' };
    const stream = late.request({ ...fields, ':path': '/etcdserverpb.Lease/LeaseKeepAlive' });
    const [headers] = await once(stream, 'response');
    late.destroy();
    expect(headers['grpc-status']).toBe('4');
    const { text: page } = await fixture.metrics.page(new Scheduler());
    expect(page).toMatch(/grpc_server_handled_total\{[^}]*"DeadlineExceeded"[^}]*"LeaseKeepAlive"[^}]*\} 1/);
    expect(page).toMatch(/grpc_server_handled_total\{[^}]*"Canceled"[^}]*"LeaseKeepAlive"[^}]*\} 0/);
  });

  test('a vanished client leaves nothing behind', async () => {
    await grant(10n, 7n);
    fixture.member.held.set(7n, []);
    const stream = client.keepAlive();
    stream.send({ ID: 7 });
    await until(() => fixture.member.held.get(7n)?.length === 1, 'the renewal is pending');
    stream.raw.cancel();
    expect((await stream.raw.status).code).toBe(1);
    fixture.member.held.get(7n)?.[0]?.();
    const labels = 'grpc_method="LeaseKeepAlive",grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"';
    const series = `grpc_server_handled_total{grpc_code="Canceled",${labels}} 1`;
    let page = '';
    for (let polls = 0; polls < 100 && !page.includes(series); polls++) {
      ({ text: page } = await fixture.metrics.page(new Scheduler()));
      await timeToLive(1n);
    }
    expect(
      page.split('\n').filter((line) => line.includes(labels) && line.startsWith('grpc_server_handled')),
    ).toContain(series);
  });
});

/** Waits for two round trips of another RPC, after which any response that was sent has arrived. */
async function roundTrips(): Promise<'nothing'> {
  await timeToLive(1n);
  await timeToLive(1n);
  return 'nothing';
}
