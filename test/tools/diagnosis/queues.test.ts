/** Tests what `leasectl why` shows about the holders and waiters of locks, and about jobs, in a test cluster. */
import { expect, test } from 'vitest';
import type { Client, LockInfo } from '../../../src/client/client.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { startCluster, why } from './support/endings.ts';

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
  expect(text).toMatch(
    /^waiting: 2, next invoice\S+ \S+ pid \d+ \(second\), since .*\nthen: invoice.*\(third\), since /m,
  );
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
  expect(text).toMatch(/held it, unless it had died while waiting, from .* when its lease expired/);
});

test.each([
  ['lock', (client: Client) => client.lock('a', { ttl: '30s' })],
  ['election', (client: Client) => client.election('a', { ttl: '30s' }).campaign('me').next()],
])(
  'the holder of the %s has missed its renewals once it is dead, and its lease expires as announced',
  async (_, hold) => {
    await using cluster = await startCluster(1);
    const holder = cluster.process();
    await cluster.until(hold(holder.client()));
    for (let second = 0; second < 25; second++) {
      expect(await show(cluster, 'a')).not.toContain('warning');
      await cluster.advance('1s');
    }
    holder.kill();
    await cluster.advance(20_100);
    const [, time] =
      /^warning: it has missed its renewals.* expires at (\S+) unless/m.exec(await show(cluster, 'a')) ?? [];
    expect(time).toBeDefined();
    await cluster.advance('10s');
    const [, expired] = /expired at (\S+),/.exec(await show(cluster, 'a')) ?? [];
    const [announcedMs, expiredMs] = [time, expired].map((each) => Date.parse(`2000-01-01T${each}Z`));
    expect(Math.abs(announcedMs - expiredMs)).toBeLessThanOrEqual(1_000);
  },
);

test('a holder whose renewal is late, or whose client renews at its own pace, gets no warning', async () => {
  await using cluster = await startCluster(1);
  const [late, other] = [cluster.process(), cluster.client()];
  const { id } = await cluster.until(other.grant('20s'));
  await cluster.until(other.put(`rare/${id.toString(16)}`, '', { lease: id }));
  await cluster.until(late.client().lock('late', { ttl: '30s' }));
  late.pause();
  await cluster.advance('19s');
  for (const name of ['late', 'rare']) {
    const text = await show(cluster, name);
    expect(text).toContain('active: ');
    expect(text).not.toContain('warning');
  }
});

test('without a quorum, shows the local copy and says so', async () => {
  await using cluster = await TestCluster.start();
  await contend(cluster, cluster.client());
  cluster.kill(0);
  cluster.kill(1);
  await cluster.advance('3s');
  const text = await show(cluster, 'invoice/42');
  expect(text).toMatch(/^local copy: .*may be out of date\n\S+ holds it\nheld for: /);
  expect(text).toMatch(/\(first\)\nif stuck: .*\nwaiting: 2/);
});

