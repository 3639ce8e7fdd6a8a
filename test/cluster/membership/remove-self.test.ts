/**
 * A member is removed by a request to that same member.
 * @module-tag slow
 */
import { expect, onTestFinished, test } from 'vitest';
import { DynamicCluster, findMemberId, removeMember, retryChange } from '../../../cluster/launcher/dynamic-cluster.ts';

test('a follower and then the leader report their own removal, and exit', { timeout: 180_000 }, async () => {
  const cluster = await DynamicCluster.start();
  onTestFinished(() => cluster.stop());
  for (const removesLeader of [false, true]) {
    const leader = await cluster.leader();
    const member = cluster.members.find((each) => (each === leader) === removesLeader) ?? expect.unreachable();
    const id = await findMemberId(member, member);
    // Retries while the cluster is too new to change. A removal that is reported as an error fails all further
    // attempts.
    const listed = await retryChange(() => removeMember(member, id));
    cluster.members = cluster.members.filter((each) => each !== member);
    expect(listed.map(({ name }) => name).sort()).toEqual(cluster.members.map(({ name }) => name).sort());
    expect(await member.exited).toBe('exit code 0');
  }
});
