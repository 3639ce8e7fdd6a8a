/**
 * Instances with this library and with that of the previous release share one group of partitions, and one semaphore.
 * @module-tag slow
 */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client, type PartitionContext, type Partitions } from '../../../src/client/client.ts';
import { aborted, Owners } from '../../client/partitions/owners.ts';
import { PartitionChecks } from '../../sim/partitions/checks.ts';
import { buildTimeoutMs } from '../../support/build-release.ts';
import { historyMissing, previousClient } from './previous-release.ts';

type Release = 'old' | 'new';

const count = 12;
const soon = { timeout: 40_000 };
let cluster: ProcessCluster;

beforeAll(async () => {
  if (historyMissing !== undefined) return;
  previousClient();
  cluster = await ProcessCluster.start({ members: 1, proxied: false });
  await cluster.ready(60_000);
}, buildTimeoutMs);
beforeEach(({ skip }) => skip(historyMissing !== undefined, historyMissing));
afterAll(() => cluster?.stop());

function connect(release: Release): Client {
  const client = new (release === 'old' ? previousClient() : Client)({ endpoints: cluster.endpoints });
  onTestFinished(() => client.close());
  return client;
}

test.each([
  ['old', 'new'],
  ['new', 'old'],
] as const)(
  'F15: partitions have one owner while the %s release plans, and then the %s one',
  { timeout: 180_000 },
  async (first, second) => {
    const [checks, violations, broken] = [new PartitionChecks(), [], new Set<string>()];
    const instances = new Map<string, { client: Client; group: Partitions }>();
    const work = async (owner: string, context: PartitionContext): Promise<void> => {
      const run = { owner, count, context };
      await Promise.try(() => checks.onStart(run)).catch((error) => violations.push(error));
      if (!broken.has(owner)) await aborted(context.signal);
      await new Promise((resolve) => setTimeout(resolve, 20));
      checks.onEnd(run);
    };
    const join = async (name: string, release: Release): Promise<void> => {
      const client = connect(release);
      const group = await client.partitions(first, { count, ttl: '5s', onError() {} }, (context) =>
        work(name, context),
      );
      instances.set(name, { client, group });
    };
    const expectOwners = (names: string) => expect.poll(() => checks.isSettled([...names], count), soon).toBe(true);

    await join('a', first);
    await join('b', second);
    await join('c', first);
    await join('d', second);
    await expectOwners('abcd');
    await instances.get('a').group.close();
    await expectOwners('bcd');
    // Without `close` of the group, its partitions pass on after the TTL.
    checks.mayLoseLocks = true;
    await instances.get('c').client.close();
    await join('e', first);
    await expectOwners('bde');

    broken.add('f');
    const { starts } = checks;
    await join('f', 'new');
    await expect.poll(() => checks.starts, soon).toBeGreaterThanOrEqual(starts + 3 * 3);
    await expectOwners('bde');
    await Promise.all([...instances.values()].map(({ group }) => group.close()));
    expect(violations).toEqual([]);
  },
);

test('an old instance follows a plan that has the used part of the delay', { timeout: 120_000 }, async () => {
  const [owners, client] = [new Owners(), connect('new')];
  const options = { count: 4, rebalanceDelay: '8s' };
  const planner = await owners.join(client, 'a', options);
  const leaving = await owners.join(connect('old'), 'b', options);
  await expect.poll(() => owners.shares, soon).toBe('aabb');
  await leaving.close();
  await expect.poll(() => client.listPartitions({ group: 'tenants' }), soon).toMatchObject([{ unowned: [2, 3] }]);
  await using _successor = await owners.join(connect('old'), 'c', options);
  await expect.poll(() => owners.list(4), soon).toEqual([...'aacc']);
  const { items } = await client.list({ prefix: 'partitions:tenants/4/instance:' });
  expect(items.map(({ text }) => text).join()).toContain('"waitedMs":');
  await planner.close();
  await expect.poll(() => owners.list(4), soon).toEqual([...'cccc']);
});

test('F8: holders of both releases get different slots', { timeout: 120_000 }, async () => {
  const [limit, taken, seen] = [16, new Set<number>(), new Set<number>()];
  const contend = async (client: Client): Promise<void> => {
    for (let round = 0; round < 25; round++) {
      await client.semaphore('ids', { limit, slot: true }, async ({ slot }) => {
        expect(taken).not.toContain(slot);
        for (const slots of [taken, seen]) slots.add(slot);
        await new Promise((resolve) => setTimeout(resolve, 10 * (slot % 5) ** 2));
        taken.delete(slot);
      });
    }
  };
  await Promise.all(Array.from({ length: 20 }, (_, index) => contend(connect(index % 2 === 0 ? 'old' : 'new'))));
  expect(seen).toEqual(new Set(Array(limit).keys()));
});
