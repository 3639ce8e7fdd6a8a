/** What else uses the keys under the contended name: data, longer names, and Go's mutex. */
import type { Prng } from '../../../src/base/prng.ts';
import type { Client } from '../../../src/client/client.ts';
import { type Clock, sleep } from '../../../src/client/clock.ts';
import { type Hold, type HoldRequest, lockName, wrapLease } from './hold.ts';

/** Creates and deletes keys until `stop` aborts. The last ones stay. */
export async function runNeighbors(client: Client, clock: Clock, prng: Prng, stop: AbortSignal): Promise<void> {
  const changes = [
    () => client.put(`${lockName}/${prng.pick(['total', '42', '42/total', 'limit:none', 'shared:7'])}`, 'data'),
    async () => client.put(`${lockName}/17`, 'data', { lease: await client.lease({ ttl: '3s' }) }),
    () => client.tryLock(`${lockName}/${prng.pick(['eu', 'ab', 'shared:1'])}`, { ttl: '3s' }),
    () => client.delete(`${lockName}/${prng.pick(['total', '42', '42/total', '17'])}`),
  ];
  while (!stop.aborted) {
    // The cluster may be down.
    await prng
      .pick(changes)()
      .catch(() => {});
    await sleep(clock, prng.between(1, 3_000), stop);
  }
}

/** Acquires as Go's mutex does, which waits for every older key. It gives up after a second, because data may stay. */
export async function acquireAsGo({ client, clock, ttlMs, stop }: HoldRequest): Promise<Hold | undefined> {
  const lease = await client.lease({ ttl: ttlMs, signal: stop });
  const key = `${lockName}/${lease.id.toString(16)}`;
  let hold: Hold | undefined;
  try {
    await client.put(key, '', { lease, signal: stop });
    for (let polls = 0; polls < 10 && hold === undefined && !stop.aborted; polls++) {
      const { items } = await client.list({ prefix: `${lockName}/` }, { withLocks: true, signal: stop });
      const [oldest] = items.toSorted((a, b) => Number(a.createRevision - b.createRevision));
      if (oldest?.keyText === key) hold = wrapLease(lease, oldest.createRevision, key);
      else await sleep(clock, 100, stop);
    }
  } finally {
    if (hold === undefined) await lease.close();
  }
  return hold;
}
