/**
 * Tests that closed watches leak no server-side watchers, abort listeners or memory.
 * @module-tag slow
 */
import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { until } from '../../server/api/wire-client.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import { FakeClock, FakeMembers, flush } from '../fake-members.ts';
import { startTarget } from '../target.ts';

test('1,000 watches closed at various stages leave no watcher on the member', async () => {
  const target = await startTarget();
  const client = new Client({ endpoints: target.endpoints });
  const stop = new AbortController();
  const { signal } = stop;
  const watchers = async (): Promise<number> => {
    const text = await (await fetch(`http://${target.endpoints[0]}/metrics`)).text();
    return Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(text)?.[1]);
  };
  const kept = client.watch('kept');
  await kept.started();
  const openAndClose = async (i: number): Promise<void> => {
    const watch = client.watch(`k${i}`, { signal });
    if (i % 4 === 0) return watch.close();
    await watch.started();
    if (i % 4 === 1) return watch.close();
    await client.put(`k${i}`, 'v');
    for await (const _ of watch) break;
  };
  for (let i = 0; i < 1_000; i += 50) await Promise.all(Array.from({ length: 50 }, (_, j) => openAndClose(i + j)));
  expect(getEventListeners(signal, 'abort')).toEqual([]);
  let watcherCount = Number.NaN;
  for (let tries = 0; tries < 100 && watcherCount !== 1; tries++) watcherCount = await watchers();
  expect(watcherCount).toBe(1);
  let ended = false;
  const reading = (async () => {
    for await (const _ of client.watch('last', { signal })) expect.unreachable();
    ended = true;
  })();
  stop.abort();
  await until(() => ended, 'the signal has ended it');
  await reading;
  await client.close();
  await target.stop();
});

test('10,000 watches, views and clients leak no memory', async () => {
  const clock = new FakeClock();
  const members = new FakeMembers();
  const { signal } = new AbortController();
  const client = new Client({ endpoints: ['a:1'], clock, connect: members.connect });
  const cycle = async (i: number): Promise<void> => {
    const own = i % 10 === 0 ? new Client({ endpoints: ['a:1'], clock, connect: members.connect }) : client;
    const watch = own.watch(`k${i}`, { signal });
    const reading = watch[Symbol.asyncIterator]()
      .next()
      .catch(() => undefined);
    if (i % 10 === 5) (await own.view('v')).close();
    if (own !== client) await own.close();
    else watch.close();
    await reading;
    members.streams.length = 0;
    members.unaryCalls.length = 0;
    members.ranges.length = 0;
  };
  const measureHeapAfter = async (cycles: number): Promise<number> => {
    for (let i = 0; i < cycles; i++) await cycle(i);
    await flush();
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const before = await measureHeapAfter(2_000);
  const after = await measureHeapAfter(10_000);
  expect(after - before).toBeLessThan(2 * 1024 * 1024);
  expect(clock.timers).toBe(0);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
  await client.close();
});
