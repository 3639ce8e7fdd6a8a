/** Work that a member's scheduler defers continues after a millisecond of virtual time. */
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../src/testing/test-cluster.ts';

test.each([70_000, 300_000, 1_000_000])('reading a value of %i bytes takes little virtual time', async (size) => {
  const cluster = await TestCluster.start();
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  await cluster.until(client.put('k', 'v'.repeat(size)));
  const startMs = cluster.clock.monotonicMs();
  await cluster.until(client.get('k'));
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(50);
});
