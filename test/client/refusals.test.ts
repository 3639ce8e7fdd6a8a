/** Tests that long-running calls outlast alarms, overload and shortages, with one warning and few requests. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../src/client/errors.ts';
import type { Channel } from '../../src/client/transport/channel.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { captureWarnings, setAlarm } from './alarms.ts';
import { simulated } from './simulated.ts';

/** A client whose calls and new streams fail with `failure` while it is set. Renewals continue. */
class RefusedClient implements AsyncDisposable {
  readonly client: Client;
  failure: CallFailure | undefined;
  /** If set, only this member's calls fail. */
  endpoint: string | undefined;
  requests = 0;

  constructor(cluster: TestCluster) {
    const { clock, connect } = cluster.process();
    const wrap = (channel: Channel): Channel => ({
      endpoint: channel.endpoint,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      close: () => channel.close(),
      unary: (path, request, options) => {
        this.requests++;
        const isRefused = this.failure !== undefined && (this.endpoint ?? channel.endpoint) === channel.endpoint;
        return isRefused ? Promise.reject(this.failure) : channel.unary(path, request, options);
      },
      stream: (path, metadata, sink) => {
        const { failure } = this;
        if (failure === undefined || !path.endsWith('/Watch')) return channel.stream(path, metadata, sink);
        this.requests++;
        const call = channel.stream(path, metadata, { message: () => {}, end: () => sink.end(failure) });
        call.cancel();
        return call;
      },
    });
    this.client = new Client({ endpoints: cluster.endpoints, clock, connect: (each) => wrap(connect(each)) });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.client.close();
  }
}

describe.each([
  ['NOSPACE', 'no_space', 'database space exceeded'],
  ['CORRUPT', 'corrupt', 'corrupt cluster'],
] as const)('under a %s alarm', (alarm, code, text) => {
  test.each(['its own', 'a given'])('a campaign with %s session waits, warns once, and is then elected', (whose) =>
    simulated(async ({ cluster, other }) => {
      const warnings = captureWarnings();
      await using counted = new RefusedClient(cluster);
      const { client } = counted;
      const session = whose === 'a given' ? await client.session() : undefined;
      await setAlarm(other, alarm, 'ACTIVATE');
      const terms = client.election('job', { session }).campaign('me');
      const elected = terms.next();
      await cluster.advance('2m');
      expect(counted.requests).toBeLessThan(100);
      expect(warnings).toEqual([expect.stringMatching(`^election "job" is delayed .*${text}.*leasectl alarm list`)]);
      await setAlarm(other, alarm, 'DEACTIVATE');
      expect((await elected).value?.held()).toBe(true);
      expect(await other.count({ prefix: 'job/' }, { withLocks: true })).toBe(1);
      await terms.return();
    }),
  );

  test('a campaign ends without an error when its signal aborts', () =>
    simulated(async ({ cluster, client, other }) => {
      captureWarnings();
      await setAlarm(other, alarm, 'ACTIVATE');
      const stop = new AbortController();
      cluster.clock.after(10_000, () => stop.abort());
      expect((await client.election('job').campaign('me', { signal: stop.signal }).next()).done).toBe(true);
    }));

  test('a new lock or registration rejects at once', () =>
    simulated(async ({ client, other, timed }) => {
      const session = await client.session();
      await setAlarm(other, alarm, 'ACTIVATE');
      const calls = [client.lock('job'), client.lock('job', { session }), client.register('key', 'value')];
      for (const { error, ms } of await Promise.all(calls.map(timed))) {
        expect(error).toMatchObject({ code, retryable: false });
        expect(ms).toBeLessThan(1_000);
      }
    }));

  test('a registration that has lost its lease warns, and returns afterwards', () =>
    simulated(async ({ cluster, host, client, other }) => {
      const warnings = captureWarnings();
      await using registration = await client.register('key', 'value', { ttl: '2s' });
      host.isolate();
      await cluster.advance('5s');
      await setAlarm(other, alarm, 'ACTIVATE');
      host.heal();
      await cluster.advance('1m');
      expect(registration.failure?.code).toBe(code);
      expect(warnings).toEqual([expect.stringMatching(`^a registration is delayed .*${text}`)]);
      await setAlarm(other, alarm, 'DEACTIVATE');
      await cluster.advance('10s');
      expect((await other.get('key'))?.text).toBe('value');
    }));
});

describe.each([
  ['etcdserver: corrupt cluster', 15],
  ['etcdserver: too many requests', grpcCodes.resourceExhausted],
  ['leasehold: this member is short of disk space or memory', grpcCodes.unavailable],
])('while a member responds "%s"', (text, grpcCode) => {
  const failure = new CallFailure(grpcCode, text, true);

  test.each<[string, (client: Client) => AsyncIterable<unknown>, object]>([
    ['an observer', (client) => client.election('job').observe(), { text: 'leader' }],
    ['a watch', (client) => client.watch({ prefix: 'job/' }, { from: 1n }), { type: 'put' }],
    ['the watch of a service', (client) => client.registry().watch('users'), [{ addr: 'h:1' }]],
  ])('%s waits, and warns once', (_, follow, first) =>
    simulated(async ({ cluster, other }) => {
      const warnings = captureWarnings();
      await other.election('job').campaign('leader').next();
      await other.registry().register('users', { addr: 'h:1' });
      await using refused = new RefusedClient(cluster);
      refused.failure = failure;
      const iterator = follow(refused.client)[Symbol.asyncIterator]();
      const next = iterator.next();
      await cluster.advance('1m');
      expect(refused.requests).toBeLessThan(200);
      expect(warnings).toEqual([expect.stringContaining(text)]);
      refused.failure = undefined;
      expect((await next).value).toMatchObject(first);
      await iterator.return?.();
    }),
  );

  test('a lock that is already queued keeps its place for a TTL', () =>
    simulated(async ({ cluster, other }) => {
      const warnings = captureWarnings();
      await using refused = new RefusedClient(cluster);
      const first = await other.lock('job');
      const waiting = refused.client.lock('job');
      await cluster.advance('2s');
      refused.failure = failure;
      await first.release();
      await cluster.advance('14s');
      refused.failure = undefined;
      expect((await waiting).token).toBe(first.token + 1n);
      expect(warnings).toEqual([expect.stringContaining(`a watch is delayed and keeps retrying: ${text}`)]);
    }));
});

test('a campaign leaves a corrupt member for a healthy one', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  for (const endpoint of cluster.endpoints) {
    await using refused = new RefusedClient(cluster);
    await cluster.until(refused.client.get('key'));
    Object.assign(refused, { endpoint, failure: new CallFailure(15, 'etcdserver: corrupt cluster', true) });
    const { value: term } = await cluster.until(refused.client.election(endpoint).campaign('me').next(), {
      within: '10s',
    });
    expect(term?.held()).toBe(true);
  }
});

test('a short alarm causes no warning, and each long one causes its own', () =>
  simulated(async ({ cluster, client, other }) => {
    const warnings = captureWarnings();
    const counts: number[] = [];
    for (const duration of ['1s', '20s', '20s'] as const) {
      await setAlarm(other, 'NOSPACE', 'ACTIVATE');
      const terms = client.election('job').campaign('me');
      const elected = terms.next();
      await cluster.advance(duration);
      await setAlarm(other, 'NOSPACE', 'DEACTIVATE');
      await elected;
      await terms.return();
      counts.push(warnings.length);
      await cluster.advance('70s');
    }
    expect(counts).toEqual([0, 1, 2]);
  }));
