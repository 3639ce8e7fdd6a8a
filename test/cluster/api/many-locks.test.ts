/**
 * Lists 100,000 locks, each under a lease of its own, beside holders with a short TTL.
 * @module-tag extended
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { startCluster } from '../../../src/embed/embed.ts';
import { leasectlPath } from '../../tools/cli/lock/harness.ts';

const count = 100_000;

test('listing them costs no holder its lease, even in the process that lists', { timeout: 1_200_000 }, async () => {
  await using cluster = await startCluster({ log: () => {} });
  const client = cluster.client({ timeout: '30s' });
  let next = 0;
  const fill = async () => {
    while (next < count) {
      const name = `order/${next++}`;
      const { id } = await client.grant('1h');
      await client.put(`${name}/${id.toString(16)}`, '', { lease: id });
    }
  };
  await Promise.all(Array.from({ length: 100 }, fill));
  const clients = [client, ...cluster.members.map((member) => member.client())];
  const holders = await Promise.all(clients.map((each, index) => each.lock(`short/${index}`, { ttl: '2s' })));

  const args = [leasectlPath, `--endpoints=${cluster.endpoints}`, 'locks', 'order/'];
  const command = promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 });
  const names = new Set();
  for await (const lock of client.scanLocks({ prefix: 'order/' })) {
    if (lock.holders[0].remaining > 0) names.add(lock.name);
  }
  expect([names.size, (await command).stdout.match(/^order/gm).length]).toEqual([count, count]);
  expect(holders.map((held) => held.held())).toEqual([true, true, true, true]);
});
