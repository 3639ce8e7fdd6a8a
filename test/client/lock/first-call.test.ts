/** A client's first lock, while the application's start blocks the event loop. */
import { expect, test } from 'vitest';
import { simulated } from '../simulated.ts';

test.each([4_990, 6_000, 30_000])('a pause of %i ms does not count as a cluster that cannot be reached', (pauseMs) =>
  simulated(async ({ cluster }) => {
    const host = cluster.process();
    for (const index of cluster.endpoints.keys()) host.slow(index, 20);
    const result = host.client().lock('a', () => 'held');
    await cluster.advance(1);
    host.pause();
    cluster.clock.after(pauseMs, () => host.resume());
    expect(await result).toBe('held');
  }),
);
