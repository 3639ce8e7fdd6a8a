/**
 * A deliberately unsafe holder, which shows that the checks detect violations. It renews on an interval, measures the
 * TTL from the receipt of each response, and relies on its own timer instead of checking the clocks.
 */
import { sleep, type Timer } from '../../../src/client/clock.ts';
import { type Hold, type HoldRequest, lockName } from './hold.ts';

export async function acquireNaively({ client, clock, ttlMs, stop }: HoldRequest): Promise<Hold | undefined> {
  const { id } = await client.grant(ttlMs, { signal: stop });
  const lost = new AbortController();
  let expiry: Timer | undefined;
  const onRenewed = (): void => {
    if (lost.signal.aborted) return;
    expiry?.cancel();
    expiry = clock.after(ttlMs, () => lost.abort());
  };
  const renew = (): void => {
    if (lost.signal.aborted) return;
    void client.keepAliveOnce(id, { signal: stop }).then(onRenewed, () => {});
    interval = clock.after(ttlMs / 3, renew);
  };
  const release = async (): Promise<void> => {
    lost.abort();
    expiry?.cancel();
    interval.cancel();
    await client.revoke(id);
  };
  onRenewed();
  let interval = clock.after(ttlMs / 3, renew);
  const key = `${lockName}/bare`;
  try {
    while (!stop.aborted && !lost.signal.aborted) {
      const result = await client
        .txn()
        .if((c) => c.key(key).missing())
        .then((t) => t.put(key, 'held', { lease: id }))
        .commit({ signal: stop });
      if (result.succeeded) {
        const held = (): boolean => !lost.signal.aborted;
        const { signal } = lost;
        return {
          token: result.revision,
          ttlMs,
          held,
          readSignal: () => signal,
          cachedSignal: signal,
          hasFired: () => signal.aborted,
          guard: undefined,
          release,
        };
      }
      await sleep(clock, 100 + 200 * clock.random(), stop);
    }
  } catch (error) {
    await release().catch(() => {});
    throw error;
  }
  await release();
  return undefined;
}