test.each([
  ['daily/report', 'shop/'],
  ['shop/daily/report', ''],
  ['shop/once:daily%2Freport', ''],
])('the name %s in the namespace "%s" shows the runs of its job', async (name, namespace) => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client({ namespace: 'shop/' });
  const fail = (): never => {
    throw new Error('no\n  database');
  };
  await cluster.until(client.once('daily/report', { occurrence: 'monday' }, fail).catch(() => {}));
  void client.once('daily/report', { occurrence: 'tuesday' }, () => new Promise(() => {})).catch(() => {});
  await cluster.advance('1s');
  expect(await show(cluster, name, namespace)).toMatch(
    /^job daily\/report: .*\nstatus: failed for monday; .*\nrun: tuesday, .*; running\nrun: monday, .*; failed: no database\n/,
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

/** The time of day of a `Date`, give or take two seconds, as a pattern. */
function around(atMs: number): string {
  const times = [-2, -1, 0, 1, 2].map((seconds) => new Date(atMs + seconds * 1_000).toTimeString().slice(0, 8));
  return `(${times.join('|')})`;
}

test('lists the holder first and then the former ones, latest first, with their times', async () => {
  await using cluster = await startCluster(1);
  const client = cluster.client();
  const timesMs: number[] = [];
  for (const label of ['first', 'second', 'third']) {
    await cluster.advance('10s');
    const held = await cluster.until(client.lock('a', { label }));
    timesMs.push(client.clientContext.clock.wallMs());
    await cluster.advance('10s');
    if (label !== 'third') await cluster.until(held.release());
  }
  const text = await show(cluster, 'a');
  expect(text.match(/first|second|third/g)).toEqual(['third', 'second', 'first']);
  const [first = 0, , third = 0] = timesMs;
  expect(text).toMatch(new RegExp(`holds it since ${around(third)}$`, 'm'));
  expect(text).toMatch(new RegExp(`held it from ${around(first)} to ${around(first + 10_000)}, `));
});

test('lists a hundred waiters, and says where the others are', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client();
  for (let count = 0; count < 103; count++) client.lock('a').catch(() => {});
  await cluster.advance('1s');
  const text = await show(cluster, 'a');
  expect(text.match(/^(waiting|then): .*a\/\w+/gm)).toHaveLength(100);
  expect(text).toContain('then: 2 more; "leasectl why -w json a" lists all');
});

test('a waiter that took over and worked before it was killed has held the lock', async () => {
  await using cluster = await startCluster(1);
  const first = await cluster.until(cluster.client().lock('a'));
  const successor = cluster.process();
  void successor.client().lock('a');
  await cluster.advance('1s');
  await cluster.until(first.release());
  await cluster.advance('1m');
  successor.kill();
  await cluster.advance('30s');
  expect(await show(cluster, 'a')).toMatch(/^\S+ held it from .* when its lease expired$/m);
});

test('the death of a process long after it was unlocked is not given as the cause', async () => {
  await using cluster = await startCluster(1);
  const leader = cluster.process();
  const session = await cluster.until(leader.client().session());
  await cluster.until(leader.client().put('other', '', { lease: session.id }));
  await cluster.until(leader.client().put(`lead/${session.id.toString(16)}`, 'me', { lease: session.id }));
  await cluster.advance('5s');
  expect(await cluster.until(cluster.client().unlock('lead'))).toHaveLength(1);
  await cluster.advance('1m');
  leader.kill();
  await cluster.advance('30s');
  const text = await show(cluster, 'lead');
  expect(text).toContain('when a client deleted its key');
  expect(text).not.toMatch(/expired|cause/);
});

test('a job that has not run shows its expression and next time, and later that it is overdue', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const instance = cluster.process();
  await cluster.until(instance.client().schedule('sync/new', { cron: '*/5 * * * *' }, () => {}));
  instance.kill();
  expect(await show(cluster, 'sync/new')).toMatch(
    /^job sync\/new: .* has not run yet\nstatus: ok\nexpression: \*\/5 \* \* \* \* in UTC\nnext: at \S+ \(in .*\)$/,
  );
  await cluster.advance('7m');
  expect(await show(cluster, 'sync/new')).toMatch(
    /overdue: no instance .*"leasectl unschedule sync\/new".*\ndue: at /s,
  );
});

test('a job whose only instance still hangs after an unlock names that instance', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const options = { cron: '* * * * *', onError() {} };
  await cluster.until(
    cluster
      .process()
      .client()
      .schedule('hung', options, () => new Promise(() => {})),
  );
  await cluster.advance('3m');
  expect(await show(cluster, 'hung')).toContain('overdue: its latest run has not ended');
  await cluster.until(cluster.client().unlock('once:hung'));
  await cluster.advance('3m');
  expect(await show(cluster, 'hung')).toMatch(/overdue: .* restart \S+ pid \d+ if its lost run still hangs/);
});

test('a single former holder that is not shown is counted in the singular', async () => {
  await using cluster = await TestCluster.start();
  const client = cluster.client();
  for (let count = 0; count < 4; count++) await cluster.until(async () => (await client.lock('invoice')).release());
  expect(await show(cluster, 'invoice')).toContain('1 earlier holder is not shown');
});

test('a waiter that took over and then revoked its own lease has held the lock', async () => {
  await using cluster = await startCluster(1);
  const first = await cluster.until(cluster.client().lock('a'));
  const successor = cluster.process().client();
  const session = await cluster.until(successor.session({ ttl: '60s' }));
  const acquired = successor.lock('a', { session });
  await cluster.advance('3s');
  await cluster.until(first.release());
  await cluster.until(acquired);
  await cluster.until(successor.revoke(session.id));
  expect(await show(cluster, 'a')).toMatch(/^\S+ held it from .* when its own client revoked its lease$/m);
});

test('the name of a service or of a group of partitions gets advice that fits it', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  await cluster.until(cluster.client().registry().register('users', { addr: 'a:1' }));
  expect(await show(cluster, 'users')).toMatch(/^users\/: .*a service's instances.*: users\/a:1$/m);
  expect(await show(cluster, 'tenants')).toContain('"leasectl partitions tenants"');
});
