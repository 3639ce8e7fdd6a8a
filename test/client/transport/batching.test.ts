/** Tests that concurrent calls share RPCs and keep their own results, and that a burst of calls waits in order. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { BatchingChannel } from '../../../src/client/transport/batching-channel.ts';
import type { Channel, StreamSink } from '../../../src/client/transport/channel.ts';
import { Features } from '../../../src/client/transport/features.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import type { ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { FakeTime, flush } from '../lease/fake-time.ts';
import { simulated } from '../simulated.ts';

/** Returns a client, and the number of calls in each of its requests. `getRefusal` may return how a batch ends. */
function countingClient(cluster: TestCluster, host: ClientProcess, getRefusal?: () => CallFailure | undefined) {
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
        const refusal = getRefusal?.();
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

/** Shows the client that reads are small, and that the member serves batches. */
async function warmUp(client: Client, rpcs: number[]): Promise<void> {
  await Promise.all(times(10, () => client.get('a')));
  await Promise.all(times(2, () => client.put('warm', '')));
  rpcs.length = 0;
}

describe('concurrent calls', () => {
  test('share an RPC, and each has its own revision and error', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await client.put('old', 'value');
      await warmUp(client, rpcs);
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
      await warmUp(client, rpcs);
      const held = await Promise.all(times(100, (i) => client.lock(`name-${i}`)));
      await Promise.all(held.map((each) => each.release()));
      expect(rpcs).toEqual([100, 100]);
    }));

  test('a list and a large value are sent alone', () =>
    simulated(async ({ cluster, host }) => {
      const { client, rpcs } = countingClient(cluster, host);
      await warmUp(client, rpcs);
      await Promise.all([
        client.list({ prefix: '' }),
        client.put('a', 'x'.repeat(2_000)),
        client.get('a'),
        client.get('b'),
      ]);
      expect(rpcs).toEqual([1, 1, 2]);
    }));

  test.each([grpcCodes.unimplemented, grpcCodes.permissionDenied, grpcCodes.unknown])(
    'all succeed alone if batches end with status %i, which is tried once a minute',
    (code) =>
      simulated(async ({ cluster, host }) => {
        const { client, streams } = countingClient(cluster, host, () => new CallFailure(code, 'refused', true));
        const putThree = () => codesOf(times(3, (i) => client.put(`k${i}`, '')));
        const codes = [await putThree(), await putThree()];
        expect(streams).toEqual([1]);
        await cluster.advance('61s');
        codes.push(await putThree());
        expect([codes.flat(), streams]).toEqual([Array(9).fill('ok'), [1, 1]]);
      }),
  );

  test.each([
    [grpcCodes.unimplemented, 'ok'],
    [grpcCodes.unknown, 'unknown'],
  ])('end with status %i on a connection that used to serve batches: %s', (code, outcome) =>
    simulated(async ({ cluster, host }) => {
      let refusal: CallFailure | undefined;
      const { client, rpcs } = countingClient(cluster, host, () => refusal);
      await warmUp(client, rpcs);
      await cluster.advance('2s');
      refusal = new CallFailure(code, 'refused', true);
      const codes = await codesOf(times(3, (i) => client.put(`k${i}`, '')));
      expect(codes).toEqual(Array(3).fill(outcome));
      expect(rpcs.join('')).toBe(outcome === 'ok' ? '3111' : '3');
    }),
  );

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
  test('share a stream for a second, which then ends, and occasional ones open none', () =>
    simulated(async ({ cluster, host, timed }) => {
      const { client, streams } = countingClient(cluster, host);
      for (let i = 0; i < 12; i++) await Promise.all([client.put('a', ''), cluster.advance(600)]);
      expect(streams).toEqual([]);
      const pendingWhenIdle = host.pending;
      const { ms } = await timed(
        (async () => {
          for (let i = 0; i < 800; i++) await client.put('a', `${i}`);
        })(),
      );
      expect(streams.reduce((sum, count) => sum + count)).toBe(792);
      expect(streams.length).toBeGreaterThanOrEqual(Math.floor(ms / 1_100));
      expect(streams.length).toBeLessThanOrEqual(Math.ceil(ms / 1_000));
      await cluster.advance(1_050);
      expect(host.pending).toBe(pendingWhenIdle);
    }));

  test('do not get the late result of a call that was given up', async () => {
    const sinks: StreamSink[] = [];
    const stream = (_path, _metadata, sink: StreamSink) => {
      sinks.push(sink);
      return { write: () => true, end: () => {}, cancel: () => {} };
    };
    const clock = new FakeTime();
    const channel = new BatchingChannel({ stream } as Channel, clock);
    Features.of(channel, clock).record(calls.batch, true);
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
      await warmUp(client, rpcs);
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
