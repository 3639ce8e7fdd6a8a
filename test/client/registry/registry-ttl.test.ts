/** Tests which TTL an instance gets. */
import { expect, test } from 'vitest';
import { simulated } from '../simulated.ts';

test.each([
  [{}, 40],
  [{ ttl: undefined }, 40],
  [{ ttl: '5s' }, 5],
])('an instance registered with %o in a registry with a TTL of 40 s gets %i s', (settings, seconds) =>
  simulated(async ({ client }) => {
    await using instance = await client.registry({ ttl: '40s' }).register('users', { addr: 'h:1' }, settings);
    expect((await client.timeToLive(instance.lease!)).grantedTtl).toBe(BigInt(seconds));
  }),
);
