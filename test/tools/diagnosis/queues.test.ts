/** Tests what `leasectl why` shows about the holders and waiters of locks, and about jobs, in a test cluster. */
import { expect, test } from 'vitest';
import type { Client, LockInfo } from '../../../src/client/client.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { why } from './support/endings.ts';

async function show(cluster: TestCluster, name: string, namespace?: string): Promise<string> {
  return (await why(cluster, name, namespace)).map(([label, text]) => `${label.trim()}: ${text}`).join('\n');
}

/** Queues a holder and two waiters for `invoice/42`, and lets 20 s pass. */
async function contend(cluster: TestCluster, client: Client): Promise<LockInfo> {
  for (const label of ['first', 'second', 'third']) {
    client.lock('invoice/42', { label }).catch(() => {});
    await cluster.advance(100);
  }
  await cluster.advance('20s');
  return (await cluster.until(Array.fromAsync(client.scanLocks())))[0] as LockInfo;
}

test('shows how long a lock has been held, who waits, and what a waiter is doing', async () => {
  await using cluster = await TestCluster.start();
  const { waiters } = await contend(cluster, cluster.client({ namespace: 'shop/' }));
  const text = await show(cluster, 'invoice/42', 'shop/');
  expect(text).toMatch(/^held for: (>=)?(1?\d|20)s$/m);
  expect(text).toMatch(/^waiting: 2, next invoice\S+ \S+ pid \d+ \(second\)\nthen: invoice\S+ \S+ pid \d+ \(third\)$/m);
  expect(text).toContain('leasectl unlock');
  expect(text).not.toMatch(/shop|local copy/);
  const key = `shop/${Buffer.from(waiters[1]?.key ?? '')}`;
  const [first, ...rest] = (await show(cluster, key)).split('\n');
  expect(first).toBe(`${key}: waits for the lock shop/invoice/42, at position 2 of 2`);
  expect(rest.filter((line) => line.startsWith(key))).toEqual([]);
});

test('waiters that ended together with the holder are not listed as holders', async () => {
  await using cluster = await TestCluster.start();
  const { holders, waiters } = await contend(cluster, cluster.client());
  const keys = [...holders, ...waiters].map(({ key }) => Buffer.from(key).toString());
  await cluster.until(
    cluster
      .process()
      .client()
      .revoke(holders[0]?.lease ?? 0n),
  );
  const text = await show(cluster, 'invoice/42');
  expect(keys.map((key) => text.includes(`${key}: `))).toEqual([true, false, false]);
  expect(await show(cluster, keys[1] as string)).toContain('left without holding it');
});

test('a candidate whose turn came while it was dead is not said to have led', async () => {
  await using cluster = await TestCluster.start();
  const held = await cluster.until(cluster.client().election('lead').campaign('first').next());
  const candidate = cluster.process();
  void candidate.client().election('lead').campaign('second').next();
  await cluster.advance(500);
  candidate.kill();
  await cluster.until(held.value.resign());
  await cluster.advance('20s');
  const text = await show(cluster, 'lead');
  expect(text.match(/: held it from/g)).toHaveLength(1);
  expect(text).toMatch(/was next in line, and could hold it .* when its lease expired/);
});

test('without a quorum, shows the local copy and says so', async () => {
  await using cluster = await TestCluster.start();
  await contend(cluster, cluster.client());
  cluster.kill(0);
  cluster.kill(1);
  await cluster.advance('3s');
  const text = await show(cluster, 'invoice/42');
  expect(text).toMatch(/^local copy: .*may be out of date\n\S+ holds it\nheld for: /);
  expect(text).toMatch(/\(first\)\nwaiting: 2/);
});

test.each([
  ['daily/report', 'shop/'],
  ['shop/daily/report', ''],
  ['shop/once:daily%2Freport', ''],
])('the name %s in the namespace "%s" shows the runs of its job', async (name, namespace) => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client({ namespace: 'shop/' });
  const fail = (): never => {
    throw new Error('no database');
  };
  await cluster.until(client.once('daily/report', { occurrence: 'monday' }, fail).catch(() => {}));
  void client.once('daily/report', { occurrence: 'tuesday' }, () => new Promise(() => {})).catch(() => {});
  await cluster.advance('1s');
  expect(await show(cluster, name, namespace)).toMatch(
    /^job daily\/report: .*\nrun: tuesday, .*; running\nrun: monday, .*; failed: no database\n/,
  );
});

test('an outage is not blamed for a lock that was released before it', async () => {
  await using cluster = await TestCluster.start();
  const client = cluster.client();
  const session = await cluster.until(client.session());
  await cluster.until(client.lock('a', { session }, () => {}));
  for (const index of [0, 1]) cluster.pause(index);
  await cluster.advance('30s');
  for (const index of [0, 1]) cluster.resume(index);
  await cluster.advance('30s');
  expect(await show(cluster, session.id.toString(16))).toMatch(/last attempt: .*cause: no leader was available/s);
  expect(await show(cluster, 'a')).not.toContain('cause');
});

test('an outage is not blamed for a lease that was granted at its end', async () => {
  await using cluster = await TestCluster.start();
  const client = cluster.client({ timeout: '60s' });
  for (const index of [0, 1]) cluster.pause(index);
  await cluster.advance('20s');
  for (const index of [0, 1]) cluster.resume(index);
  await cluster.untilLeader();
  const lease = await cluster.until(client.grant('5s'));
  await cluster.until(client.revoke(lease.id));
  expect(await show(cluster, lease.id.toString(16))).toMatch(/cause: .* revoked it$/);
  expect(await show(cluster, lease.id.toString(16))).not.toContain('no leader was available');
});

test("shows a holder's slot", async () => {
  await using cluster = await TestCluster.start();
  const { slot } = await cluster.until(cluster.client().semaphore('ids', { limit: 4, slot: true }));
  expect(await show(cluster, 'ids')).toMatch(new RegExp(`^holder: .*, slot ${slot}$`, 'm'));
});
