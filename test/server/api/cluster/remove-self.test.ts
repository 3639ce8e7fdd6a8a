/** The response to MemberRemove when the member stops before it has applied the removal. */
import { expect, onTestFinished, test } from 'vitest';
import { probeOnce } from '../../../support/rpc-probe.ts';
import { memberId, otherMember } from '../fake-member.ts';
import { Fixture } from '../wire-client.ts';

test('is a success only if the request names this member and a peer has confirmed its removal', async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const target = { transport: 'gRPC', endpoint: `127.0.0.1:${fixture.port}` } as const;
  const remove = (id: bigint) => probeOnce('/etcdserverpb.Cluster/MemberRemove', { ID: `${id}` }, target);
  fixture.member.failWith = 'stopped';
  expect((await remove(memberId)).outcome).toMatch('server stopped');
  fixture.member.isRemoved = true;
  expect((await remove(otherMember)).outcome).toMatch('server stopped');
  const members = (await remove(memberId)).message?.['members'];
  expect(members).toContainEqual(expect.objectContaining({ ID: `${otherMember}` }));
  expect(members).not.toContainEqual(expect.objectContaining({ ID: `${memberId}` }));
});
