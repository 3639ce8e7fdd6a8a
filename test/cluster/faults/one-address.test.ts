/**
 * Clients reach real members through one TCP balancer without health checks, and their member is cut off.
 * @module-tag slow
 */
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { WireClient } from '../../server/api/wire-client.ts';
import { TestClient } from '../support/helpers.ts';

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  await cluster.ready(60_000);
}, 90_000);
afterAll(() => cluster.stop());

/** Gives each new connection to the next of `members`. */
async function startBalancer(members: readonly MemberProcess[]) {
  let connections = 0;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: members[connections++ % members.length].clientPort, host: '127.0.0.1', noDelay: true });
    near.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => near.destroy()).pipe(near);
    onTestFinished(() => void near.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, connections: () => connections };
}

/** A gRPC client that changes its connection only when the server says so, like those of etcd. */
function plainClient(endpoint: string): TestClient {
  const channel = new grpc.Client(endpoint, grpc.credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 });
  onTestFinished(() => channel.close());
  return new TestClient(new WireClient(channel));
}

function readAsJson(endpoint: string, agent: Agent): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(`http://${endpoint}/v3/kv/range`, { method: 'POST', agent }, (response) => {
      response.resume().on('end', () => resolve(response.statusCode));
    })
      .on('error', reject)
      .end('{"key":"YQ=="}');
  });
}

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
