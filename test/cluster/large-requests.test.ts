/**
 * Requests far above a frame between members: through a follower and the leader, over gRPC and JSON, to a watcher, to a member that was
 * away, and into a backup. A lease of 5 s is kept beside them. Real processes.
 * @module-tag slow
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { Client, LeaseError } from '../../src/client/client.ts';
import { tool } from '../cli/run-tool.ts';
import { settledDigests } from './wire.ts';

const clients: Client[] = [];
let cluster: ProcessCluster | undefined;
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await cluster?.stop();
});

function clientOf(...members: readonly MemberProcess[]): Client {
  const client = new Client({ endpoints: members.map(({ endpoint }) => endpoint), timeout: '30s' });
  clients.push(client);
  return client;
}

async function putAsJson({ endpoint }: MemberProcess, key: string, value: Buffer): Promise<number> {
  const body = JSON.stringify({ key: Buffer.from(key).toString('base64'), value: value.toString('base64') });
  return (await fetch(`http://${endpoint}/v3/kv/put`, { method: 'POST', body })).status;
}

test('values of 12 MB reach every member, and nobody loses a lease of 5 s', async () => {
  cluster = await ProcessCluster.start({ proxied: false, flags: [`--max-request-bytes=${16 * 1024 * 1024}`] });
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const [near, away] = cluster.members.filter((member) => member !== leader) as [MemberProcess, MemberProcess];
  const lease = await clientOf(near).lease({ ttl: '5s' });
  const watch = clientOf(near).watch({ prefix: 'big/' });
  await watch.started();

  const [one, other] = [Buffer.alloc(12_000_000, 'a'), Buffer.alloc(9_000_000, 'b')];
  await clientOf(near).put('big/follower', one);
  for await (const event of watch) {
    if (event.type !== 'put') continue;
    expect([event.keyText, Buffer.compare(event.kv.value, one)]).toEqual(['big/follower', 0]);
    break;
  }
  const refused = await clientOf(near, leader)
    .put('big/more', Buffer.alloc(18_000_000))
    .catch((error: unknown) => error);
  expect(refused).toBeInstanceOf(LeaseError);
  expect(refused).toMatchObject({ code: 'request_too_large', retryable: false, mayHaveApplied: false });

  away.signal('SIGKILL');
  await away.ended;
  expect(await putAsJson(leader, 'big/leader', other)).toBe(200);
  away.start();
  await cluster.ready(60_000);
  const { items } = await clientOf(away).list({ prefix: 'big/' });
  expect(items.map(({ keyText, value }) => [keyText, value.length])).toEqual([
    ['big/follower', one.length],
    ['big/leader', other.length],
  ]);
  expect((await settledDigests(cluster)).size).toBe(1);
  const file = join(cluster.directory, 'backup');
  expect((await tool(['snapshot', 'save', file, `--endpoints=${away.endpoint}`])).code).toBe(0);
  expect(statSync(file).size).toBeGreaterThan(one.length + other.length);
  expect(lease.held()).toBe(true);
}, 120_000);
