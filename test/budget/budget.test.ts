/**
 * The counted work of each operation stays within its budget. To allow more, raise its row in budgets.ts and give the
 * reason.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { wire } from '../../src/server/api/wire/messages.ts';
import { budgets, findExcesses, formatExcess } from './budgets.ts';
import { clientCounts, countWork } from './count.ts';
import { workloads } from './workloads.ts';

test.each(budgets)('$workload with $clients clients is within its budget', async (budget) => {
  const counters = await countWork(budget.workload, budget.clients);
  expect(findExcesses(budget, counters).map((each) => formatExcess(budget, each))).toEqual([]);
});

test('every workload has a budget', () => {
  const all = Object.keys(workloads).flatMap((workload) => clientCounts.map((clients) => `${workload} ${clients}`));
  expect(budgets.map(({ workload, clients }) => `${workload} ${clients}`)).toEqual(all);
});

test.each(budgets.filter(({ workload }) => ['grant', 'range, follower', 'keep-alive'].includes(workload)))(
  '$workload with $clients clients exceeds its budget with one more command',
  async (budget) => {
    const counters = await countWork(budget.workload, budget.clients, async (cluster) => {
      await cluster.unary(cluster.leader, '/etcdserverpb.Lease/LeaseGrant', [
        wire.LeaseGrantRequest.encode({ TTL: 60 }),
      ]);
    });
    expect(findExcesses(budget, counters).map(({ counter }) => counter)).toEqual(
      expect.arrayContaining(['walEntries', 'walSyncs', 'walBytes', 'peerMessages', 'turns']),
    );
  },
);
