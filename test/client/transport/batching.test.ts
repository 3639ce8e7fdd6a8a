/** Tests that concurrent calls share RPCs and keep their own results, and that a burst of calls waits in order. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { BatchingChannel } from '../../../src/client/transport/batching-channel.ts';
import type { Channel, StreamSink } from '../../../src/client/transport/channel.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import type { ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { FakeTime, flush } from '../lease/fake-time.ts';
import { simulated } from '../simulated.ts';

/** Returns a client, and the number of calls in each of its requests. `refusal` ends every batch. */
function countingClient(cluster: TestCluster, host: ClientProcess, refusal?: CallFailure) {
  const rpcs: number[] = [];
  const streams: number[] = [];
  const connect = (endpoint: string): Channel => {
    const channel = host.connect(endpoint);
    const counting: Channel = {
      endpoint,
      ready: (...args) => channel.ready(...args),
      close: () => channel.close(),
      unary: (path, request, options) => {
        rpcs.push(1);
        return channel.unary(path, request, { ...options, isSmall: false });
      },
      stream: (path, metadata, sink) => {
        if (path !== calls.batch) return channel.stream(path, metadata, sink);
        const refused = { message: () => {}, end: () => sink.end(refusal) };
        const call = refusal
          ? channel.stream('/unknown/Method', metadata, refused)
          : channel.stream(path, metadata, sink);
        const write = call.write.bind(call);
        const index = streams.push(0) - 1;
        call.write = (bytes) => {
          streams[index]++;
          rpcs.push(decode('BatchRequest', bytes).calls.length);
          return write(bytes);
        };
        return call;
      },
    };
    return new BatchingChannel(counting, host.clock, { defer: (flush) => host.clock.after(0, flush) });
  };
  return { rpcs, streams, client: new Client({ endpoints: cluster.endpoints, clock: host.clock, connect }) };
}

const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const codesOf = async (promises: Promise<unknown>[]) =>
  (await Promise.allSettled(promises)).map((each) => (each.status === 'fulfilled' ? 'ok' : each.reason.code));

async function showThatReadsAreSmall(client: Client, rpcs: number[]): Promise<void> {
  await Promise.all(times(10, () => client.get('a')));
  rpcs.length = 0;
}

describe('concurrent calls', () => {
  test('share an RPC, and each has its own revision and error', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await client.put('old', 'value');
      await showThatReadsAreSmall(client, rpcs);
      const puts = times(100, (i) => client.put(`k${i}`, ''));
      const read = client.get('old');
      expect(await codesOf([client.put('x', '', { lease: 7n }), read])).toEqual(['lease_not_found', 'ok']);
      expect(new Set((await Promise.all(puts)).map(({ revision }) => revision)).size).toBe(100);
      expect(Buffer.from((await read).value).toString()).toBe('value');
      expect(rpcs).toEqual([102]);
    }));

  test('100 locks take two RPCs', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await client.lock('first', () => {});
      rpcs.length = 0;
      const held = await Promise.all(times(100, (i) => client.lock(`name-${i}`)));
      await Promise.all(held.map((each) => each.release()));
      expect(rpcs).toEqual([100, 100]);
    }));

  test('a list and a large value are sent alone', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await showThatReadsAreSmall(client, rpcs);
      await Promise.all([
        client.list({ prefix: '' }),
        client.put('a', 'x'.repeat(2_000)),
        client.get('a'),
        client.get('b'),
      ]);
      expect(rpcs).toEqual([1, 1, 2]);
    }));

  test.each([grpcCodes.unimplemented, grpcCodes.permissionDenied])(
    'are sent alone after status %i, for a minute',
    (code) =>
      simulated(async ({ cluster, host }) => {
        const { client, rpcs } = countingClient(cluster, host, new CallFailure(code, 'refused', true));
        const putThree = () => codesOf(times(3, (i) => client.put(`k${i}`, '')));
        expect([await putThree(), await putThree()].flat()).toEqual(Array(6).fill('ok'));
        await cluster.advance('61s');
        await putThree();
        expect(rpcs.join('')).toBe('3111' + '111' + '3111');
      }),
  );

  test('are sent alone after a batch that no member has answered, whose calls are not repeated', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host, new CallFailure(grpcCodes.unknown, 'HTTP 405', true));
      const putThree = () => codesOf(times(3, (i) => client.put(`k${i}`, '')));
      expect(await putThree()).not.toContain('ok');
      expect(await putThree()).toEqual(['ok', 'ok', 'ok']);
      expect(rpcs.join('')).toBe('3111');
    }));

  test('have their own timeouts and signals', () =>
    simulated(async ({ host, client, timed }) => {
      await client.get('a');
      host.slow(0, 500);
      const stop = new AbortController();
      host.clock.after(100, () => stop.abort());
      const [cancelled, late, patient] = await Promise.all(
        [{ signal: stop.signal }, { timeout: 200 }, {}].map((settings) => timed(client.put('a', '', settings))),
      );
      expect(cancelled).toMatchObject({ error: { code: 'cancelled', mayHaveApplied: true }, ms: 100 });
      expect(late).toMatchObject({ error: { code: 'timeout', mayHaveApplied: true }, ms: 200 });
      expect(patient.error).toBeUndefined();
    }));
});

