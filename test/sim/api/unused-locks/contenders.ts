/** Clients that acquire and release one lock in a loop: through the library, the Lock and Campaign RPCs, or HTTP. */

import type { Prng } from '../../../../src/base/prng.ts';
import type { Client, Held, LockOptions } from '../../../../src/client/client.ts';
import { LeaseError } from '../../../../src/client/errors.ts';
import type { Int } from '../../../../src/server/api/wire/int64.ts';
import type { TestMember } from '../../../../src/testing/member.ts';
import type { Cluster } from '../cluster.ts';
import { emptyHistory, validUntilMs } from '../history.ts';
import { HttpLock } from '../http-locks/http-lock.ts';
import { Session } from '../session.ts';
import { Stub } from '../stub.ts';
import type { LockUsage } from './usage.ts';

export interface ContenderContext {
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly usage: LockUsage;
  readonly ttlMs: number;
  readonly stop: AbortSignal;
}

type Acquire = (client: Client, name: string, options: LockOptions) => Promise<Held | undefined>;

export const methods = {
  lock: (client, name, options) => client.lock(name, options),
  tryLock: (client, name, options) => client.tryLock(name, options),
  /** Gives up most of its waits. */
  impatientLock: (client, name, options) => client.lock(name, { ...options, timeout: 1_500 }),
  readLock: (client, name, options) => client.readLock(name, options),
  semaphore: (client, name, options) => client.semaphore(name, { ...options, limit: 2 }),
  async campaign(client, name, { signal, ...options }) {
    return (await client.election(name, options).campaign('v', { signal }).next()).value ?? undefined;
  },
} satisfies Record<string, Acquire>;
export type Method = keyof typeof methods;

/** `options` has the TTL or the session. */
export async function contend(
  context: ContenderContext,
  client: Client,
  method: Method,
  options: LockOptions,
): Promise<void> {
  const { cluster, random, usage, stop } = context;
  const isExclusive = method !== 'readLock' && method !== 'semaphore';
  for (; !stop.aborted; await cluster.sleep(random.between(50, 500))) {
    const held = await methods[method](client, usage.name, { ...options, signal: stop }).catch(ignoreExpected);
    if (held === undefined) continue;
    await usage.hold({ isExclusive, held: () => held.held() }, random.between(200, 2_000));
    await held.release().catch(ignoreExpected);
  }
}

/** The waiter of V14. `client` has only healthy members. */
export async function witness(
  { cluster, random, usage, ttlMs, stop }: ContenderContext,
  client: Client,
): Promise<void> {
  for (; !stop.aborted; await cluster.sleep(random.between(50, 300))) {
    usage.isAwaited = true;
    const held = await client.lock(usage.name, { ttl: ttlMs, signal: stop }).catch(ignoreExpected);
    if (held === undefined) continue;
    usage.isAwaited = false;
    await usage.hold({ isExclusive: true, held: () => held.held() }, random.between(200, 2_000));
    await held.release().catch(ignoreExpected);
  }
}

/**
 * Follows the rules of docs/reference/etcd-clients.md: it has a lease for each acquisition, repeats a failed call once
 * on another member if it has one, and then stops renewing. It waits on `members[0]`, and renews on any of `members`.
 */
export async function contendByRpc(context: ContenderContext, members: readonly TestMember[]): Promise<void> {
  const { cluster, random, usage, ttlMs, stop } = context;
  const stub = new Stub(cluster, random, members);
  const method = random.pick(['lock', 'campaign'] as const);
  for (; !stop.aborted; await cluster.sleep(random.between(50, 500))) {
    const session = await Session.grant(stub, emptyHistory(), ttlMs / 1_000);
    void session.keepAlive();
    const request = { name: Buffer.from(usage.name), lease: session.id };
    for (const member of [...members.keys()].slice(0, 2)) {
      const options = { member, timeoutMs: 600_000, signal: stop };
      const { response } = await stub.call<{ key?: Uint8Array; leader?: { key: Uint8Array; rev: Int } }>(
        method,
        request,
        options,
      );
      if (response === undefined) continue;
      const held = (): boolean => cluster.nowMs < validUntilMs(session.record);
      await usage.hold({ isExclusive: true, held }, random.between(200, 2_000));
      await stub.call(method === 'lock' ? 'unlock' : 'resign', response, { member });
      break;
    }
    session.stop();
    await stub.call('revoke', { ID: session.id });
  }
}

/** Waits on `members[0]` or, after a failure, on the next member. It releases on any, and does not repeat that. */
export async function contendByHttp(context: ContenderContext, members: readonly TestMember[]): Promise<void> {
  const { cluster, random, usage, ttlMs, stop } = context;
  const stub = new Stub(cluster, random, members);
  for (let member = 0; !stop.aborted; await cluster.sleep(random.between(50, 500))) {
    const lock = await HttpLock.acquire(stub, { name: usage.name, ttlMs, waitMs: 600_000 }, { member, signal: stop });
    member = typeof lock === 'string' ? (member + 1) % members.length : 0;
    if (typeof lock === 'string') continue;
    await usage.hold({ isExclusive: true, held: () => lock.held() }, random.between(200, 2_000));
    await lock.release();
  }
}

export function ignoreExpected(error: unknown): undefined {
  if (!(error instanceof LeaseError) || error.code === 'internal') throw error;
  return undefined;
}
