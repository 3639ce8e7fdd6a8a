/** Tests the guarantees of a lease expiry freeze in virtual time. */
import { expect, test } from 'vitest';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { checkFreezeAcrossLeaders } from './freeze-scenario.ts';

test.each([1, 2])('a freeze preserves the remaining TTL across leader changes: seed %i', async (seed) => {
  await checkFreezeAcrossLeaders(seed);
});

test('a freeze can be ended early, and lasts an hour at most', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client();
  const freeze = (forMs: bigint) => client.clientContext.calls.call('freeze', { forMs }, { kind: 'repeatable' });
  await cluster.until(async () => {
    const { id } = await client.grant('2s');
    await freeze(60_000n);
    await cluster.advance('20s');
    expect((await client.timeToLive(id)).ttl).toBeGreaterThan(0n);
    await client.revoke(id);
    const { id: other } = await client.grant('2s');
    await freeze(0n);
    await cluster.advance('3s');
    expect((await client.timeToLive(other)).ttl).toBe(-1n);
    await expect(freeze(3_600_001n)).rejects.toThrow(/an hour at most/);
  });
});
