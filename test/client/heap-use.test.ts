/**
 * Bounds the client's memory for each idle partition and schedule, because one client may have thousands.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../cluster/launcher/poll.ts';
import { Client } from '../../src/client/client.ts';
import { collectGarbage } from '../support/collect-garbage.ts';
import { type ClientTarget, startTarget } from './target.ts';

/** Lower them when a change saves memory. A partition's includes the listener and the promise of its callback. */
const partitionBytesMax = 11_500;
const scheduleBytesMax = 14_000;
const count = 1_000;

let target: ClientTarget;
beforeAll(async () => {
  target = await startTarget();
});
afterAll(() => target.stop());

async function countWatchers(): Promise<number> {
  const metrics = await (await fetch(`http://${target.endpoints[0]}/metrics`)).text();
  return Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(metrics)?.[1]);
}

/** `start` adds `count` items. Its first call also compiles code and fills caches, so only the second is measured. */
async function measureBytes(watchersEach: number, start: (name: string) => Promise<unknown>): Promise<number> {
  await until(async () => (await countWatchers()) === 0);
  const usedBytes: number[] = [];
  for (const round of [1, 2]) {
    await start(`round${round}`);
    await until(async () => (await countWatchers()) >= round * count * watchersEach);
    // Buffers are freed only after the first collection.
    for (const _ of [1, 2]) collectGarbage();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    usedBytes.push(heapUsed + arrayBuffers);
  }
  return ((usedBytes[1] as number) - (usedBytes[0] as number)) / count;
}

test('an owned partition takes a bounded amount of memory', async () => {
  await using client = new Client({ endpoints: target.endpoints });
  const bytes = await measureBytes(1, (name) =>
    client.partitions(name, { count }, ({ signal }) => new Promise((end) => signal.addEventListener('abort', end))),
  );
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(partitionBytesMax);
});

test('an idle schedule takes a bounded amount of memory', async () => {
  await using client = new Client({ endpoints: target.endpoints, timeout: '60s' });
  // Half a year from now.
  const options = { cron: `0 0 1 ${((new Date().getMonth() + 6) % 12) + 1} *`, timeZone: 'Europe/Berlin' };
  const bytes = await measureBytes(0, (name) =>
    Promise.all(Array.from({ length: count }, (_, at) => client.schedule(`${name}-${at}`, options, () => {}))),
  );
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(scheduleBytesMax);
});

test("a client's schedules beyond the first 16 share one watch, which ends with the last of them", async () => {
  await until(async () => (await countWatchers()) === 0);
  await using client = new Client({ endpoints: target.endpoints });
  const open = (_, at) => client.schedule(`shared-${at}`, { cron: '@yearly' }, () => {});
  const schedules = await Promise.all(Array.from({ length: 100 }, open));
  await expect.poll(countWatchers).toBe(16 * 2 + 1);
  await Promise.all(schedules.map((each) => each.close()));
  await expect.poll(countWatchers).toBe(0);
});
