/** Tests deletion causes in watches and the registry, and the fallback for servers without them. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { grpcCodes } from '../../../src/client/errors.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { FakeClock, FakeMembers, flush } from '../fake-members.ts';

test('delete events have a cause, also when replayed from history', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const client = cluster.client();
  await cluster.until(async () => {
    await cluster.untilLeader();
    await cluster.advance('1s');
    const [left, lost] = [await client.grant('5s'), await client.grant('5s')];
    const { revision } = await client.put('k/left', '', { lease: left.id });
    await client.put('k/lost', '', { lease: lost.id });
    await client.put('k/deleted', '');
    await client.delete('k/deleted');
    await client.revoke(left.id);
    await cluster.advance('10s');
    const causes: unknown[] = [];
    for await (const event of client.watch({ prefix: 'k/' }, { from: revision })) {
      if (event.type === 'delete') causes.push([event.keyText, event.cause, event.endedLease]);
      if (causes.length === 3) break;
    }
    expect(causes).toEqual([
      ['k/deleted', 'deleted', undefined],
      ['k/left', 'revoked', left.id],
      ['k/lost', 'expired', lost.id],
    ]);
  });
});

test('the registry distinguishes deregistered from expired instances', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const [client, dying] = [cluster.client(), cluster.client()];
  await cluster.until(async () => {
    await cluster.advance('1s');
    const registry = client.registry({ ttl: '5s' });
    const leaving = await registry.register('users', { addr: 'h:1' });
    const { id } = await dying.grant('5s');
    await dying.put('users/h:2', '{"Addr":"h:2"}', { lease: id });
    const gone: string[] = [];
    const lists = registry.watch('users', { gone: ({ addr }, reason) => gone.push(`${addr} ${reason}`) });
    expect((await lists.next()).value).toHaveLength(2);
    await leaving.close();
    expect((await lists.next()).value).toHaveLength(1);
    const last = lists.next();
    await cluster.advance('10s');
    expect((await last).value).toEqual([]);
    expect(gone).toEqual(['h:1 left', 'h:2 lost']);
    await lists.return();
  });
});

test('falls back to the etcd Watch service immediately', async () => {
  const members = new FakeMembers();
  const client = new Client({ endpoints: ['a:1', 'b:1'], clock: new FakeClock(), connect: members.connect });
  const watch = client.watch('k');
  await flush();
  const first = members.stream;
  first.break(grpcCodes.unimplemented, 'unknown service leasehold.v1.Watch');
  await flush();
  expect(members.stream).not.toBe(first);
  members.stream.sendCreated(7n, 10n);
  await expect(watch.started()).resolves.toBe(11n);
  client.close();
});
