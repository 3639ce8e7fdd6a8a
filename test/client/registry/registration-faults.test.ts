/** Tests registrations in virtual time, under process pauses, outages and interference by other clients. */
import { expect, test } from 'vitest';
import type { Registration, RegistrationLostReason } from '../../../src/client/client.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

function recordEvents(registration: Registration<string | Uint8Array>): string[] {
  const events: string[] = [];
  registration.addEventListener('lost', ({ reason }) => events.push(reason satisfies RegistrationLostReason));
  registration.addEventListener('registered', () => events.push('registered'));
  return events;
}

test('detects the loss after a long pause, and registers again under a new lease', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const other = cluster.client();
  await cluster.until(async () => {
    const process = cluster.process();
    const registration = await process.client().register('a', 'x', { ttl: '5s' });
    const events = recordEvents(registration);
    const first = registration.lease;
    process.pause();
    await cluster.advance('8s');
    expect(await other.get('a')).toBeUndefined();
    process.resume();
    expect(registration.registered).toBe(false);
    expect(registration.lease).toBeUndefined();
    await cluster.advance('2s');
    expect(registration.registered).toBe(true);
    const kv = await other.get('a');
    expect(kv?.lease).toBe(registration.lease);
    expect(kv?.lease).not.toBe(first);
    expect(events.at(-1)).toBe('registered');
    await registration.close();
    expect(await other.get('a')).toBeUndefined();
    expect(await other.leases()).toEqual([]);
  });
});

test('in a partition, reports the loss before the key expires and registers again afterwards', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const other = cluster.client();
  await cluster.until(async () => {
    const process = cluster.process();
    const registration = await process.client().register('a', 'x', { ttl: '5s' });
    const events = recordEvents(registration);
    process.isolate();
    process.disconnect();
    for (let waitedMs = 0; registration.registered; waitedMs += 50) {
      expect(waitedMs).toBeLessThan(5_000);
      await cluster.advance(50);
    }
    expect(await other.get('a')).toBeDefined();
    await cluster.advance('1m');
    expect(events).toEqual(['unreachable']);
    expect(registration.failure?.retryable).toBe(true);
    expect(await other.get('a')).toBeUndefined();
    process.heal();
    await cluster.advance('10s');
    expect(events).toEqual(['unreachable', 'registered']);
    expect(registration.failure).toBeUndefined();
    expect((await other.get('a'))?.lease).toBe(registration.lease);
  });
});

test('registers again after an outage of several minutes', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  await cluster.until(async () => {
    const registration = await cluster.client().register('a', 'x', { ttl: '5s' });
    const events = recordEvents(registration);
    for (const index of [0, 1, 2]) cluster.kill(index);
    await cluster.advance('3m');
    expect(registration.registered).toBe(false);
    for (const index of [0, 1, 2]) cluster.restart(index);
    await cluster.advance('20s');
    expect(events).toEqual(['unreachable', 'registered']);
    expect((await cluster.client().get('a'))?.lease).toBe(registration.lease);
  });
});

test('two registrations of one key do not keep overwriting each other', { tags: ['slow'] }, async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const observer = cluster.client();
  await cluster.until(
    async () => {
      const processes = [cluster.process(), cluster.process()];
      const names = ['old', 'new'];
      const registrations: Registration<string | Uint8Array>[] = [];
      for (const [i, process] of processes.entries()) {
        registrations.push(await process.client().register('a', names[i] as string, { ttl: '5s' }));
      }
      await cluster.advance('10s');
      const before = cluster.status(0).revision;
      await cluster.advance('10m');
      expect(cluster.status(0).revision).toBe(before);
      expect((await observer.get('a'))?.text).toBe('new');
      for (const process of processes) process.pause();
      await cluster.advance('20s');
      for (const process of processes) process.resume();
      await cluster.advance('1m');
      expect(registrations.filter(({ registered }) => registered)).toHaveLength(1);
      const settled = cluster.status(0).revision;
      await cluster.advance('10m');
      expect(cluster.status(0).revision).toBe(settled);
      await registrations.find(({ registered }) => registered)?.close();
      await cluster.advance('20s');
      expect(registrations.filter(({ registered }) => registered)).toHaveLength(1);
    },
    { within: '1h' },
  );
});

test('backs off when its key is deleted repeatedly', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const other = cluster.client();
  await cluster.until(async () => {
    const registration = await cluster.process().client().register('a', 'x', { ttl: '5s' });
    const events = recordEvents(registration);
    for (let passedMs = 0; passedMs < 120_000; passedMs += 100) {
      await other.delete('a');
      await cluster.advance(100);
    }
    const puts = events.filter((event) => event === 'registered').length;
    expect(puts).toBeGreaterThan(15);
    expect(puts).toBeLessThan(60);
    await cluster.advance('10s');
    expect(registration.registered).toBe(true);
    expect((await other.get('a'))?.version).toBe(1n);
  });
});

test('closing during a partition deletes the key later and keeps the session', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const observer = cluster.client();
  await cluster.until(async () => {
    const process = cluster.process();
    const client = process.client({ timeout: '2s' });
    const session = await client.session({ ttl: '5m' });
    const registration = await client.register('a', 'x', { session });
    process.isolate();
    process.disconnect();
    await registration.close();
    expect(await observer.get('a')).toBeDefined();
    await cluster.advance('30s');
    process.heal();
    await cluster.advance('20s');
    expect(await observer.get('a')).toBeUndefined();
    expect(session.held()).toBe(true);
  });
});
