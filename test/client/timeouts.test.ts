/** Tests that operations of several requests share one timeout, and that permanent errors end them. */
import { expect, test } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { simulated } from './simulated.ts';
import { respond, StubMember } from './transport/stub-member.ts';

test('the timeout of register covers the grant, the read and the put', () =>
  simulated(async ({ host, client, timed }) => {
    await client.get('connect');
    host.slow(0, 400);
    expect(await timed(client.register('me', 'here', { timeout: '2s' }))).toMatchObject({
      ms: expect.closeTo(2_000, -1),
      error: { code: 'timeout', mayHaveApplied: true },
    });
  }));

test('the timeout of a view applies to each page, and an outage ends the call after one timeout', () =>
  simulated(async ({ host, client, timed }) => {
    for (const key of ['k/a', 'k/b', 'k/c']) await client.put(key, '');
    host.slow(0, 400);
    const slow = await timed(client.view({ prefix: 'k/' }, undefined, { timeout: '1s', pageSize: 1 }));
    expect(slow.error).toBeUndefined();
    expect(slow.ms).toBeGreaterThan(1_000);
    host.isolate();
    expect(await timed(client.view({ prefix: 'k/' }, undefined, { timeout: '1s' }))).toMatchObject({
      ms: expect.closeTo(1_000, -1),
      error: { code: 'timeout' },
    });
  }));

test('proclaim honors its timeout and signal while it waits for an earlier call', () =>
  simulated(async ({ cluster, host, client, other, timed }) => {
    const { value: term } = await client.election('e').campaign('a').next();
    host.isolate();
    const first = term.proclaim('b', { timeout: '10s' });
    const stop = new AbortController();
    cluster.clock.after(500, () => stop.abort());
    const later = [term.proclaim('c', { timeout: '1s' }), term.proclaim('d', { signal: stop.signal })];
    expect(await Promise.all(later.map(timed))).toMatchObject([
      { ms: expect.closeTo(1_000, -1), error: { retryable: true, mayHaveApplied: false } },
      { ms: 500, error: { code: 'cancelled', mayHaveApplied: false } },
    ]);
    host.heal();
    await first;
    await cluster.advance('1s');
    expect((await other.election('e').leader())?.text).toBe('b');
  }));

test('a session that is granted after an outage longer than its TTL is usable', () =>
  simulated(async ({ cluster, client }) => {
    await client.get('connect');
    cluster.pause(0);
    cluster.clock.after(4_000, () => cluster.resume(0));
    expect((await client.session({ ttl: '2s', timeout: '30s' })).held()).toBe(true);
  }));

test('an oversized update is rejected, and the previous value stays registered', () =>
  simulated(async ({ cluster, client, other }) => {
    const me = await client.register('me', 'first');
    await me.update('second');
    await expect(me.update(new Uint8Array(1_700_000))).rejects.toMatchObject({
      code: 'request_too_large',
      retryable: false,
    });
    await other.delete('me');
    await cluster.advance('2s');
    expect((await other.get('me'))?.text).toBe('second');
  }));

test('an update that is interrupted by close may have been applied', () =>
  simulated(async ({ cluster, host, client, other, timed }) => {
    const me = await client.register('me', 'first');
    host.slow(0, 200);
    const update = timed(me.update('second'));
    await cluster.advance(700);
    await client.close();
    expect((await other.get('me'))?.text).toBe('second');
    expect(await update).toMatchObject({ error: { code: 'closed', mayHaveApplied: true } });
  }));

test('a rejected token that the client cannot replace ends every wait', async ({ onTestFinished }) => {
  const member = await StubMember.start((stream) =>
    respond(stream, new Uint8Array(), 16, 'etcdserver: invalid auth token'),
  );
  onTestFinished(() => member.stop());
  await using client = new Client({ endpoints: [member.endpoint], auth: { token: 'expired' }, timeout: '30s' });
  const waits = [
    client.lock('job'),
    client.election('e').campaign('me').next(),
    client.election('e').observe().next(),
    client.watch('key').started(),
    client.registry().watch('users').next(),
  ];
  const reason = { code: 'invalid_auth_token', retryable: false };
  expect(await Promise.allSettled(waits)).toMatchObject(waits.map(() => ({ reason })));
});

test('credentials that are not strings are rejected before any request', () => {
  const auth = { user: 'svc', password: 1234 };
  expect(() => new Client({ endpoints: ['127.0.0.1:1'], auth })).toThrow('auth.password must be a string');
});
