/**
 * Clients reach real members through one TCP balancer without health checks, and their member is cut off.
 * @module-tag slow
 */
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { plainClient, readAsJson, startBalancer } from '../support/one-address.ts';

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  await cluster.ready(60_000);
}, 90_000);
afterAll(() => cluster.stop());

test('clients of every kind move to the majority, and one that has only this member reconnects slowly', async () => {
  const leader = await cluster.leader();
  const victim = cluster.members.find((member) => member !== leader) as MemberProcess;
  // The first two connections of each client reach the victim.
  const [forLibrary, forGrpc, forJson] = await Promise.all(
    [0, 1, 2].map(() => startBalancer([victim, victim, leader])),
  );
  const alone = await startBalancer([victim]);
  const library = new Client({ endpoints: [forLibrary.endpoint] });
  const libraryAlone = new Client({ endpoints: [alone.endpoint], timeout: '1s' });
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => Promise.all([library.close(), libraryAlone.close(), agent.destroy()]).then(() => {}));
  const plain = plainClient(forGrpc.endpoint);
  const held = await library.lock('job', { ttl: '8s' });
  const watch = library.watch('key');
  await Promise.all([watch.started(), plain.put('a'), libraryAlone.put('a', ''), readAsJson(forJson.endpoint, agent)]);

  cluster.cutPeers(victim.name, true);
  const cutMs = performance.now();
  const callers = (async () => {
    while (performance.now() - cutMs < 10_000) await libraryAlone.get('a').catch(() => {});
  })();
  await retry(() => plain.count('a'));
  await until(async () => (await readAsJson(forJson.endpoint, agent)) === 200, 'the JSON client is served');
  await sleep(cutMs + 6_000 - performance.now());
  const [connectionsBefore, beforeMs] = [alone.connections(), performance.now()];
  await callers;
  expect(alone.connections() - connectionsBefore).toBeLessThanOrEqual(
    2 + (1.5 * (performance.now() - beforeMs)) / 1_000,
  );
  expect(await libraryAlone.get('a', { serializable: true, timeout: '10s' })).toBeDefined();

  expect(held.held()).toBe(true);
  await library.put('key', 'moved');
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ type: 'put' });
}, 90_000);
