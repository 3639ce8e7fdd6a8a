/** Tests the health, version and metrics endpoints against etcd's formats. */
import { request } from 'node:http';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Fixture } from '../wire-client.ts';

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.stop());

const fetchPage = (path: string, method = 'GET', body = ''): Promise<[number, string, string]> =>
  new Promise((resolve, reject) => {
    const call = request({ port: fixture.port, path, method }, (response) => {
      let text = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        text += chunk;
      });
      response.on('end', () => resolve([response.statusCode ?? 0, text, response.headers['content-type'] ?? '']));
    });
    call.on('error', reject);
    call.end(body);
  });

test('/version reports the etcd version and the leasehold version', async () => {
  expect(await fetchPage('/version')).toEqual([
    200,
    '{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0","leasehold":"0.8.0"}',
    'application/json',
  ]);
});

test('/health reports success and each failure reason', async () => {
  const healthy = '{"health":"true","reason":""}';
  expect(await fetchPage('/health')).toEqual([200, healthy, 'application/json']);
  fixture.member.apply({ type: 'alarm', action: 'activate', member: 5n, kind: 'noSpace' });
  expect((await fetchPage('/health')).slice(0, 2)).toEqual([503, '{"health":"false","reason":"ALARM NOSPACE"}']);
  expect((await fetchPage('/health?exclude=NOSPACE')).slice(0, 2)).toEqual([200, healthy]);
  fixture.member.apply({ type: 'alarm', action: 'activate', member: 6n, kind: 'corrupt' });
  expect((await fetchPage('/health?exclude=NOSPACE')).slice(0, 2)).toEqual([
    503,
    '{"health":"false","reason":"ALARM CORRUPT"}',
  ]);
  expect((await fetchPage('/readyz/data_corruption')).slice(0, 2)).toEqual([
    503,
    '[-]data_corruption failed: alarm activated: CORRUPT\n',
  ]);
  expect((await fetchPage('/livez'))[0]).toBe(200);
  expect((await fetchPage('/health?exclude=NOSPACE&exclude=CORRUPT')).slice(0, 2)).toEqual([200, healthy]);
  fixture.member.apply({ type: 'alarm', action: 'deactivate', member: 5n, kind: 'noSpace' });
  fixture.member.apply({ type: 'alarm', action: 'deactivate', member: 6n, kind: 'corrupt' });
  fixture.member.failWith = 'timedOut';
  expect((await fetchPage('/health')).slice(0, 2)).toEqual([
    503,
    '{"health":"false","reason":"RANGE ERROR:etcdserver: request timed out"}',
  ]);
  fixture.member.leader = 0n;
  expect((await fetchPage('/health')).slice(0, 2)).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}']);
  expect((await fetchPage('/health?serializable=true')).slice(0, 2)).toEqual([200, healthy]);
  expect((await fetchPage('/health', 'POST', 'x'))[0]).toBe(405);
});

test('/livez and /readyz support verbose output, single checks and exclusions', async () => {
  expect((await fetchPage('/livez')).slice(0, 2)).toEqual([200, 'ok\n']);
  expect((await fetchPage('/readyz?verbose')).slice(0, 2)).toEqual([
    200,
    '[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n',
  ]);
  fixture.member.failWith = 'noLeader';
  expect((await fetchPage('/livez')).slice(0, 2)).toEqual([200, 'ok\n']);
  const [status, body] = await fetchPage('/readyz');
  expect(status).toBe(503);
  expect(body).toContain('[-]linearizable_read failed: etcdserver: no leader\n');
  expect((await fetchPage('/readyz/serializable_read'))[0]).toBe(200);
  expect((await fetchPage('/readyz/linearizable_read'))[0]).toBe(503);
  expect((await fetchPage('/readyz?exclude=linearizable_read'))[0]).toBe(200);
  expect((await fetchPage('/readyz/nothing'))[0]).toBe(404);
  fixture.member.apply({ type: 'alarm', action: 'activate', member: 5n, kind: 'corrupt' });
  expect((await fetchPage('/readyz/data_corruption'))[1]).toBe('[-]data_corruption failed: alarm activated: CORRUPT\n');
  expect((await fetchPage('/livez'))[0]).toBe(200);
  fixture.member.isLearner = true;
  expect((await fetchPage('/readyz/non_learner'))[1]).toContain('failed: local member is learner');
});

test('an unpublished member is live but not ready', async () => {
  const reason = 'local member is not published yet';
  fixture.member.isReady = false;
  expect((await fetchPage('/readyz/linearizable_read')).slice(0, 2)).toEqual([
    503,
    `[-]linearizable_read failed: ${reason}\n`,
  ]);
  expect((await fetchPage('/health')).slice(0, 2)).toEqual([
    503,
    `{"health":"false","reason":"RANGE ERROR:${reason}"}`,
  ]);
  expect((await fetchPage('/livez'))[0]).toBe(200);
});

test('/metrics has both etcd and leasehold metrics', async () => {
  const [status, body, type] = await fetchPage('/metrics');
  expect(status).toBe(200);
  expect(type).toContain('text/plain');
  for (const name of [
    'grpc_server_started_total',
    'etcd_debugging_lease_granted_total',
    'lease_expiry_lag_seconds_bucket',
  ]) {
    expect(body).toContain(name);
  }
});

test('/metrics is compressed if the client accepts gzip', async () => {
  const fetchEncoding = async (accepts: string): Promise<string> => {
    const headers = { 'accept-encoding': accepts };
    const response = await fetch(`http://127.0.0.1:${fixture.port}/metrics`, { headers });
    expect(await response.text()).toContain('grpc_server_started_total');
    return `${response.headers.get('content-encoding')}`;
  };
  for (const accepts of ['gzip', 'deflate, GZIP;q=0.5', 'zstd,gzip;q=1.0']) {
    expect(await fetchEncoding(accepts)).toBe('gzip');
  }
  for (const accepts of ['identity', 'gzip;q=0', 'gzip;q=0.0, br', 'xgzip']) {
    expect(await fetchEncoding(accepts)).toBe('null');
  }
});

test('/debug/vars reports the Raft status', async () => {
  const [status, text, type] = await fetchPage('/debug/vars');
  expect([status, type]).toEqual([200, 'application/json']);
  const { term } = fixture.member.status();
  expect(JSON.parse(text ?? '')).toMatchObject({ 'raft.status': { term, raftState: 'StateLeader' } });
  expect((await fetchPage('/debug/pprof'))[0]).toBe(404);
});

test('unknown paths and methods are rejected', async () => {
  expect((await fetchPage('/'))[0]).toBe(404);
  expect((await fetchPage('/health/x'))[0]).toBe(404);
  expect((await fetchPage('//'))[0]).toBe(404);
  expect((await fetchPage('/%ff%zz?=&&'))[0]).toBe(404);
  expect((await fetchPage('/version', 'DELETE'))[0]).toBe(405);
  expect((await fetchPage('/v3/kv/range'))[0]).toBe(501);
});
