/** Clients that use only leases: one that stays alive, and one that stops renewing and observes the expiry. */
import { type Int, toNumber } from '../../../src/server/api/wire/int64.ts';
import type { History } from './history.ts';
import { Session } from './session.ts';
import type { Stub } from './stub.ts';

/** The shortest TTL for which a live holder keeps its lease (V13). */
export const liveTtlSeconds = 5;

/** Grants leases one after another, attaches a key, renews them for a while, and then polls until they have ended. */
export async function abandonLeases(stub: Stub, history: History, isRunning: () => boolean): Promise<void> {
  const { cluster, random } = stub;
  while (isRunning()) {
    const session = await Session.grant(stub, history, random.pick([2, 3, 5]));
    const { record, id } = session;
    const key = Buffer.from(`abandoned/${record.id}`);
    void session.keepAlive();
    const hasKey = (await stub.callUntilDone('put', { key, lease: id })).response !== undefined;
    await cluster.sleep(random.pick([0, 0, 3_000]));
    session.stop();
    // A renewal without a response may still take effect, at an unknown time.
    record.isAbandoned = session.unansweredRenewals === 0;
    while (record.seenGone.length === 0) {
      await cluster.sleep(random.between(100, 700));
      const call =
        hasKey && random.chance(0.5)
          ? await stub.callUntilDone<{ kvs: unknown[] }>('range', { key })
          : await stub.callUntilDone<{ TTL: Int }>('timeToLive', { ID: id });
      const { response = { TTL: -1 } } = call;
      const isAlive = 'kvs' in response ? response.kvs.length > 0 : toNumber(response.TTL) >= 0;
      (isAlive ? record.seenAlive : record.seenGone).push(call);
    }
    await session.renewOnce();
  }
}
