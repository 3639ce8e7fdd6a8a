/** Streams that require a leader during an election and on a member that is cut off. */

import { once } from 'node:events';
import { connect, constants } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture } from '../wire-client.ts';

test('a watch that requires a leader is admitted for one election timeout after the leader is lost', async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const { member } = fixture;
  const turnAt = (hostMs) => member.leaseHistory.observe(member.leader, { hostMs, stalledMs: 0 });
  const watch = () => fixture.client().watch({ hasleader: 'true' });
  turnAt(0);
  member.leader = 0n;
  turnAt(5_000);
  turnAt(5_999);
  const reopened = watch();
  reopened.send({ createRequest: { key: bytes('a') } });
  expect((await reopened.next()).created).toBe(true);
  turnAt(6_000);
  expect(await watch().raw.status).toEqual({ code: 14, text: 'etcdserver: no leader' });
});

test('V13: a member that is cut off makes gRPC retry a keep-alive stream, and gives the retry an error', async () => {
  const fixture = await Fixture.start();
  const session = connect(`http://127.0.0.1:${fixture.port}`);
  onTestFinished(() => {
    session.destroy();
    return fixture.stop();
  });
  fixture.member.isCutOff = true;
  const headers = {
    ':method': 'POST',
    ':path': '/etcdserverpb.Lease/LeaseKeepAlive',
    hasleader: 'true',
    'content-type': 'application/grpc',
  };
  const [first, retry] = [session.request(headers), session.request(headers)];
  const [, [response]] = await Promise.all([once(first, 'error'), once(retry, 'response')]);
  expect(first.rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM);
  expect(response).toMatchObject({ 'grpc-status': '14', 'grpc-message': 'etcdserver: request timed out' });
  expect((await fetch(`http://127.0.0.1:${fixture.port}/readyz`)).status).toBe(503);
});

test('a member that is cut off but knows a leader rejects a write that requires one, without applying it', async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  fixture.member.isCutOff = true;
  const request = wire.PutRequest.encode({ key: bytes('a') });
  const status = await fixture.client().raw('/etcdserverpb.KV/Put', request, { hasleader: 'true' });
  expect(status).toEqual({ code: 14, text: 'etcdserver: no leader' });
  expect(fixture.member.state.revision).toBe(1);
});

test('a write of the library that is open when its member is cut off succeeds afterwards', async () => {
  const fixture = await Fixture.start();
  const { member } = fixture;
  const client = new Client({
    endpoints: [`127.0.0.1:${fixture.port}`],
    ping: 100,
    pingTimeout: '20s',
    timeout: '20s',
  });
  onTestFinished(() => client.close().then(() => fixture.stop()));
  const propose = member.propose.bind(member);
  member.propose = async (...args) => {
    member.isCutOff = true;
    // Several pings fall into this time.
    await sleep(500);
    return propose(...args);
  };
  expect(await client.put('a', 'b')).toMatchObject({ revision: 2n });
});

test('a member that is cut off ends a watch that requires a leader with an error after which clients resume it', async () => {
  const fixture = await Fixture.start({ member: new FakeMember({ electionTimeoutMs: 20 }) });
  onTestFinished(() => fixture.stop());
  fixture.member.isCutOff = true;
  const watch = fixture.client().watch({ hasleader: 'true' });
  watch.send({ createRequest: { key: bytes('a') } });
  expect(await watch.raw.status).toEqual({ code: 14, text: 'etcdserver: request timed out' });
});
