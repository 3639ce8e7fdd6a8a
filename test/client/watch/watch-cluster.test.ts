/**
 * Tests that watches and views have no gaps or duplicates when members die, and resync after a compaction.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, type WatchEvent } from '../../../src/client/client.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import type { Channel } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { until } from '../../server/api/wire-client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let writer: Client;

beforeAll(async () => {
  target = await startTarget({ members: 3 });
  writer = new Client({ endpoints: target.endpoints, namespace: '/n/', timeout: '20s' });
});
afterAll(async () => {
  await writer.close();
  await target.stop();
});

/** Creates a client that records which member its latest watch stream uses. */
function createTrackedClient(): { readonly client: Client; member(): number } {
  let endpoint = '';
  const connect = (to: string): Channel => {
    const channel = grpcConnect({ pingMs: 5_000 })(to);
    const stream: Channel['stream'] = (path, metadata, sink) => {
      if (path === calls.watchCauses) endpoint = to;
      return channel.stream(path, metadata, sink);
    };
    return {
      endpoint: to,
      stream,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      unary: (path, request, options) => channel.unary(path, request, options),
      close: () => channel.close(),
    };
  };
  const client = new Client({ endpoints: target.endpoints, namespace: '/n/', connect });
  return { client, member: () => target.endpoints.indexOf(endpoint) };
}

/** Tolerates an unknown outcome. The watch shows whether the write was applied. */
async function write(key: string, value: string): Promise<void> {
  try {
    await writer.put(key, value);
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.mayHaveApplied) throw error;
  }
}

/** Retries a write that is safe to apply twice. */
async function retry<T>(call: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof LeaseError) || !error.retryable || tries === 10) throw error;
    }
  }
}

test('delivers 2,000 revisions while members are killed in turn', async () => {
  const { client, member } = createTrackedClient();
  const watch = client.watch({ prefix: 'k' }, { prevKv: true });
  await watch.started();
  const view = await client.view({ prefix: 'k' });
  const revisions: bigint[] = [];
  const versions = new Map<string, bigint[]>();
  const reading = (async () => {
    for await (const { revision, keyText, kv } of watch) {
      revisions.push(revision);
      versions.set(keyText, [...(versions.get(keyText) ?? []), BigInt(kv.version)]);
    }
  })();
  let dead: number | undefined;
  for (let i = 0; i < 2_000; i += 10) {
    if (i % 500 === 250) {
      if (dead !== undefined) await target.restart(dead);
      dead = member();
      await target.kill(dead);
    }
    await Promise.all(Array.from({ length: 10 }, (_, j) => write(`k${(i + j) % 50}`, String(i + j))));
  }
  const { revision, items } = await writer.list({ prefix: 'k' });
  await until(
    () => (revisions.at(-1) ?? 0n) >= revision && view.revision >= revision,
    'all events are delivered',
    20_000,
  );
  // A new leader skips revisions, but no version of a key.
  expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => Number(a - b)));
  for (const { keyText, version } of items) {
    expect(versions.get(keyText)).toEqual(Array.from({ length: Number(version) }, (_, i) => BigInt(i + 1)));
  }
  expect(revisions.length).toBeGreaterThanOrEqual(1_900);
  expect(view.entries().map(({ keyText, text }) => [keyText, text])).toEqual(
    items.map(({ keyText, text }) => [keyText, text]),
  );
  if (dead !== undefined) await target.restart(dead);
  await client.close();
  await expect(reading).rejects.toMatchObject({ code: 'closed' });
}, 180_000);

test('after a compaction during an outage, a watch resyncs and a view yields the diff', async () => {
  await retry(() => writer.put('c/gone', 'before'));
  await retry(() => writer.put('c/same', 'before'));
  const client = new Client({ endpoints: target.endpoints.slice(0, 1), namespace: '/n/' });
  const events = client.watch({ prefix: 'c/' })[Symbol.asyncIterator]();
  /** Returns the next matching event. Retried writes may produce extra events. */
  const nextEvent = async (matches: (event: WatchEvent) => boolean): Promise<WatchEvent> => {
    for (;;) {
      const { value, done } = await events.next();
      if (done === true) throw new Error('the watch ended without an error');
      if (matches(value)) return value;
    }
  };
  const view = await client.view({ prefix: 'c/' });
  const { revision: seen } = await retry(() => writer.put('c/same', 'now'));
  await nextEvent((event) => event.revision === seen);
  await until(() => view.revision >= seen, 'the view has caught up');
  const changes = view.changes();
  const change = changes.next();
  await target.kill(0);
  const others = new Client({ endpoints: target.endpoints.slice(1), namespace: '/n/', timeout: '20s' });
  await retry(() => others.put('c/new', 'meanwhile'));
  const { revision } = await retry(() => others.delete('c/gone'));
  await others.compact(revision);
  await target.restart(0);
  const resync = await nextEvent(({ type }) => type !== 'put');
  expect(resync).toMatchObject({ type: 'resync', items: [{ keyText: 'c/new' }, { keyText: 'c/same' }] });
  expect(resync.revision).toBeGreaterThanOrEqual(revision);
  expect([(await change).value, (await changes.next()).value]).toMatchObject([
    { type: 'put', keyText: 'c/new', prev: undefined },
    { type: 'delete', keyText: 'c/gone', prev: { text: 'before' } },
  ]);
  const after = await retry(() => others.put('c/after', '1'));
  await nextEvent((event) => event.type === 'put' && event.keyText === 'c/after' && event.revision === after.revision);
  await others.close();
  await client.close();
}, 120_000);
