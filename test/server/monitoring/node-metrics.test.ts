/** A scrape shows the current leader, independently of the polling for the log. */
import { expect, test, vi } from 'vitest';
import { MetricRegistry } from '../../../src/server/metrics/collectors.ts';
import { LeaderLog } from '../../../src/server/monitoring/leader-log.ts';
import { NodeMetrics } from '../../../src/server/monitoring/node-metrics.ts';
import { NodeHarness } from '../../core/node/harness.ts';

test('a scrape right after an election counts it, and the change is still logged once', async () => {
  const harness = new NodeHarness();
  const { raft } = harness.node;
  const registry = new MetricRegistry();
  const member = { status: () => ({ alarms: [] }) } as never;
  const turns = { slowTurns: 4, lateHeartbeats: 5 } as never;
  const metrics = new NodeMetrics(registry, harness.node, member, turns, { quotaFullInMs: 3_000 } as never);
  const read = async (name: string) => Number(new RegExp(`^${name} (.*)`, 'm').exec(await registry.metrics())?.[1]);
  expect(await read('etcd_server_leader_changes_seen_total')).toBe(0);
  harness.lead();
  expect(await read('etcd_server_leader_changes_seen_total')).toBe(1);
  expect(await read('etcd_server_is_leader')).toBe(1);
  expect(await read('space_quota_full_in_seconds')).toBe(3);
  expect(await read('space_heap_used_bytes')).toBeGreaterThan(1e6);
  expect(await read('space_heap_used_bytes')).toBeLessThan(await read('space_heap_limit_bytes'));

  const info = vi.fn();
  const leaderLog = new LeaderLog({ raft, log: { info } } as never);
  leaderLog.poll();
  leaderLog.poll();
  expect(info.mock.calls).toEqual([['elected leader', { leader: 1n, term: raft.term }]]);
  expect(metrics.recordLeader(raft.leader)).toBe(1);
});
