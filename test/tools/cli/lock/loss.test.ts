/** The reason that `leasectl lock` reports for a lost lock. */
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../../../src/testing/test-cluster.ts';
import { lossReason } from '../../../../src/tools/cli/lock/loss.ts';
import { why } from '../../diagnosis/support/endings.ts';

const revoke = (operator, { session }) => operator.revoke(session.id);
const deleteKey = (operator, { held }) => operator.delete(held.key);

/** Acquires a lock, has another client end it with `action`, and waits until the holder notices. */
async function loseLock(action) {
  const cluster = await TestCluster.start();
  onTestFinished(() => cluster.stop());
  const process = cluster.process();
  const client = process.client({ timeout: '5s' });
  const session = await cluster.until(client.session({ ttl: '600s' }));
  const holder = { client, session, held: await cluster.until(client.lock('job', { session })) };
  await cluster.until(Promise.all([once(holder.held.signal, 'abort'), action(cluster.client(), holder)]));
  return { cluster, process, holder };
}

const reasons = [
  ['its lease was revoked', revoke],
  ['its key was deleted', deleteKey],
];

test.each(reasons)('"%s" needs no further response from the cluster', async (reason, action) => {
  const { cluster, process, holder } = await loseLock(action);
  process.isolate();
  expect(await cluster.until(lossReason(holder))).toBe(reason);
});

/** The holder as it is with etcd, whose delete events have no cause. */
const withoutCause = (holder) => ({ ...holder, held: { deletionCause: undefined } });

test.each(reasons)('without a cause, "%s" is found by a query that may be slow', async (reason, action) => {
  const { cluster, process, holder } = await loseLock(action);
  for (const member of cluster.endpoints.keys()) process.slow(member, 1_100);
  expect(await cluster.until(lossReason(withoutCause(holder)))).toBe(reason);
});

test('without a cause or a response, the reason names both possibilities', async () => {
  const { cluster, process, holder } = await loseLock(revoke);
  process.isolate();
  expect(await cluster.until(lossReason(withoutCause(holder)))).toBe('its key was deleted, or its lease was revoked');
});

test('a lease that may not be renewed names the refusal', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const [client, operator] = [cluster.client(), cluster.client()];
  await cluster.until(async () => {
    const session = await client.session({ ttl: '5s' });
    const held = await client.lock('job', { session });
    const call = (name, request) => operator.clientContext.calls.call(name, request, { kind: 'once' });
    await call('userAdd', { name: 'root', options: { noPassword: true } });
    await call('userGrantRole', { user: 'root', role: 'root' });
    await call('authEnable', {});
    await once(held.signal, 'abort');
    expect(await lossReason({ client, session, held })).toMatch(/not renewed in time \(.*user name is empty/);
  });
});

test.each(['recordLoss', 'release'])('after the holder gave up in time, %s records a loss', async (method) => {
  await using cluster = await TestCluster.start({ members: 1 });
  const held = await cluster.until(cluster.client().lock('job'));
  held.countEndAsLoss();
  await cluster.until(held[method]({}));
  expect((await why(cluster, 'job'))[1]?.[1]).toContain('had lost it before');
});
