/** The option `maxHold`, and `client.unlock`. */
import { expect, test } from 'vitest';
import { sleep } from '../../../src/client/clock.ts';
import { simulated } from '../simulated.ts';

const hang = () => new Promise(() => {});

test.each([
  ['lock', 'a', {}],
  ['tryLock', 'a', {}],
  ['readLock', 'a', {}],
  ['semaphore', 'a', { limit: 2 }],
  ['lock', ['a', 'b'], {}],
])('%s(%j) passes on after maxHold, although its callback hangs', (method, name, options) =>
  simulated(async ({ client, other, timed }) => {
    let signal: AbortSignal;
    const call = client[method](name, { ...options, maxHold: '1m' }, (held) => {
      ({ signal } = held);
      return hang();
    });
    const { error, ms } = await timed(call);
    expect(error).toMatchObject({ code: 'not_held', mayHaveApplied: true, retryable: false });
    expect(signal.reason.message).toContain('maxHold of 60000 ms');
    expect(Math.floor(ms / 100)).toBe(600);
    expect(await other.count({ all: true }, { withLocks: true })).toBe(0);
  }),
);

test('maxHold counts from the acquisition, and leaves other locks of the session held', () =>
  simulated(async ({ cluster, client, other, timed }) => {
    const session = await client.session();
    const [kept, blocker] = [await client.lock('kept', { session }), await other.lock('a')];
    cluster.clock.after(5_000, () => void blocker.release());
    const held = await client.lock('a', { session, maxHold: '2s' });
    expect((await timed(other.lock('a'))).ms).toBeGreaterThanOrEqual(2_000);
    expect([held.held(), kept.held()]).toEqual([false, true]);
    await expect(held.release()).rejects.toMatchObject({ code: 'not_held' });
  }));

test('held() is false after a pause beyond maxHold, before any timer has fired', () =>
  simulated(async ({ cluster, host, client }) => {
    const held = await client.lock('a', { ttl: '1h', maxHold: '2s' });
    host.pause();
    await sleep(cluster.clock, 3_000);
    expect(held.held()).toBe(false);
    host.resume();
  }));

test('a hanging callback whose lock was unlocked is abandoned after maxHold too, and leaves no timer', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const call = client.lock('a', { maxHold: '5s' }, () => other.unlock('a').then(hang));
    await expect(call).rejects.toThrow('an operator ended it');
    expect(await client.lock('a', { maxHold: '1h' }, () => 'done')).toBe('done');
    await client.close();
    await sleep(cluster.clock, 100);
    expect(host.pending).toBe(0);
  }));

test('unlock releases all holders of a semaphore, but no waiter and no nested name', () =>
  simulated(async ({ cluster, client, other }) => {
    const holders = [await client.semaphore('s', { limit: 2 }), await client.semaphore('s', { limit: 2 })];
    const waiter = client.semaphore('s', { limit: 2 });
    await sleep(cluster.clock, 100);
    const nested = await client.lock('s/1');
    expect(await other.unlock('s', { token: holders[1].token + 1n })).toEqual([]);
    expect((await other.unlock('s')).map(({ token }) => token)).toEqual(holders.map(({ token }) => token));
    await sleep(cluster.clock, 1_000);
    expect([...holders, await waiter, nested].map((held) => held.held())).toEqual([false, false, true, true]);
  }));

test("unlock ends a leader's term, and observers see no other value", () =>
  simulated(async ({ cluster, client, other }) => {
    const { value: term } = await client.election('e').campaign('me').next();
    const watch = other.watch({ prefix: 'e/' }, { from: term.token + 1n });
    expect(await other.unlock('e')).toMatchObject([{ label: 'me' }]);
    expect((await watch[Symbol.asyncIterator]().next()).value.type).toBe('delete');
    await sleep(cluster.clock, 100);
    expect(term.held()).toBe(false);
  }));

test('maxHold ends a call soon also during an outage', () =>
  simulated(async ({ host, client, timed }) => {
    const { ms } = await timed(client.lock('a', { maxHold: '1s' }, () => host.isolate() ?? hang()));
    expect(ms).toBeLessThan(2_100);
  }));

test('a listener of the signal may call release', () =>
  simulated(async ({ client }) => {
    const callback = (held) => held.signal.addEventListener('abort', () => void held.release().catch(() => {}));
    await expect(client.lock('a', callback)).resolves.toBeUndefined();
  }));
