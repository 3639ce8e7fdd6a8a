/** The metric of the oldest contended lock, on a simulated member whose locks real clients hold. */
import { expect, test, vi } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { workPerScrapeMax } from '../../../src/server/monitoring/job-metrics.ts';
import { LockMetrics } from '../../../src/server/monitoring/lock-metrics.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

async function start() {
  let members = [];
  const cluster = await TestCluster.start({ members: 1, look: (all) => (members = all) });
  const { clock, holdTimer, state } = members[0].local;
  clock.every(1_000, () => void holdTimer.sample());
  const metrics = new LockMetrics({ clock, holdTimer, state, scheduler: new Scheduler() });
  const scrapeAfter = async (duration) => {
    await cluster.advance(duration);
    return Object.fromEntries((await metrics.get()).values.map(({ labels, value }) => [labels.kind, value]));
  };
  return { cluster, state, client: cluster.client(), scrapeAfter, [Symbol.asyncDispose]: () => cluster.stop() };
}

const upTo = (seconds) => expect.toSatisfy((value) => value > seconds - 3 && value < seconds + 0.5);
const ignore = () => {};

test('counts from the grant, only for locks with waiters, by kind, and also after a compaction', async () => {
  await using setup = await start();
  const { cluster, client, state, scrapeAfter } = setup;
  await cluster.until(client.lock('alone'));
  const first = await cluster.until(client.lock('a'));
  await cluster.until(client.election('e').campaign('x').next());
  expect(await scrapeAfter('10s')).toEqual({ lock: 0, 'read lock': 0, semaphore: 0, election: 0 });
  const second = client.lock('a');
  client.election('e').campaign('y').next().catch(ignore);
  await cluster.advance(10);
  client.lock('a').catch(ignore);
  expect(await scrapeAfter('20s')).toEqual({ lock: upTo(30), 'read lock': 0, semaphore: 0, election: upTo(30) });
  await cluster.until(first.release());
  expect(await scrapeAfter(100)).toMatchObject({ lock: 0 });
  expect(await scrapeAfter('15s')).toMatchObject({ lock: upTo(15), election: upTo(45) });
  await cluster.until(client.put('k', 'v').then(() => client.compact(BigInt(state.revision))));
  expect(await scrapeAfter('15s')).toMatchObject({ lock: upTo(30), election: upTo(60) });
  await cluster.until(second.then((held) => held.release()));
  expect(await scrapeAfter('15s')).toMatchObject({ lock: 0 });
});

test('a scrape does bounded work, and a pass spans several', async () => {
  await using setup = await start();
  const { state, scrapeAfter } = setup;
  const kv = { key: Buffer.from('data'), lease: 0n, createRevision: 2, modRevision: 2 };
  // The store appears to have the work of one and a half scrapes.
  let keysLeft = 1.5 * workPerScrapeMax;
  const range = vi.spyOn(state, 'range').mockImplementation(({ limit }) => {
    keysLeft -= limit;
    return { kvs: Array(keysLeft > 0 ? limit : 0).fill(kv) };
  });
  expect(await scrapeAfter('5s')).toEqual({});
  range.mockClear();
  expect(await scrapeAfter('1s')).toEqual({});
  expect(range).not.toHaveBeenCalled();
  expect(await scrapeAfter('5s')).toMatchObject({ lock: 0 });
});
