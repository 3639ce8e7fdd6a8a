/** `client.listPartitions` and the metric `leasehold_partition_problems`, in simulated time. */
import { expect, test } from 'vitest';
import { parsePartitionKey } from '../../../src/client/listing/partition-keys.ts';
import { formatPartitions } from '../../../src/client/listing/partitions.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { JobMetrics } from '../../../src/server/monitoring/job-metrics.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { simulated } from '../simulated.ts';
import { aborted, Owners } from './owners.ts';

test('lists who owns what in numeric order, while an instance leaves and a delay keeps its share unowned', () =>
  simulated(async ({ cluster, client, other }) => {
    const [owners, options] = [new Owners(), { count: 24, rebalanceDelay: '20s' }];
    await owners.join(client, 'a', { ...options, label: 'a' });
    const b = await owners.join(other, 'b', { ...options, label: 'b' }, ({ partition }) =>
      partition === 12 ? new Promise((resolve) => cluster.clock.after(5_000, resolve)) : undefined,
    );
    await cluster.client({ namespace: 'shop/' }).partitions('mail', { count: 1 }, ({ signal }) => aborted(signal));
    await cluster.advance('1s');
    expect(await client.listPartitions()).toMatchObject([{ instances: [{ status: 'new' }, { partitions: [] }] }]);
    await cluster.advance('20s');
    void b.close();
    await cluster.advance('1s');
    const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index);
    expect(await client.listPartitions({ group: 'tenants' })).toMatchObject([
      {
        name: 'tenants',
        count: 24,
        instances: [
          { label: 'a', pid: process.pid, status: 'ok', partitions: range(0, 12) },
          { label: 'b', status: 'leaving', partitions: [12] },
        ],
        unowned: range(13, 24),
        failing: [],
      },
    ]);
    expect(await client.listPartitions({ group: 'ten' })).toEqual([]);
  }));

test('the metric counts the problems of each group, with the names that the scraper may read', async () => {
  let members = [];
  await using cluster = await TestCluster.start({ members: 1, look: (all) => (members = all) });
  const metrics = new JobMetrics({
    machine: () => members[0].node.machine,
    clocksMs: () => [],
    monotonicMs: () => cluster.clock.monotonicMs(),
    scheduler: new Scheduler(),
  });
  const scraper = { teamOf: () => 'shop', mayRead: (key) => Buffer.from(key).includes('mail') };
  const scrape = async () => {
    await metrics.get();
    const { values } = await metrics.related.find(({ name }) => name === 'leasehold_partition_problems').get(scraper);
    return values.map(({ labels, value }) => `${labels.team} ${labels.name} ${labels.status} ${value}`);
  };
  const client = cluster.client({ namespace: 'shöp/' });
  const failOdd = ({ partition, signal }) => (partition % 2 === 0 ? aborted(signal) : Promise.reject(new Error('no')));
  const mail = await cluster.until(client.partitions('mail', { count: 6, onError() {} }, failOdd));
  await cluster.until(new Owners().join(client, 'a', { count: 3 }));
  await cluster.until(
    client.put(
      'partitions:secret/5/instance:1',
      '{"client":"leasehold","host":"","pid":1,"avoided":true,"failures":{"9":3}}',
    ),
  );
  await cluster.advance('11s');
  expect(await scrape()).toEqual(['shop shöp/mail failing 3', 'shop  unowned 5', 'shop  avoided 1']);
  await cluster.until(mail.close());
  await cluster.advance('5s');
  expect(await scrape()).toEqual(['shop  unowned 5', 'shop  avoided 1']);
});

test('only the keys of instances and of partitions below the count are recognized', () => {
  expect(parsePartitionKey('a/b-partitions:x%2Fy/8/7/1f-2')).toMatchObject({
    namespace: 'a/b-',
    name: 'x/y',
    lease: 31n,
  });
  const others = ['x/8/8/1f', 'x/0/instance:1', 'x/16385/instance:1', 'x/8/7/notes', 'x/y/8/instance:1'];
  expect(others.map((key) => parsePartitionKey(`partitions:${key}`))).toEqual(others.map(() => undefined));
});

test('partitions are written as ranges, up to a limit', () => {
  expect([3, 2].map((limit) => formatPartitions([0, 1, 2, 9, 11, 12], limit))).toEqual(['0-2,9,11-12', '0-2,9,…']);
});
