/**
 * A member that returns during sustained load gets the log at once, but stays behind in applying it. It can then become
 * the leader.
 */

import { Prng } from '../../../src/base/prng.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Violation } from '../violation.ts';
import { Cluster } from './cluster.ts';
import { faults, writeScannedKeys } from './faults.ts';
import { emptyHistory } from './history.ts';
import { Stub } from './stub.ts';

/**
 * Makes a member leader that has about ten seconds of entries to apply. Returns it, and the member that serves leases
 * 2.5 s later.
 */
async function electLaggingMember(cluster: Cluster): Promise<readonly [TestMember, TestMember | undefined]> {
  const random = new Prng(1n);
  await writeScannedKeys(new Stub(cluster, random));
  const leader = cluster.primary as TestMember;
  const member = cluster.others(leader)[0] as TestMember;
  const context = { cluster, random, history: emptyHistory(), stubs: [], member };
  void faults['expensive-requests']({ ...context, member: leader }, 20_000);
  await faults.isolate(context, 10_000);
  await cluster.sleep(500);
  leader.enqueue(leader.boot, { type: 'transfer', target: member.id, reply: () => {} });
  while (member.node?.raft.role !== 'leader') await cluster.sleep(1);
  await cluster.sleep(2_500);
  return [member, cluster.primary];
}

/** Throws if no member serves leases while the new leader is still behind (V13). */
export async function checkLaggingLeader(seed: number): Promise<void> {
  const cluster = new Cluster(BigInt(seed), 3);
  try {
    const [lagging, primary] = await cluster.driver.until(electLaggingMember(cluster), 60_000);
    if (primary === undefined) throw new Violation('V13', 'no member serves leases 2.5 s after the election');
    if (lagging.node?.machine.appliedTerm === lagging.node?.raft.term) throw new Error('the member was not behind');
  } finally {
    cluster.stop();
  }
}
