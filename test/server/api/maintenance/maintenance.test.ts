/** Tests the Maintenance, Cluster and Health services, and the `hasleader` metadata. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { alarmsMax } from '../../../../src/base/limits.ts';
import { toBigInt, toInt64, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { FakeMember, learner, memberId, otherMember } from '../fake-member.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
const electionTimeoutMs = 20;

beforeEach(async () => {
  fixture = await Fixture.start({ member: new FakeMember({ electionTimeoutMs }) });
  client = fixture.client();
});
afterEach(() => fixture.stop());

const status = () => client.call('/etcdserverpb.Maintenance/Status', wire.StatusRequest, wire.StatusResponse, {});
const hashKv = (revision: number) =>
  client.call('/etcdserverpb.Maintenance/HashKV', wire.HashKVRequest, wire.HashKVResponse, { revision });
const moveLeader = (target: bigint) =>
  client.call('/etcdserverpb.Maintenance/MoveLeader', wire.MoveLeaderRequest, wire.MoveLeaderResponse, {
    targetID: toInt64(target),
  });

describe('Maintenance', () => {
  test('Status reports the version, ids, size and etcd’s error texts', async () => {
    const healthy = await status();
    expect(healthy.version).toMatch(/^3\.7\.\d+$/);
    expect(healthy.storageVersion).toBe('3.7.0');
    expect(healthy.downgradeInfo).toMatchObject({ enabled: false, targetVersion: '' });
    // etcdctl divides by it.
    expect(fixture.member.state.sizeBytes).toBe(0);
    expect(toNumber(healthy.dbSize)).toBeGreaterThan(0);
    expect(toBigInt(healthy.leader)).toBe(memberId);
    expect(toNumber(healthy.raftTerm)).toBe(2);
    expect(healthy.errors).toEqual([]);
    fixture.member.leader = 0n;
    fixture.member.apply({ type: 'alarm', action: 'activate', member: memberId, kind: 'noSpace' });
    fixture.member.apply({ type: 'alarm', action: 'activate', member: 0n, kind: 'corrupt' });
    const unhealthy = await status();
    expect(unhealthy.errors).toEqual(['etcdserver: no leader', 'alarm:CORRUPT', `memberID:${memberId} alarm:NOSPACE`]);
    expect(toNumber(unhealthy.leader)).toBe(0);
  });

  test('HashKV is equal for equal states, reports -1 before any compaction, and rejects future revisions', async () => {
    const first = await hashKv(0);
    expect(toNumber(first.compactRevision)).toBe(-1);
    expect(first.hash).not.toBe(0);
    fixture.member.apply({
      type: 'put',
      key: bytes('a'),
      value: bytes('1'),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
    expect((await hashKv(0)).hash).not.toBe(first.hash);
    expect((await hashKv(1)).hash).toBe(first.hash);
    await expect(hashKv(500)).rejects.toEqual({
      code: 11,
      text: 'etcdserver: mvcc: required revision is a future revision',
    });
  });

  test('MoveLeader must be sent to the leader and must target a voter', async () => {
    for (const target of [5n, learner, 0n]) {
      await expect(moveLeader(target)).rejects.toEqual({ code: 9, text: 'etcdserver: bad leader transferee' });
    }
    await moveLeader(otherMember);
    await moveLeader(memberId);
    expect(fixture.member.transferTargets).toEqual([otherMember]);
    fixture.member.moveSucceeds = false;
    await expect(moveLeader(otherMember)).rejects.toMatchObject({ code: 14 });
    fixture.member.leader = otherMember;
    await expect(moveLeader(otherMember)).rejects.toEqual({ code: 9, text: 'etcdserver: not leader' });
  });

  describe('Alarm', () => {
    const alarm = async (action: number, member = 0n, kind = 0): Promise<string[]> => {
      const message = { action, memberID: toInt64(member), alarm: kind };
      const response = await client.call(
        '/etcdserverpb.Maintenance/Alarm',
        wire.AlarmRequest,
        wire.AlarmResponse,
        message,
      );
      expect(toNumber(response.header?.revision ?? 0)).toBe(fixture.member.header().revision);
      return response.alarms.map((raised) => `${toBigInt(raised.memberID)}/${raised.alarm}`);
    };
    const [get, activate, deactivate] = [0, 1, 2];

    test('is raised idempotently, listed by kind, and disarmed by member and kind', async () => {
      expect(await alarm(get)).toEqual([]);
      expect(await alarm(activate, otherMember, 1)).toEqual(['77/1']);
      expect(await alarm(activate, otherMember, 1)).toEqual(['77/1']);
      expect(await alarm(activate, 0xffff_ffff_ffff_ffffn, 2)).toEqual(['18446744073709551615/2']);
      expect(await alarm(get)).toEqual(['77/1', '18446744073709551615/2']);
      expect(await alarm(get, 5n, 1)).toEqual(['77/1']);
      expect(await alarm(get, 0n, 2)).toEqual(['18446744073709551615/2']);
      expect(await alarm(get, 0n, 9)).toEqual([]);
      expect(fixture.member.barriers).toBe(5);
      expect(await alarm(deactivate, otherMember, 2)).toEqual([]);
      expect(await alarm(deactivate, 5n, 1)).toEqual([]);
      expect(await alarm(deactivate, otherMember, 0)).toEqual([]);
      expect(await alarm(deactivate, otherMember, 1)).toEqual(['77/1']);
      expect(await alarm(deactivate, otherMember, 1)).toEqual([]);
      expect(await alarm(get)).toEqual(['18446744073709551615/2']);
    });

    test('C50: rejects writes with etcd’s errors', async () => {
      const grant = (ID: number) =>
        client.call('/etcdserverpb.Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 60, ID });
      const revoke = (ID: number) =>
        client.call('/etcdserverpb.Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, { ID });
      await grant(7);
      await alarm(activate, otherMember, 1);
      await expect(grant(8)).rejects.toEqual({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
      await alarm(activate, otherMember, 2);
      await expect(grant(8)).rejects.toEqual({ code: 15, text: 'etcdserver: corrupt cluster' });
      await expect(revoke(7)).rejects.toEqual({ code: 15, text: 'etcdserver: corrupt cluster' });
      await alarm(deactivate, otherMember, 2);
      await revoke(7);
    });

    test('with an unknown kind or action is rejected', async () => {
      const invalid = { code: 3, text: 'etcdserver: invalid alarm request' };
      await expect(alarm(activate, 5n, 0)).rejects.toEqual(invalid);
      await expect(alarm(activate, 5n, 7)).rejects.toEqual(invalid);
      await expect(alarm(3, 5n, 1)).rejects.toEqual(invalid);
      expect(await alarm(get)).toEqual([]);
    });

    test('is rejected beyond the limit on alarms', async () => {
      for (let member = 1n; member <= BigInt(alarmsMax); member++) {
        fixture.member.apply({ type: 'alarm', action: 'activate', member, kind: 'noSpace' });
      }
      await expect(alarm(activate, 1_000n, 1)).rejects.toEqual({ code: 8, text: 'etcdserver: too many alarms' });
    });
  });

  test('Hash covers the whole state, including leases and alarms', async () => {
    const hash = async () =>
      (await client.call('/etcdserverpb.Maintenance/Hash', wire.HashRequest, wire.HashResponse, {})).hash;
    const first = await hash();
    expect(first).toBe(Number.parseInt(fixture.member.state.digest().slice(0, 8), 16));
    fixture.member.apply({ type: 'grant', id: 5n, ttlMs: 1_000 });
    const second = await hash();
    expect(second).not.toBe(first);
    fixture.member.apply({ type: 'alarm', action: 'activate', member: 5n, kind: 'noSpace' });
    expect(await hash()).not.toBe(second);
  });

  test('Defragment responds when it is done, without a header', async () => {
    const path = '/etcdserverpb.Maintenance/Defragment';
    const response = await client.call(path, wire.DefragmentRequest, wire.DefragmentResponse, {});
    expect(response.header).toBeNull();
    expect(fixture.member.defragmented).toBe(1);
  });

  test('membership changes are proposed, and return the member list', async () => {
    const path = '/etcdserverpb.Cluster/Member';
    const ID = toInt64(otherMember);
    const peerURLs = ['http://a:1'];
    const list = fixture.member.members().length;
    const add = (isLearner: boolean) =>
      client.call(`${path}Add`, wire.MemberAddRequest, wire.MemberAddResponse, { peerURLs, isLearner });
    const [voter, added] = [await add(false), await add(true)];
    expect([voter.member?.isLearner, added.member?.isLearner, added.members.length]).toEqual([false, true, list]);
    await client.call(`${path}Update`, wire.MemberUpdateRequest, wire.MemberUpdateResponse, { ID, peerURLs });
    for (const method of ['Promote', 'Remove']) {
      await client.call(`${path}${method}`, wire.MemberRemoveRequest, wire.MemberRemoveResponse, { ID });
    }
    const changes = fixture.member.proposed.filter((command) => command.type === 'changeMember');
    expect(changes.map(({ action }) => action)).toEqual(['add', 'addLearner', 'update', 'promote', 'remove']);
    expect(changes[0]?.member).not.toBe(changes[1]?.member);
    expect(changes.slice(2).map(({ member }) => member)).toEqual([otherMember, otherMember, otherMember]);
  });

  test('Downgrade is validated as in etcd, and never enabled', async () => {
    const downgrade = async (action: number, version: string) => {
      const request = wire.DowngradeRequest.encode({ action, version });
      const response = await client.raw('/etcdserverpb.Maintenance/Downgrade', request);
      return 'code' in response ? response : wire.DowngradeResponse.decode(response).version;
    };
    const [validate, enable, cancel] = [0, 1, 2];
    const invalid = { code: 3, text: 'etcdserver: invalid downgrade target version' };
    for (const version of ['3.6', '3.6.0', '3.6.17-rc.1']) expect(await downgrade(validate, version)).toBe('3.7');
    for (const version of ['3.7', '3.5.0', '2.6', '3.8']) {
      expect(await downgrade(validate, version)).toEqual(invalid);
      expect(await downgrade(enable, version)).toEqual(invalid);
    }
    for (const version of ['', 'a', '3', '3.6-rc.1', '3.6.1.2']) {
      expect(await downgrade(validate, version)).toEqual({
        code: 3,
        text: 'etcdserver: wrong downgrade target version format',
      });
    }
    expect(await downgrade(enable, '3.6')).toMatchObject({ code: 12 });
    expect(await downgrade(cancel, '')).toBe('3.7');
    expect(await downgrade(3, '3.6')).toEqual({ code: 2, text: 'etcdserver: unknown method' });
  });
});

test('MemberList returns names, URLs and learners with revision 0, and uses a barrier only if linearizable', async () => {
  const list = (linearizable: boolean) =>
    client.call('/etcdserverpb.Cluster/MemberList', wire.MemberListRequest, wire.MemberListResponse, { linearizable });
  const response = await list(false);
  expect(fixture.member.barriers).toBe(0);
  expect(response.members.map((one) => [toBigInt(one.ID), one.name, one.isLearner])).toEqual([
    [otherMember, 'n2', false],
    [learner, 'n3', true],
    [memberId, 'n1', false],
  ]);
  expect(response.members[0]?.clientURLs).toEqual(['http://127.0.0.1:2379']);
  expect(toNumber(response.header?.revision ?? -1)).toBe(0);
  await list(true);
  expect(fixture.member.barriers).toBe(1);
});

describe('grpc.health.v1', () => {
  test('Check', async () => {
    const check = (service: string) =>
      client.call('/grpc.health.v1.Health/Check', wire.HealthCheckRequest, wire.HealthCheckResponse, { service });
    expect((await check('')).status).toBe(1);
    await expect(check('x')).rejects.toEqual({ code: 5, text: 'unknown service' });
    fixture.member.leader = 0n;
    expect((await check('')).status).toBe(2);
  });

  test('Watch sends the current status and every change', async () => {
    const stream = client.serverStream('/grpc.health.v1.Health/Watch', bytes(''));
    const next = async () => wire.HealthCheckResponse.decode(await stream.next()).status;
    expect(await next()).toBe(1);
    fixture.member.leader = 0n;
    expect(await next()).toBe(2);
    fixture.member.leader = otherMember;
    expect(await next()).toBe(1);
    stream.cancel();
    const unknown = client.serverStream(
      '/grpc.health.v1.Health/Watch',
      wire.HealthCheckRequest.encode({ service: 'x' }),
    );
    expect(wire.HealthCheckResponse.decode(await unknown.next()).status).toBe(3);
  });
});

describe('hasleader: true', () => {
  const hasLeader = { hasleader: 'true' };
  const noLeader = { code: 14, text: 'etcdserver: no leader' };

  test('a unary RPC is rejected without a leader only if it has the metadata', async () => {
    const request = wire.RangeRequest.encode({ key: bytes('a') });
    expect(await client.raw('/etcdserverpb.KV/Range', request, hasLeader)).toBeInstanceOf(Uint8Array);
    fixture.member.leader = 0n;
    expect(await client.raw('/etcdserverpb.KV/Range', request, hasLeader)).toEqual(noLeader);
    expect(await client.raw('/etcdserverpb.KV/Range', request)).toBeInstanceOf(Uint8Array);
    expect(await client.raw('/etcdserverpb.KV/Range', request, { hasleader: 'false' })).toBeInstanceOf(Uint8Array);
  });

  test('C59: streams with the metadata end after three election timeouts without a leader', async () => {
    const ends = client.watch(hasLeader);
    const keepAlive = client.keepAlive(hasLeader);
    const stays = client.watch();
    for (const watch of [ends, stays]) {
      watch.send({ createRequest: { key: bytes('a') } });
      await watch.next();
    }
    keepAlive.send({ ID: 5 });
    await keepAlive.next();
    const from = performance.now();
    fixture.member.leader = 0n;
    expect(await ends.raw.status).toEqual(noLeader);
    expect(await keepAlive.raw.status).toEqual(noLeader);
    expect(performance.now() - from).toBeGreaterThanOrEqual(2 * electionTimeoutMs);
    expect(fixture.member.hub.count).toBe(1);
    stays.send({ progressRequest: {} });
    await stays.next();
    const rejected = client.watch(hasLeader);
    expect(await rejected.raw.status).toEqual(noLeader);
  });
});
