/** A scrape shows the current leader, independently of the polling for the log. */
import { expect, test } from 'vitest';
import { NodeMetrics } from '../../../src/server/monitoring/node-metrics.ts';
import { NodeHarness } from '../../node/harness.ts';

test('a scrape right after an election counts it, and the change is still reported once', () => {
  const harness = new NodeHarness();
  const metrics = new NodeMetrics(harness.node, { slowTurns: 4, lateHeartbeats: 5 }, () => ({
    heapUsedBytes: 1,
    heapLimitBytes: 2,
    quotaFullInMs: 3,
  }));
  expect(metrics.read().leaderChanges).toBe(0);
  harness.lead();
  expect(metrics.read()).toMatchObject({ leaderChanges: 1, isLeader: true, slowTurns: 4, quotaFullInMs: 3 });
  expect(metrics.takeLeaderChange()).toBe(1n);
  expect(metrics.takeLeaderChange()).toBeUndefined();
  expect(metrics.read().leaderChanges).toBe(1);
});
