/** What a caller learns about a cluster that cannot be reached. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { simulated } from '../simulated.ts';

function record({ connection }) {
  const events = [];
  for (const type of ['connected', 'disconnected']) connection.addEventListener(type, (event) => events.push(event));
  return events;
}

test('on a wrong endpoint, locks fail and an event is dispatched, both with the cause', async () => {
  const endpoint = `127.0.0.1:${await freePorts(1)}`;
  await using client = new Client({ endpoints: [endpoint], timeout: '2s' });
  const events = record(client);
  const calls = [client.lock('a'), client.readLock('a'), client.semaphore('a', { limit: 2 })];
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow(`ECONNREFUSED ${endpoint}`)));
  expect(events.map(({ error }) => error.message)).toEqual([expect.stringContaining(`ECONNREFUSED ${endpoint}`)]);
});

test('a lock waits for a cluster if the caller asks for that, or the client has reached it before', () =>
  simulated(async ({ cluster, client, other }) => {
    await other.get('k');
    cluster.kill(0);
    const asked = [{ timeout: Number.POSITIVE_INFINITY }, { timeout: '1h' }, new AbortController()];
    const waits = [other.lock('a', () => 'ran'), ...asked.map((options) => client.lock('a', options, () => 'ran'))];
    await expect(client.lock('a')).rejects.toMatchObject({
      code: 'unavailable',
      retryable: true,
      mayHaveApplied: false,
    });
    await cluster.advance('1m');
    cluster.restart(0);
    expect(await Promise.all(waits)).toEqual(['ran', 'ran', 'ran', 'ran']);
  }));

test('a new client waits for a cluster that responds but has no leader', async () => {
  await using cluster = await TestCluster.start();
  for (const member of [0, 1]) cluster.kill(member);
  await cluster.advance('10s');
  const wait = cluster.client().lock('a', () => 'ran');
  await cluster.advance('30s');
  cluster.restart(0);
  expect(await cluster.until(wait)).toBe('ran');
});

test.each([
  ['a watch', (client) => client.watch('k').started()],
  ['a lease', (client) => client.lease({ ttl: '90s' })],
])('a client with only %s reports an outage once, and no failure of a follower', async (_, use) => {
  await using cluster = await TestCluster.start();
  const client = cluster.client({ discover: true });
  const events = record(client);
  expect(client.connection.state).toBe('connecting');
  await cluster.until(use(client));
  const followers = [0, 1, 2].filter((member) => member !== cluster.leader);
  for (const member of followers) {
    cluster.kill(member);
    await cluster.advance('40s');
    cluster.restart(member);
    await cluster.advance('5s');
  }
  expect(events.map(({ endpoint }) => cluster.endpoints.includes(endpoint))).toEqual([true]);
  for (const member of followers) cluster.kill(member);
  await cluster.advance('45s');
  expect(client.connection.state).toBe('disconnected');
  for (const member of followers) cluster.restart(member);
  await cluster.advance('15s');
  expect(events.map(({ type }) => type)).toEqual(['connected', 'disconnected', 'connected']);
});
