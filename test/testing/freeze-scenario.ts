/** Scenarios for L17: a freeze that outlives its leader, and an expire command that is applied after a freeze. */
import { StateMachine } from '../../src/core/state/state-machine.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { MachineDriver } from '../core/state/support/commands.ts';
import { fail } from '../sim/checks/fail.ts';

const freezeMs = 30_000;
/** Restarted members lose track of some elapsed time: part of the freeze, and half of the lease's TTL. */
const unrecordedMs = 10_000 + 5_000;
const leaderlessMs = 3_000;

/** Kills the leader, or restarts all members if the seed is odd. Throws on a violation. */
export async function checkFreezeAcrossLeaders(seed: number): Promise<void> {
  checkExpireAfterFreeze();
  const cluster = await TestCluster.start({ members: 3, seed: BigInt(seed) });
  try {
    await cluster.until(() => checkLeaseDuringFreeze(cluster, 5_500 + ((seed * 371) % 3_000), seed % 2 === 1));
  } finally {
    await cluster.stop();
  }
}

async function checkLeaseDuringFreeze(cluster: TestCluster, beforeMs: number, restartAll: boolean): Promise<void> {
  const client = cluster.client();
  const nowMs = (): number => cluster.clock.monotonicMs();
  await cluster.untilLeader();
  const { id, sent } = await client.grant('10s');
  await client.put('k', 'v', { lease: id });
  // After more than half of the TTL, the remaining TTL has been checkpointed.
  await cluster.advance(beforeMs);
  const remainingMs = 10_000 - (nowMs() - sent.monotonicMs);
  await client.clientContext.calls.call('freeze', { forMs: BigInt(freezeMs) }, { kind: 'repeatable' });
  const frozenMs = nowMs();
  await cluster.advance('22s');
  if ((await client.count('k')) === 0) fail('L17', 'a lease expired during a freeze');
  if (restartAll) {
    for (const index of [0, 1, 2]) cluster.kill(index);
    for (const index of [0, 1, 2]) cluster.restart(index);
  } else await cluster.killLeader();
  while ((await client.count('k')) > 0) await cluster.advance(50);
  const livedMs = nowMs() - frozenMs;
  if (livedMs < freezeMs + remainingMs - 100) {
    fail('L17', `a lease had ${remainingMs} ms left, and lived ${livedMs} ms from the freeze on`);
  }
  if (livedMs > freezeMs + remainingMs + leaderlessMs + (restartAll ? unrecordedMs : 0)) {
    fail('L17', `a freeze of ${freezeMs} ms kept a lease for ${livedMs} ms`);
  }
}

function checkExpireAfterFreeze(): void {
  const driver = new MachineDriver(new StateMachine());
  driver.do({ type: 'grant', id: 7n, ttlMs: 1_000 });
  driver.do({ type: 'freeze', forMs: 1_000, by: 'ann', why: '' });
  driver.do({ type: 'expire', term: driver.term, leases: [{ id: 7n, stamp: 1 }] });
  if (driver.machine.lessor.slotOf(7n) < 0) fail('L17', 'an expire took effect during a freeze');
}
