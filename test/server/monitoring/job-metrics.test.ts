/** The metric `leasehold_jobs`, on the state of a simulated member whose jobs real clients have run. */
import { expect, test, vi } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { JobMetrics, scanIntervalMsMin, workPerScrapeMax } from '../../../src/server/monitoring/job-metrics.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

const fail = () => Promise.reject(new Error('disk full'));

async function start() {
  let members = [];
  const cluster = await TestCluster.start({ members: 1, look: (all) => (members = all) });
  const time = { aheadMs: 0, monotonicMs: 0 };
  const { machine } = members[0].node;
  const metrics = new JobMetrics({
    machine: () => machine,
    clocksMs: () => [cluster.clock.wallMs() + time.aheadMs],
    monotonicMs: () => time.monotonicMs,
    scheduler: new Scheduler(),
  });
  const scrape = async (afterMs = scanIntervalMsMin) => {
    time.monotonicMs += afterMs;
    return Object.fromEntries((await metrics.get()).values.map(({ labels, value }) => [labels.status, value]));
  };
  return { cluster, machine, time, scrape, [Symbol.asyncDispose]: () => cluster.stop() };
}

test('counts the jobs of all namespaces by status, without any instance', async () => {
  await using setup = await start();
  const { cluster, time, scrape } = setup;
  const host = cluster.process();
  const [client, shop] = [host.client(), host.client({ namespace: 'shöp-' })];
  await cluster.until(async () => {
    await shop.schedule('a/failing', { cron: '10 0 0 1 * *', onError: () => {} }, fail);
    await shop.schedule('crashing', { cron: '10 0 0 1 * *' }, () => new Promise(() => {}));
    await client.schedule('new', { cron: '0 3 * * *' }, () => {});
    await client.once('named', { occurrence: 'x' }, fail).catch(() => {});
    for (const key of ['once:data:last', 'a/once:data%schedule']) await client.put(key, '{}');
  });
  await cluster.advance('15s');
  expect(await scrape()).toEqual({ ok: 2, failed: 2, overdue: 0, missed: 0, paused: 0 });
  host.kill();
  await cluster.advance('20s');
  expect(await scrape()).toEqual({ ok: 1, failed: 3, overdue: 0, missed: 0, paused: 0 });
  // The failure of the job without a schedule has expired.
  time.aheadMs = 25 * 3_600_000;
  expect(await scrape()).toEqual({ ok: 1, failed: 2, overdue: 1, missed: 0, paused: 0 });
  await cluster.until(cluster.client().job('new').pause());
  expect(await scrape()).toEqual({ ok: 1, failed: 2, overdue: 0, missed: 0, paused: 1 });
  await cluster.until(cluster.client().job('new').unschedule());
  expect(await scrape()).toEqual({ ok: 1, failed: 2, overdue: 0, missed: 0, paused: 0 });
  // A job that was removed is no longer counted.
  time.aheadMs = 0;
  await cluster.until(cluster.client({ namespace: 'shöp-' }).job('a/failing').unschedule());
  expect(await scrape()).toMatchObject({ ok: 0, failed: 2 });
});

test('a job that has failed counts as failed during its next run, so that its alert can fire', async () => {
  await using setup = await start();
  const { cluster, scrape } = setup;
  const client = cluster.client();
  await cluster.until(client.once('a', { occurrence: 'x' }, fail).catch(() => {}));
  const run = Promise.withResolvers();
  const call = client.once('a', { occurrence: 'y' }, () => run.promise);
  await cluster.advance('1s');
  expect(await scrape()).toMatchObject({ ok: 0, failed: 1 });
  run.resolve();
  await cluster.until(call);
  expect(await scrape()).toMatchObject({ ok: 1, failed: 0 });
});

test('a scrape does bounded work, a pass spans several, and frequent scrapes do none', async () => {
  await using setup = await start();
  const { cluster, machine, scrape } = setup;
  const client = cluster.client();
  await cluster.until(client.once('a', { occurrence: 'x' }, () => {}));
  // Each counts as 21 keys, so they are the work of one and a half scrapes.
  const value = (await cluster.until(client.get('once:a:last'))).text;
  const count = Math.ceil((1.5 * workPerScrapeMax) / 2_100) * 100;
  for (let first = 0; first < count; first += 100) {
    const puts = (t) => Array.from({ length: 100 }, (_, i) => t.put(`ns${first + i}/once:a:last`, value));
    await cluster.until(client.txn().then(puts).commit());
  }
  expect(await scrape()).toEqual({});
  const range = vi.spyOn(machine, 'range');
  expect([await scrape(1_000), range.mock.calls.length]).toEqual([{}, 0]);
  range.mockRestore();
  expect(await scrape()).toMatchObject({ ok: count + 1 });
  expect(await scrape()).toMatchObject({ ok: count + 1 });
});
