/** The member runs in another process, because it raises the limits of protobufjs in its own. */
import protobuf from 'protobufjs/light.js';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client } from '../../../src/client/client.ts';

const nest = (txn, depth) =>
  txn.then((t) => (depth === 1 ? t.put('deep', 'v', { prevKv: true }) : t.txn((inner) => nest(inner, depth - 1))));

test('transactions nest as deep as the documented limit, and deeper ones are refused', async () => {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  onTestFinished(() => cluster.stop());
  await cluster.ready();
  await using client = new Client({ endpoints: cluster.endpoints });
  // Other test files share these with this one.
  for (const holder of [protobuf.util, protobuf.Reader]) {
    const { recursionLimit } = holder;
    onTestFinished(() => void Object.assign(holder, { recursionLimit }));
    Object.assign(holder, { recursionLimit: 100 });
  }
  for (const depth of [50, 128]) expect((await nest(client.txn(), depth).commit()).succeeded).toBe(true);
  const deepest = (txn, depth) => txn.then((t) => (depth === 1 ? [] : t.txn((inner) => deepest(inner, depth - 1))));
  expect((await deepest(client.txn(), 129).commit()).succeeded).toBe(true);
  for (const depth of [130, 200]) {
    await expect(nest(client.txn(), depth).commit()).rejects.toMatchObject({
      name: 'LeaseError',
      mayHaveApplied: false,
    });
  }
  expect((await client.get('deep')).version).toBe(2n);
  expect([protobuf.util.recursionLimit, protobuf.Reader.recursionLimit]).toEqual([100, 100]);
});
