/** `tryLock` in one call, with members in memory: what it sends, and what is left when answers are lost. */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/client.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import type { CallPlan } from '../../../src/client/transport/calls.ts';
import type { CallName } from '../../../src/client/wire/schema.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

/** Stands in for the attempts of the call: `send` delivers one, and tells the caller nothing. */
type Attempts = (send: () => Promise<unknown>, onAttempt: (inDoubt: boolean) => void) => Promise<unknown>;

/** Returns the names of the calls from here on. */
function overhear({ core: { calls } }: Client, attempts?: Attempts): string[] {
  const call = calls.call.bind(calls);
  const asked: string[] = [];
  calls.call = ((name: CallName, request: never, plan: CallPlan, settings: never) => {
    asked.push(name);
    if (name !== 'leasedTxn' || attempts === undefined) return call(name, request, plan, settings);
    return attempts(
      () => call(name, request, { kind: 'once' }),
      (inDoubt) => plan.onAttempt?.(inDoubt),
    );
  }) as typeof calls.call;
  return asked;
}

/** No lease may be left afterwards. */
async function scene(play: (client: Client, other: Client, cluster: TestCluster) => Promise<void>): Promise<void> {
  await using cluster = await TestCluster.start({ members: 1 });
  await cluster.until(async () => {
    await cluster.untilLeader();
    await cluster.advance('1s');
    const other = cluster.client();
    await play(cluster.client(), other, cluster);
    expect(await other.leases()).toEqual([]);
  });
}

test('a try is one call, won or not, and so is the release', () =>
  scene(async (client, _other, cluster) => {
    const asked = overhear(client);
    const held = await client.tryLock('a', { ttl: '3s' });
    expect(await client.tryLock('a')).toBeUndefined();
    await cluster.advance('7s');
    await held?.release();
    expect(asked).toEqual(['leasedTxn', 'leasedTxn', 'txn']);
  }));

test("its lease is not shared, but the client's own session is used if there is one", () =>
  scene(async (client, other) => {
    const tried = await client.tryLock('a');
    await using waited = await client.lock('b');
    await using _third = await client.tryLock('c');
    expect(await other.leases()).toHaveLength(2);
    await tried?.release();
    expect((await client.txn().if(waited.guard).commit()).succeeded).toBe(true);
  }));

test('its TTL is that of a grant: whole seconds, and the least of the members', () =>
  scene(async (client, other) => {
    const asked = overhear(client);
    for (const [ttl, seconds] of [
      [300, 2n],
      [300, 2n],
      [2_100, 3n],
    ] as const) {
      await using _held = await client.tryLock('a', { ttl });
      const [lease = 0n] = await other.leases();
      expect((await other.timeToLive(lease)).grantedTtl).toBe(seconds);
    }
    expect(asked.filter((name) => /^(leasedTxn|leaseGrant)$/.test(name)).join()).toBe(
      'leasedTxn,leaseGrant,leaseGrant,leasedTxn',
    );
  }));

test('its guard holds, and a key that somebody deletes is `not_held`', () =>
  scene(async (client, other, cluster) => {
    const held = await client.tryLock('a');
    expect(held && (await client.txn().if(held.guard).commit()).succeeded).toBe(true);
    await other.delete({ prefix: 'a/' });
    await cluster.advance('100ms');
    expect(held?.signal.reason).toMatchObject({ code: 'not_held' });
  }));

test('after a lost answer its TTL counts from the attempt that made the lease', () =>
  scene(async (_client, _other, cluster) => {
    const process = cluster.process();
    const client = process.client();
    overhear(client, async (send, onAttempt) => {
      onAttempt(false);
      await send();
      await cluster.advance('1s');
      onAttempt(true);
      return await send();
    });
    const held = await client.tryLock('a', { ttl: '9s' });
    process.pause();
    await cluster.advance('8200ms');
    process.resume();
    expect(held?.held()).toBe(false);
  }));

test.each(['won', 'taken', 'failed'])('an attempt that arrives after a try that was %s: its key goes', (how) =>
  scene(async (client, other, cluster) => {
    let late = (): Promise<unknown> => Promise.resolve();
    overhear(client, (send, onAttempt) => {
      late = send;
      onAttempt(false);
      onAttempt(true);
      return how === 'failed' ? Promise.reject(new LeaseError('timeout', 'late', { mayHaveApplied: true })) : send();
    });
    const gate = how === 'taken' ? await other.lock('a') : undefined;
    const held = await client.tryLock('a').catch(() => undefined);
    expect(held !== undefined).toBe(how === 'won');
    await (held ?? gate)?.release();
    await cluster.advance('500ms');
    await late();
    expect(await other.count({ prefix: 'a/' })).toBe(1);
    await cluster.advance('1s');
  }),
);

test('a lost answer, and then a member without the call: its own key is not in its way', () =>
  scene(async (client) => {
    overhear(client, async (send) => {
      await send();
      throw new LeaseError('unimplemented', 'no such call', { mayHaveApplied: true });
    });
    await using held = await client.tryLock('a');
    expect(held?.held()).toBe(true);
  }));
