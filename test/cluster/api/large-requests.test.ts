/**
 * Requests much larger than a peer frame, sent over gRPC and JSON to real members. They must reach a watcher, a
 * restarted member and a backup while a 5 s lease stays alive.
 * @module-tag slow
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client, LeaseError } from '../../../src/client/client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { settledDigests } from '../support/helpers.ts';

const clients: Client[] = [];
let cluster: ProcessCluster | undefined;
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await cluster?.stop();
});

function connectTo(...members: readonly MemberProcess[]): Client {
  const client = new Client({ endpoints: members.map(({ endpoint }) => endpoint), timeout: '30s' });
  clients.push(client);
  return client;
}

async function putAsJson({ endpoint }: MemberProcess, key: string, value: Buffer): Promise<number> {
  const body = JSON.stringify({ key: Buffer.from(key).toString('base64'), value: value.toString('base64') });
  return (await fetch(`http://${endpoint}/v3/kv/put`, { method: 'POST', body })).status;
}

test('12 MB values reach every member, and a 5 s lease stays alive', async () => {
  cluster = await ProcessCluster.start({ proxied: false, flags: [`--max-request-bytes=${16 * 1024 * 1024}`] });
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const [follower, restarted] = cluster.members.filter((member) => member !== leader) as [MemberProcess, MemberProcess];
  const lease = await connectTo(follower).lease({ ttl: '5s' });
  const watch = connectTo(follower).watch({ prefix: 'big/' });
  await watch.started();

  const [one, other] = [Buffer.alloc(12_000_000, 'a'), Buffer.alloc(9_000_000, 'b')];
  await connectTo(follower).put('big/follower', one);
  for await (const event of watch) {
    if (event.type !== 'put') continue;
    expect([event.keyText, Buffer.compare(event.kv.value, one)]).toEqual(['big/follower', 0]);
    break;
  }
  const rejection = await connectTo(follower, leader)
    .put('big/more', Buffer.alloc(18_000_000))
    .catch((error: unknown) => error);
  expect(rejection).toBeInstanceOf(LeaseError);
  expect(rejection).toMatchObject({ code: 'request_too_large', retryable: false, mayHaveApplied: false });

  restarted.signal('SIGKILL');
  await restarted.exited;
  expect(await putAsJson(leader, 'big/leader', other)).toBe(200);
  restarted.start();
  await cluster.ready(60_000);
  const { items } = await connectTo(restarted).list({ prefix: 'big/' });
  expect(items.map(({ keyText, value }) => [keyText, value.length])).toEqual([
    ['big/follower', one.length],
    ['big/leader', other.length],
  ]);
  expect((await settledDigests(cluster)).size).toBe(1);
  const file = join(cluster.directory, 'backup');
  expect((await runLeasectl(['snapshot', 'save', file, `--endpoints=${restarted.endpoint}`])).code).toBe(0);
  expect(statSync(file).size).toBeGreaterThan(one.length + other.length);
  expect(lease.held()).toBe(true);
}, 120_000);
