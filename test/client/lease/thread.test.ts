/** `maxBlocked` in virtual time, and its options. `thread-real.test.ts` has real threads. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { systemClock } from '../../../src/client/clock.ts';
import { simulated } from '../simulated.ts';
import { maxBlockedMs, threadScenarios, withThreads } from './thread-scenarios.ts';

function collectWarnings(): string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}

test.each(Object.entries(threadScenarios))('the scenario %s passes', async (_name, scenario) => {
  for (const seed of [1, 2]) await scenario(seed);
});

test('an unlock aborts the signal in the middle of a block, and no other lock is lost with it', () =>
  withThreads(1, async ({ client, rival, main, wait }) => {
    const [unlocked, kept] = [await client.lock('a'), await client.lock('b')];
    const { signal } = unlocked;
    main.pause();
    await rival.unlock('a');
    await wait(1_000);
    expect([signal.aborted, unlocked.held(), kept.held()]).toEqual([true, false, true]);
    expect(signal.reason).toMatchObject({ code: 'not_held', message: expect.stringContaining('an operator ended it') });
    main.resume();
  }));

test('a revocation aborts the signal in the middle of a block, and no other lease is lost with it', () =>
  withThreads(1, async ({ client, rival, main, wait }) => {
    const [revoked, kept] = [await client.lease({ ttl: '5s' }), await client.lease({ ttl: '5s' })];
    const { signal } = revoked;
    let isOtherHeld: boolean | undefined;
    signal.addEventListener('abort', () => (isOtherHeld = kept.held()));
    main.pause();
    await rival.revoke(revoked.id);
    await wait(20_000);
    expect([signal.aborted, isOtherHeld, kept.held()]).toEqual([true, true, true]);
    expect(signal.reason.message).toMatch(/is lost: it was revoked$/);
    await rival.revoke(kept.id);
    await wait(2_000);
    expect(kept.lost).toBe('revoked');
  }));

test('a lease that outlasts a block beyond maxBlocked is kept in the next block', () =>
  withThreads(1, async ({ client, main, wait }) => {
    const lease = await client.lease({ ttl: '15s' });
    for (const blockMs of [maxBlockedMs + 5_000, maxBlockedMs]) {
      main.pause();
      await wait(blockMs);
      main.resume();
      await wait(1_000);
      expect(lease.held()).toBe(true);
    }
  }));

test.each([
  ['a longer block', 60_000, () => {}, /paused for (59|60).*maxBlocked is 30 s; raise it/],
  ['a stopped process', 20_000, ({ worker }) => worker.pause(), /maxBlocked is 30 s, .*the whole process was stopped/],
  [
    'a thread without a member',
    20_000,
    ({ worker }) => worker.isolate(),
    /thread of maxBlocked cannot renew leases: \w/,
  ],
])('the error after %s says what maxBlocked did', (_name, blockMs, inject, message) =>
  withThreads(1, async (threads) => {
    const { signal } = await threads.client.lease({ ttl: '5s' });
    inject(threads);
    threads.main.pause();
    await threads.wait(blockMs);
    expect(signal.reason.message).toMatch(message);
  }),
);

test('a thread that alone reaches no member causes one warning, and takes over again when it does', () =>
  withThreads(1, async ({ client, main, worker, wait }) => {
    const warnings = collectWarnings();
    const lease = await client.lease({ ttl: '5s' });
    worker.isolate();
    await wait(60_000);
    expect(warnings).toEqual([expect.stringContaining('The thread of maxBlocked cannot renew leases')]);
    worker.heal();
    await wait(5_000);
    main.pause();
    await wait(20_000);
    expect(lease.held()).toBe(true);
  }));

test('outages and leader crashes cause no warning about the thread', () =>
  withThreads(1, async ({ cluster, client, main, worker, wait }) => {
    const warnings = collectWarnings();
    const lease = await client.lease({ ttl: '60s' });
    for (let round = 0; round < 3; round++) {
      for (const process of [main, worker]) process.isolate();
      await wait(30_000);
      cluster.heal();
      await wait(10_000);
      cluster.restart(cluster.leader as number);
      await wait(10_000);
    }
    expect([warnings, lease.held()]).toEqual([[], true]);
  }));

test("a test cluster's client accepts maxBlocked, and a pause still stops the whole process", () =>
  simulated(async ({ cluster, host }) => {
    const held = await host.client({ maxBlocked: '60s' }).lock('a', { ttl: '5s' });
    await cluster.advance('20s');
    expect(held.held()).toBe(true);
    host.pause();
    await cluster.advance('6s');
    expect(held.held()).toBe(false);
  }));

test('the error after a pause names maxBlocked if it is not set', () =>
  simulated(async ({ cluster, host, client }) => {
    const { signal } = await client.lock('a', { ttl: '5s' });
    host.pause();
    await cluster.advance('6s');
    expect(signal.reason.message).toContain("new Client({ maxBlocked: '60s' })");
  }));

test.each([
  [{ maxBlocked: 0 }, "{ maxBlocked: '60s' }"],
  [{ maxBlocked: Number.POSITIVE_INFINITY }, 'maxBlocked Infinity is not a duration'],
  [{ maxBlocked: '60' }, 'maxBlocked "60" is not a duration'],
  [{ maxBlocked: true }, 'the option maxBlocked must be milliseconds'],
  [{ maxBlocked: '60s', clock: systemClock }, 'cannot be combined with clock or connect'],
])('%o is refused', (options, message) => {
  expect(() => new Client({ endpoints: ['127.0.0.1:1'], ...options })).toThrow(message);
});
