/** `client.lock` with an array of names (V17). */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { sleep } from '../../../src/client/clock.ts';
import { simulated } from '../simulated.ts';

const keyCount = (client) => client.count({ all: true }, { withLocks: true });

test('V17: random sets of nested and similar names do not deadlock', () =>
  simulated(async ({ cluster }) => {
    const names = ['a', 'a/b', 'a-b', 'a/c', 'b', '\uffff', '\u{10000}'];
    const holders = new Set();
    const contend = async (seed) => {
      const [client, random] = [cluster.process().client(), new Prng(seed)];
      for (let round = 0; round < 20; round++) {
        const set = Array.from({ length: random.between(1, 4) }, () => random.pick(names));
        await client.lock(set, { timeout: '1m' }, async () => {
          expect(set.filter((name) => holders.has(name))).toEqual([]);
          for (const name of set) holders.add(name);
          await sleep(cluster.clock, random.between(1, 30));
          for (const name of set) holders.delete(name);
        });
      }
    };
    await Promise.all([1n, 2n, 3n, 4n, 5n].map(contend));
    expect(await keyCount(cluster.client())).toBe(0);
  }));

test('V17: a call that is refused, times out or is cancelled holds nothing when it returns', () =>
  simulated(async ({ cluster, client, other, timed }) => {
    await other.lock('c');
    expect(await client.tryLock(['c', 'b', 'a'])).toBeUndefined();
    expect(await keyCount(other)).toBe(1);
    await expect(client.lock(['c', 'a'], { timeout: 0 })).rejects.toMatchObject({ code: 'timeout' });
    const stop = new AbortController();
    cluster.clock.after(500, () => stop.abort('why'));
    await expect(client.lock(['c', 'a'], { signal: stop.signal })).rejects.toMatchObject({
      code: 'cancelled',
      cause: 'why',
    });
    expect(await other.count({ prefix: 'a/' }, { withLocks: true })).toBe(0);
    // The timeout covers the waits for all names.
    const b = await other.lock('b');
    cluster.clock.after(2_000, () => void b.release());
    const { error, ms } = await timed(client.lock(['a', 'b', 'c'], { timeout: '3s' }));
    expect(error.message).toContain('after 3000 ms waiting for lock "c"');
    expect(ms).toBeLessThan(3_100);
    expect(await keyCount(other)).toBe(1);
  }));

test('closing the client releases the names that an unfinished call holds', () =>
  simulated(async ({ cluster, client, other }) => {
    await other.lock('b');
    const call = client.lock(['a', 'b']).catch((error) => error.code);
    await sleep(cluster.clock, 500);
    await client.close();
    expect(await call).toBe('closed');
    expect(await keyCount(other)).toBe(1);
  }));

test('a call fails if its first name is unlocked while it waits, and starts again after an outage', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const b = await other.lock('b');
    const call = client.lock(['a', 'b']).catch((error) => error);
    await sleep(cluster.clock, 500);
    await other.unlock('a');
    expect(await call).toMatchObject({ code: 'lease_lost', retryable: true, mayHaveApplied: false });
    const second = client.lock(['a', 'b'], { ttl: '3s' });
    await sleep(cluster.clock, 500);
    host.isolate();
    await sleep(cluster.clock, 10_000);
    host.heal();
    await b.release();
    expect(
      (
        await other
          .txn()
          .if((await second).guard)
          .commit()
      ).succeeded,
    ).toBe(true);
  }));

test('the loss of one name aborts the signal, fails the guard and rejects the call', () =>
  simulated(async ({ cluster, client, other }) => {
    const call = client.lock(['a', 'b', 'a'], async (held) => {
      expect(Object.keys(held.tokens)).toEqual(['a', 'b']);
      expect(() => held.token).toThrow('held.tokens[name]');
      const txn = other.txn().if(held.guard);
      await other.unlock('b', { token: held.tokens.b });
      expect((await txn.commit()).succeeded).toBe(false);
      await sleep(cluster.clock, 5_000, held.signal);
      expect([held.signal.aborted, held.held(), await other.count({ prefix: 'a/' }, { withLocks: true })]).toEqual([
        true,
        false,
        1,
      ]);
    });
    await expect(call).rejects.toMatchObject({ code: 'not_held', mayHaveApplied: true });
    expect(await keyCount(other)).toBe(0);
  }));
