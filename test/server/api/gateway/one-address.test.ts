/**
 * V13: behind one address, clients leave a member that cannot serve them. test/cluster/faults/one-address.test.ts
 * covers one that is cut off.
 */
import { Agent } from 'node:http';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { retry, until } from '../../../../cluster/launcher/poll.ts';
import { Client } from '../../../../src/client/client.ts';
import { plainClient, readAsJson, startBalancer } from '../../../cluster/support/one-address.ts';
import { Fixture } from '../wire-client.ts';

/** The first two connections reach `faulty`. Each member has a state of its own. */
async function start() {
  const [faulty, healthy] = await Promise.all([Fixture.start(), Fixture.start()]);
  onTestFinished(() => Promise.all([faulty.stop(), healthy.stop()]).then(() => {}));
  const balancer = await startBalancer([faulty, faulty, healthy].map(({ port }) => ({ clientPort: port })));
  return { ...balancer, faulty: faulty.member, healthy: healthy.member };
}

function connectLibrary(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint], timeout: '10s' });
  onTestFinished(() => client.close());
  return client;
}

describe.each([
  ['is a learner', (member) => (member.isLearner = true)],
  ['is corrupt', (member) => member.markCorrupt()],
  ['waits for a state', (member) => (member.suspendReason = 'noLeader')],
])('from a member that %s', (_, disable) => {
  test.each([
    ['a gRPC client', plainClient],
    ['the library', connectLibrary],
  ])('%s moves', async (_, connect) => {
    const { endpoint, faulty, healthy } = await start();
    const client = connect(endpoint);
    await client.put('a', 'b');
    disable(faulty);
    await retry(() => client.put('a', 'c'), 10_000);
    expect(healthy.state.revision).toBe(2);
  });

  test('a JSON client moves', async () => {
    const { endpoint, connections, faulty } = await start();
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    onTestFinished(() => agent.destroy());
    expect(await readAsJson(endpoint, agent)).toBe(200);
    disable(faulty);
    await until(async () => (await readAsJson(endpoint, agent)) === 200, 'the client is served', 10_000);
    expect(connections()).toBe(3);
  });
});

test('the library keeps its lease and its watch when its member is found to be corrupt', async () => {
  const { endpoint, faulty, healthy } = await start();
  const client = connectLibrary(endpoint);
  const lease = await client.lease({ ttl: '8s' });
  healthy.apply({ type: 'grant', id: lease.id, ttlMs: 8_000 });
  const watch = client.watch('a');
  await watch.started();
  const renew = vi.spyOn(healthy, 'renew');
  faulty.markCorrupt();
  await until(() => renew.mock.calls.length > 0, 'the other member renews the lease', 10_000);
  expect(lease.held()).toBe(true);
  healthy.put('a', 'moved');
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ type: 'put' });
});
