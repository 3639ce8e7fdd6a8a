/** Tests of jobs, several names, `maxHold` and `unlock` that must pass on any server: leasehold's and etcd's. */
import { once } from 'node:events';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { systemClock } from '../../../src/client/clock.ts';
import type { LockFixture } from './fixture.ts';

export function testLockCalls(fixture: () => LockFixture): void {
  test('three instances that call one after the other run a job once', async () => {
    const results = [];
    for (const label of ['a', 'b', 'c']) {
      results.push(
        await fixture()
          .client({ label })
          .once('report', { cron: '@yearly', timeZone: 'UTC' }, () => label),
      );
    }
    expect(results.map((result) => result.value ?? result.reason)).toEqual(['a', 'succeeded', 'succeeded']);
    expect(results[2].lastRun).toMatchObject({ result: 'succeeded', host: hostname(), pid: process.pid, label: 'a' });
  });

  test('three instances with a schedule run each time once, and repeat a failure', async () => {
    const runs = [];
    const job = ({ occurrence, attempt }) => {
      runs.push([Date.parse(occurrence), attempt]);
      if (runs.length === 1) throw new Error('disk full');
    };
    const options = { cron: '* * * * * *', catchUp: '1h', attempts: 2, onError: () => {} };
    const schedules = await Promise.all([1, 2, 3].map(() => fixture().client().schedule('ticks', options, job)));
    await vi.waitUntil(() => runs.length >= 4, { timeout: 30_000 });
    await Promise.all(schedules.map((schedule) => schedule.close()));
    const [[firstMs]] = runs;
    expect(runs).toEqual(runs.map((_, i) => [firstMs + Math.max(0, i - 1) * 1_000, i === 1 ? 2 : 1]));
  });

  test('a clock that is behind neither repeats a period nor misses the next', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    const everyMs = 3_000;
    await sleep(everyMs - (Date.now() % everyMs));
    const [correct, behind] = [0, 5].map((periods) =>
      fixture().client({ clock: { ...systemClock, wallMs: () => Date.now() - periods * everyMs } }),
    );
    const first = await correct.once('skewed', { every: `${everyMs}ms` }, () => {});
    expect((await behind.once('skewed', { every: `${everyMs}ms` }, () => {})).ran).toBe(false);
    await sleep(everyMs + 1_100);
    const second = await behind.once('skewed', { every: `${everyMs}ms` }, () => {});
    expect([first.ran, second.ran]).toEqual([true, true]);
    expect(second.occurrence > first.occurrence).toBe(true);
    warn.mockRestore();
  });

  test('a holder that hangs loses its lock after maxHold', async () => {
    const hanging = fixture()
      .client()
      .lock('hang', { maxHold: 300 }, () => new Promise(() => {}));
    const rejected = expect(hanging).rejects.toMatchObject({ code: 'not_held', mayHaveApplied: true });
    await expect.poll(async () => (await fixture().keys('hang')).length, { interval: 5 }).toBe(1);
    await fixture()
      .client()
      .lock('hang', { timeout: '10s' }, () => {});
    await rejected;
  });

  test('unlock names the holder, who learns of it, and a token releases no successor', async () => {
    const [holder, operator] = [fixture().client({ namespace: 'n/' }), fixture().client({ namespace: 'n/' })];
    const first = await holder.lock('deploy', { label: 'first' });
    const waiting = holder.lock('deploy');
    await fixture().waitForQueue('n/deploy', 2);
    const aborted = once(first.signal, 'abort');
    expect(await operator.unlock('deploy')).toMatchObject([{ token: first.token, label: 'first', pid: process.pid }]);
    await aborted;
    const second = await waiting;
    expect(await operator.unlock('deploy', { token: first.token })).toEqual([]);
    expect((await operator.txn().if(second.guard).commit()).succeeded).toBe(true);
    expect(await operator.unlock('deploy', { token: String(second.token) })).toHaveLength(1);
  });

  // On etcd, the Lock service is Go's `concurrency.Mutex`.
  test('V17: random sets of names, beside the Lock service on single names, neither deadlock nor overlap', async () => {
    const names = ['s1', 's2', 's3', 's4', 's5'];
    const holders = new Set<string>();
    const tokens = new Map<string, bigint>();
    const hold = async (held: readonly string[], random: Prng): Promise<void> => {
      expect(held.filter((name) => holders.has(name))).toEqual([]);
      for (const name of held) holders.add(name);
      await sleep(random.between(0, 3));
      for (const name of held) holders.delete(name);
    };
    const lockSets = async (index: number): Promise<void> => {
      const [client, random] = [fixture().client(), new Prng(BigInt(index))];
      for (let round = 0; round < 15; round++) {
        const set = Array.from({ length: random.between(2, 4) }, () => random.pick(names));
        await client[random.chance(0.2) ? 'tryLock' : 'lock'](set, (held) => {
          for (const [name, token] of Object.entries(held.tokens)) {
            expect(token).toBeGreaterThan(tokens.get(name) ?? 0n);
            tokens.set(name, token);
          }
          return hold(set, random);
        });
      }
    };
    const lockSingles = async (lease: number): Promise<void> => {
      const random = new Prng(BigInt(lease));
      await fixture().call('Lease/LeaseGrant', { ID: lease, TTL: 60 });
      for (let round = 0; round < 25; round++) {
        const name = random.pick(names);
        const { key } = await fixture().call('Lock/Lock', { name, lease }, 30_000);
        await hold([name], random);
        await fixture().call('Lock/Unlock', { key: String(key) });
      }
    };
    await Promise.all([...[1, 2, 3, 4].map(lockSets), ...[0x7101, 0x7102].map(lockSingles)]);
    expect(tokens.size).toBe(names.length);
    for (const name of names) expect(await fixture().keys(name)).toEqual([]);
  });
}
