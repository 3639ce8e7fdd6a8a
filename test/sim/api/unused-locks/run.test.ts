/** Runs one seed for each long fault, and follows a waiting Lock or Campaign call through two of them (V14). */
import { describe, expect, onTestFinished, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import type { TestMember } from '../../../../src/testing/member.ts';
import { Cluster } from '../cluster.ts';
import { Stub } from '../stub.ts';
import { type MemberFault, memberFaults } from './member-faults.ts';
import { runUnusedLocks } from './run.ts';

test.each(Object.keys(memberFaults).map((fault, index) => [fault as MemberFault, BigInt(index)] as const))(
  'V14: no lock stays unused during the fault %s',
  { tags: ['slow'] },
  async (fault, seed) => {
    expect((await runUnusedLocks(seed, undefined, fault)).counts['holds']).toBeGreaterThan(20);
  },
);

describe.each(['lock', 'campaign'] as const)('a %s call that waits on a follower', (method) => {
  async function startWaiting() {
    const cluster = new Cluster(1n, 3);
    onTestFinished(() => cluster.stop());
    const stub = new Stub(cluster, new Prng(1n));
    const until = <T>(work: Promise<T>): Promise<T> => cluster.driver.until(work, 60_000);
    for (const ID of [1, 2, 3]) await until(stub.callUntilDone('grant', { ID, TTL: 600 }));
    const leader = cluster.primary as TestMember;
    const [follower, other] = cluster.others(leader) as [TestMember, TestMember];
    const call = (lease: number, member: TestMember) =>
      stub.call(
        method,
        { name: Buffer.from('job'), lease },
        { member: stub.members.indexOf(member), timeoutMs: 600_000 },
      );
    await until(call(1, other));
    const waiting = call(2, follower);
    await until(cluster.sleep(2_000));
    const release = () => stub.call('revoke', { ID: 1 }, { member: stub.members.indexOf(other) });
    return { cluster, until, call, release, waiting, leader, follower, other };
  }

  test('outlasts the loss of the leader', async () => {
    const { cluster, until, release, waiting, leader } = await startWaiting();
    cluster.setPaused(leader, true);
    await until(cluster.sleep(10_000));
    await until(release());
    expect((await until(waiting)).error).toBeUndefined();
  });

  test('V14: fails when the follower is cut off, and keeps its place on another member', async () => {
    const { cluster, until, call, release, waiting, leader, follower, other } = await startWaiting();
    void call(3, other);
    const cutMs = cluster.nowMs;
    for (const peer of [leader, other]) cluster.setCut(follower, peer, true);
    const { error, endedMs } = await until(waiting);
    expect(error).toContain('does not keep up with a leader');
    expect(endedMs - cutMs).toBeLessThan(7_000);
    const retry = call(2, other);
    await until(release());
    expect((await until(retry)).error).toBeUndefined();
  });
});
