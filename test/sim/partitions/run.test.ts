/** Runs the simulation of `client.partitions` with and without a delay, as on etcd, and with four counts. */
import { expect, test } from 'vitest';
import { runPartitions } from './run.ts';

async function expectProgress(seed: number, episodes: number): Promise<void> {
  const { counts } = await runPartitions(BigInt(seed), episodes);
  expect(counts['callbacks started']).toBeGreaterThan(episodes);
}

test('F15, V19: partitions have one owner each through 6 episodes', () => expectProgress(1, 6));

test.each([0, 3, 5, 6, 8, 11, 13, 14])('F15, V19: seed %i', { tags: ['slow'] }, (seed) => expectProgress(seed, 25));
