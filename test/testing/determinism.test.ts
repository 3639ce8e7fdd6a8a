/** Tests that runs are deterministic regardless of real time, and that a stopped cluster leaks nothing. */
import { expect, test } from 'vitest';
import { TestCluster } from '../../src/testing/test-cluster.ts';

async function runScenario(seed: number, pause: () => Promise<void>): Promise<string> {
  await using cluster = await TestCluster.start({ members: 3, seed });
  const processes = [cluster.process(), cluster.process({ drift: 0.002 })];
  await cluster.until(async () => {
    const leases = await Promise.all(processes.map((process) => process.client().lease({ ttl: '5s' })));
    for (const [i, lease] of leases.entries()) await lease.put(`k${i}`, 'v');
    await cluster.killLeader();
    processes[0]?.pause();
  });
  await pause();
  await cluster.advance('8s');
  processes[0]?.resume({ first: 'messages' });
  await pause();
  await cluster.advance('3s');
  const { count } = await cluster.until(cluster.client().list({ prefix: 'k' }));
  return `${count} ${cluster.fingerprint}`;
}

test('the history depends only on the seed', async () => {
  const first = await runScenario(7, () => Promise.resolve());
  expect(first).toMatch(/^1 [0-9a-f]{16}$/);
  const spinEventLoop = async (): Promise<void> => {
    for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
  };
  expect(await runScenario(7, spinEventLoop)).toBe(first);
  expect(await runScenario(8, () => Promise.resolve())).not.toBe(first);
});

test('a cluster that was stopped leaves nothing behind', async () => {
  const timers = (): number => process.getActiveResourcesInfo().filter((name) => /Time|Immediate/.test(name)).length;
  await new Promise((resolve) => setImmediate(resolve));
  const before = timers();
  const cluster = await TestCluster.start({ members: 3 });
  const client = cluster.process().client();
  const lease = await cluster.until(client.lease({ ttl: '1m' }));
  const pendingPut = expect(client.put('k', 'v', { timeout: '1h' })).rejects.toThrow();
  cluster.isolate(0);
  await cluster.stop();
  await pendingPut;
  expect(lease.held()).toBe(false);
  expect(cluster.status(0).up).toBe(false);
  await new Promise((resolve) => setImmediate(resolve));
  expect(timers()).toBeLessThanOrEqual(before);
  await cluster.stop();
});

test('warns if a call is pending and time is not advanced', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const warned = new Promise<Error>((resolve) => process.once('warning', resolve));
  const call = cluster.client().get('k');
  expect((await warned).message).toContain('virtual time is not advancing');
  expect(await cluster.until(call)).toBeUndefined();
});
