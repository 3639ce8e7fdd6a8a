/**
 * The counted work of each operation stays within its budget. To allow more, raise its row in budgets.ts and give the reason.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { wire } from '../../src/wire/messages.ts';
import { budgets, excess, said } from './budgets.ts';
import { clientCounts, count } from './count.ts';
import { roads } from './roads.ts';

test.each(budgets)('$road with $clients clients is within its budget', async (budget) => {
  const counters = await count(budget.road, budget.clients);
  expect(excess(budget, counters).map((each) => said(budget, each))).toEqual([]);
});

test('every workload has a budget', () => {
  const all = Object.keys(roads).flatMap((road) => clientCounts.map((clients) => `${road} ${clients}`));
  expect(budgets.map(({ road, clients }) => `${road} ${clients}`)).toEqual(all);
});

test.each(budgets.filter(({ road }) => ['grant', 'range, follower', 'keep-alive'].includes(road)))(
  '$road with $clients clients exceeds its budget with one more command',
  async (budget) => {
    const counters = await count(budget.road, budget.clients, async (cluster) => {
      await cluster.unary(cluster.leader, '/etcdserverpb.Lease/LeaseGrant', [
        wire.LeaseGrantRequest.encode({ TTL: 60 }),
      ]);
    });
    expect(excess(budget, counters).map(({ counter }) => counter)).toEqual(
      expect.arrayContaining(['walEntries', 'walSyncs', 'walBytes', 'peerMessages', 'turns']),
    );
  },
);
