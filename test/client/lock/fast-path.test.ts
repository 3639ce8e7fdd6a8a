/** Tests the single-request `tryLock`: the calls that it sends, and its cleanup after lost responses. */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/client.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import type { CallPlan } from '../../../src/client/transport/calls.ts';
import type { CallName } from '../../../src/client/wire/calls.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

/** Replaces the attempts of the call. `send` delivers one without notifying the caller. */
type Attempts = (send: () => Promise<unknown>, onAttempt: (inDoubt: boolean) => void) => Promise<unknown>;

/** Returns the names of the calls from here on. */
function spyOnCalls({ core: { calls } }: Client, attempts?: Attempts): string[] {
  const call = calls.call.bind(calls);
  const sent: string[] = [];
  calls.call = ((name: CallName, request: never, plan: CallPlan, settings: never) => {
    sent.push(name);
    if (name !== 'leasedTxn' || attempts === undefined) return call(name, request, plan, settings);
    return attempts(
      () => call(name, request, { kind: 'once' }),
      (inDoubt) => plan.onAttempt?.(inDoubt),
    );
  }) as typeof calls.call;
  return sent;
}

/** Runs a scenario and checks that no lease remains. */
async function runScenario(
  scenario: (client: Client, other: Client, cluster: TestCluster) => Promise<void>,
): Promise<void> {
  await using cluster = await TestCluster.start({ members: 1 });
  await cluster.until(async () => {
    await cluster.untilLeader();
    await cluster.advance('1s');
    const other = cluster.client();
    const client = cluster.client();
    await scenario(client, other, cluster);
    await Promise.all([client.close(), other.close()]);
    expect(await cluster.client().leases()).toEqual([]);
  });
}

test('a try and a release take one call each', () =>
  runScenario(async (client, _other, cluster) => {
    const sent = spyOnCalls(client);
    const held = await client.tryLock('a', { ttl: '3s' });
    expect(await client.tryLock('a')).toBeUndefined();
    await cluster.advance('7s');
    await held?.release();
    expect(sent).toEqual(['leasedTxn', 'leasedTxn', 'txn']);
  }));

test("its lease is not shared, but the client's own session is used if there is one", () =>
  runScenario(async (client, other) => {
    const tried = await client.tryLock('a');
    await using waited = await client.lock('b');
    await using _third = await client.tryLock('c');
    expect(await other.leases()).toHaveLength(2);
    await tried?.release();
    expect((await client.txn().if(waited.guard).commit()).succeeded).toBe(true);
  }));

test('rounds the TTL like a grant: whole seconds, at least the server minimum', () =>
  runScenario(async (client, other) => {
    const sent = spyOnCalls(client);
    for (const [ttl, seconds] of [
      [300, 2n],
      [300, 2n],
      [2_100, 3n],
    ] as const) {
      await using _held = await client.tryLock('a', { ttl });
      const [{ lease }] = (await other.list({ prefix: 'a/' })).items;
      expect((await other.timeToLive(lease)).grantedTtl).toBe(seconds);
    }
    expect(sent.filter((name) => /^(leasedTxn|leaseGrant)$/.test(name)).join()).toBe('leasedTxn,leaseGrant,leasedTxn');
  }));

test('its guard holds, and a deleted key is reported as not_held', () =>
  runScenario(async (client, other, cluster) => {
    const held = await client.tryLock('a');
    expect(held && (await client.txn().if(held.guard).commit()).succeeded).toBe(true);
    await other.delete({ prefix: 'a/' });
    await cluster.advance('350ms');
    expect(held?.signal.reason).toMatchObject({ code: 'not_held' });
  }));

test('after a lost response, the TTL counts from the attempt that created the lease', () =>
  runScenario(async (_client, _other, cluster) => {
    const process = cluster.process();
    const client = process.client();
    spyOnCalls(client, async (send, onAttempt) => {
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

test.each(['won', 'taken', 'failed'])(
  'deletes the key of a delayed attempt after a try with the result %s',
  (outcome) =>
    runScenario(async (client, other, cluster) => {
      let sendDelayed = (): Promise<unknown> => Promise.resolve();
      spyOnCalls(client, (send, onAttempt) => {
        sendDelayed = send;
        onAttempt(false);
        onAttempt(true);
        return outcome === 'failed'
          ? Promise.reject(new LeaseError('timeout', 'late', { mayHaveApplied: true }))
          : send();
      });
      const blocker = outcome === 'taken' ? await other.lock('a') : undefined;
      const held = await client.tryLock('a').catch(() => undefined);
      expect(held !== undefined).toBe(outcome === 'won');
      await (held ?? blocker)?.release();
      await cluster.advance('500ms');
      await sendDelayed();
      expect(await other.count({ prefix: 'a/' })).toBe(1);
      await cluster.advance('1s');
    }),
);

test('its own key does not block the fallback after a lost response', () =>
  runScenario(async (client) => {
    spyOnCalls(client, async (send) => {
      await send();
      throw new LeaseError('unimplemented', 'no such call', { mayHaveApplied: true });
    });
    await using held = await client.tryLock('a');
    expect(held?.held()).toBe(true);
  }));