describe('consecutive calls', () => {
  test('share a stream for 100 ms, which then ends, and occasional ones open none', () =>
    simulated(async ({ cluster, host, timed }) => {
      const { client, streams } = countingClient(cluster, host);
      for (let i = 0; i < 12; i++) await Promise.all([client.put('a', ''), cluster.advance(200)]);
      expect(streams).toEqual([]);
      const pendingWhenIdle = host.pending;
      const { ms } = await timed(
        (async () => {
          for (let i = 0; i < 200; i++) await client.put('a', `${i}`);
        })(),
      );
      expect(streams.reduce((sum, count) => sum + count)).toBe(192);
      expect(streams.length).toBeGreaterThanOrEqual(Math.floor(ms / 120));
      expect(streams.length).toBeLessThanOrEqual(Math.ceil(ms / 100));
      await cluster.advance(150);
      expect(host.pending).toBe(pendingWhenIdle);
    }));

  test('do not get the late result of a call that was given up', async () => {
    const sinks: StreamSink[] = [];
    const stream = (_path, _metadata, sink: StreamSink) => {
      sinks.push(sink);
      return { write: () => true, end: () => {}, cancel: () => {} };
    };
    const channel = new BatchingChannel({ stream } as Channel, new FakeTime());
    const send = (signal?: AbortSignal) =>
      channel.unary(calls.put, Buffer.of(), { metadata: {}, timeoutMs: 1_000, isSmall: true, signal });
    const respond = (sink: StreamSink, index: number, text: string) =>
      sink.message(encode('BatchResponse', { results: [{ index, response: Buffer.from(text) }] }));
    const stop = new AbortController();
    const first = Promise.allSettled([send(stop.signal), send()]);
    await flush();
    stop.abort();
    respond(sinks[0], 1, 'in time');
    await first;
    const [next] = [send(), send()];
    await flush();
    respond(sinks[0], 0, 'late');
    respond(sinks.at(-1), 0, 'own');
    expect(Buffer.from(await next).toString()).toBe('own');
  });
});

describe('a burst', () => {
  test.each([
    ['puts', (client: Client, i: number) => client.put(`k${i}`, '')],
    ['puts with a TTL', (client: Client, i: number) => client.put(`k${i}`, '', { ttl: '1m' })],
    ['registrations', (client: Client, i: number) => client.register(`k${i}`, '', { ttl: '1m' })],
    ['tries', (client: Client, i: number) => client.tryLock(`k${i}`, () => {})],
    ['locks', (client: Client, i: number) => client.lock(`k${i}`, () => {})],
  ])('of %s takes longer than the timeout, and none fails', (_, start) =>
    simulated(async ({ host, timed }) => {
      const client = host.client({ timeout: '3s' });
      await client.get('a');
      host.slow(0, 400);
      const { value, ms } = await timed(codesOf(times(2_200, (i) => start(client, i))));
      expect(new Set(value)).toEqual(new Set(['ok']));
      expect(ms).toBeGreaterThan(3_000);
    }),
  );

  test('of reads has fewer in flight, and no batches, if their values are large', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await Promise.all([client.put('large', 'x'.repeat(600_000)), client.put('small', 'x')]);
      host.slow(0, 100);
      const sentAtOnce = async (key: string, count: number) => {
        rpcs.length = 0;
        const reads = Promise.all(times(count, () => client.get(key)));
        await cluster.advance(50);
        const sent = [...rpcs];
        await reads;
        return sent;
      };
      expect(await sentAtOnce('large', 60)).toEqual(Array(32).fill(1));
      expect(await sentAtOnce('large', 60)).toEqual(Array(16).fill(1));
      await sentAtOnce('small', 20);
      expect(await sentAtOnce('small', 1_000)).toEqual([128, 128]);
    }));

  test('is applied in order, behind a release, and within a timeout that the caller gave', () =>
    simulated(async ({ host, client, timed }) => {
      const held = await client.lock('job');
      host.slow(0, 200);
      const puts = Promise.all(times(2_000, (i) => client.put(`k${i}`, '')));
      const hurried = timed(client.put('hurried', '', { timeout: '1s' }));
      expect((await timed(held.release())).ms).toBeLessThan(500);
      expect(await hurried).toMatchObject({ error: { code: 'timeout', mayHaveApplied: false }, ms: 1_000 });
      const revisions = (await puts).map(({ revision }) => Number(revision));
      expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
    }));

  test.each([
    ['puts', 'paused', (client: Client, i: number) => client.put(`k${i}`, '')],
    ['tries', 'paused', (client: Client, i: number) => client.tryLock(`k${i}`)],
    ['tries', 'down', (client: Client, i: number) => client.tryLock(`k${i}`)],
  ])('of %s fails within one timeout if the member is %s', (_, fault, start) =>
    simulated(async ({ cluster, client, timed }) => {
      await client.get('a');
      if (fault === 'paused') cluster.pause(0);
      else cluster.kill(0);
      const { value, ms } = await timed(codesOf(times(2_000, (i) => start(client, i))));
      expect(value).not.toContain('ok');
      expect(ms).toBeLessThan(5_100);
    }),
  );

  test('of locks waits through an outage, and ends when the client is closed', () =>
    simulated(async ({ cluster, host, client }) => {
      await client.get('a');
      cluster.pause(0);
      const locks = codesOf(times(500, (i) => client.lock(`k${i}`, () => {})));
      await cluster.advance('20s');
      cluster.resume(0);
      expect(new Set(await locks)).toEqual(new Set(['ok']));
      const closed = codesOf(times(1_000, (i) => (i % 2 ? client.lock(`k${i}`) : client.put(`k${i}`, ''))));
      await client.close();
      expect(new Set(await closed)).toEqual(new Set(['closed']));
      await cluster.advance('1s');
      expect(host.pending).toBe(0);
    }));
});
