/** The warnings and timeout messages of waits that cannot end, in simulated time. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { simulated } from '../simulated.ts';

let warnings: string[];
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)));
});
afterEach(() => void vi.restoreAllMocks());

const messageOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'acquired',
    ({ message }) => message,
  );

const acquirers = {
  lock: (client, name, ...args) => client.lock(name, ...args),
  readLock: (client, name, ...args) => client.readLock(name, ...args),
  semaphore: (client, name, options, ...args) => client.semaphore(name, { limit: 1, ...options }, ...args),
  campaign: (client, name) => client.election(name).campaign('me').next(),
};

describe('a foreign key', () => {
  test.each(Object.keys(acquirers))('is reported once by a %s, which acquires when it is deleted', (kind) =>
    simulated(async ({ cluster, client }) => {
      await client.put('invoice/42/total', '9');
      const result = messageOf(acquirers[kind](client, 'invoice/42', {}));
      await cluster.advance('3m');
      expect(warnings).toEqual([expect.stringMatching(/"invoice\/42\/total", which has no lease.*move that key/)]);
      await client.delete('invoice/42/total');
      expect(await result).toBe('acquired');
    }),
  );

  test('is found between other requests, even if it is named like one', () =>
    simulated(async ({ cluster, client, other }) => {
      await other.lock('order');
      await other.put('order/17', 'data');
      const lease = await other.lease({ ttl: '1m' });
      await other.put(`order/${lease.id.toString(16)}`, '', { lease });
      const results = [1, 2, 3].map(() => messageOf(client.lock('order', { timeout: '3s' })));
      await cluster.advance('2s');
      expect(warnings).toEqual([expect.stringContaining('lock "order" is blocked: it waits for the key "order/17"')]);
      for (const result of results) expect(await result).toContain('"order/17", which has no lease');
    }));

  test('is reported if it has a lease but belongs to no lock', () =>
    simulated(async ({ client, other }) => {
      await other.register('shop/10.0.0.1:80', 'up');
      const cause = '"shop/10.0.0.1:80", which belongs to no lock or election';
      expect(await messageOf(client.lock('shop', { timeout: '2s' }))).toContain(cause);
      expect(warnings).toEqual([expect.stringContaining(cause)]);
    }));

  test('is named without the namespace, and with its control characters escaped', () =>
    simulated(async ({ cluster }) => {
      const client = cluster.client({ namespace: 'app/' });
      await client.put('a/\u009b\u202e\n', '');
      await messageOf(client.lock('a', { timeout: '2s' }));
      expect(warnings).toEqual([expect.stringContaining('the key "a/\\u009b\\u202e\\n"')]);
    }));

  test('is not reported if it is newer than the request, nor by a timeout after its deletion', () =>
    simulated(async ({ cluster, client, other }) => {
      await other.lock('a');
      const earlier = messageOf(client.lock('a', { timeout: '20s' }));
      await cluster.advance('100ms');
      await other.put('a/total', '9');
      await cluster.advance('5s');
      expect(warnings).toEqual([]);
      const later = messageOf(client.lock('a', { timeout: '10s' }));
      await cluster.advance('2s');
      expect(warnings).toHaveLength(1);
      await other.delete('a/total');
      for (const result of [earlier, later]) expect(await result).toContain('earlier requests');
    }));
});

describe('a request from a callback', () => {
  test.each([
    ['lock', 'a', 'lock', 'not reentrant'],
    ['lock', 'a', 'readLock', 'not reentrant'],
    ['readLock', 'a', 'lock', 'not reentrant'],
    ['semaphore', 'a', 'semaphore', 'not reentrant'],
    ['lock', 'a', 'campaign', 'not reentrant'],
    ['lock', 'a/b', 'lock', 'not nested'],
    ['readLock', 'a/b', 'readLock', 'not nested'],
  ])('of a %s of %s is rejected if it is a %s of a', (outer, name, inner, remedy) =>
    simulated(async ({ cluster, client }) => {
      let key = '';
      const callback = async (held) => {
        key = Buffer.from(held.key).toString();
        await client.lock('unrelated', () => acquirers[inner](client, 'a', {}));
      };
      const message = await messageOf(acquirers[outer](client, name, {}, callback));
      expect(message).toContain(`would wait forever: it waits for the key "${key}", which is held by the callback`);
      expect(message).toContain(remedy);
      await cluster.advance('1s');
      expect([await client.count({ prefix: 'a/' }), warnings]).toEqual([0, []]);
    }),
  );

  test('names the callback in a short timeout, behind another waiter', () =>
    simulated(async ({ cluster, client, other }) => {
      const message = client.tryLock('a', async () => {
        await cluster.advance('200ms');
        return await messageOf(client.lock('a', { timeout: '300ms' }));
      });
      await cluster.advance('100ms');
      void messageOf(other.lock('a'));
      expect(await message).toContain('held by the callback');
    }));

  test('is rejected if it uses another client of the same cluster', () =>
    simulated(async ({ client, other }) => {
      expect(await client.lock('a', () => messageOf(other.lock('a', { timeout: '6s' })))).toContain(
        'would wait forever',
      );
    }));

  test('is rejected if it is a reader behind a writer that waits for the callback', () =>
    simulated(async ({ cluster, client, other }) => {
      const message = client.readLock('a', async () => {
        await cluster.advance('1s');
        return await messageOf(client.readLock('a', { timeout: '6s' }));
      });
      await cluster.advance('500ms');
      void messageOf(other.lock('a'));
      expect(await message).toContain('would wait forever');
    }));

  test('for a semaphore is rejected only if all holders wait for another slot', () =>
    simulated(async ({ cluster, client }) => {
      const nest = (delay) =>
        client.semaphore('a', { limit: 2 }, async () => {
          await cluster.advance(delay);
          await client.semaphore('a', { limit: 2 });
        });
      const messages = [];
      for (const delay of ['1s', '30s']) void messageOf(nest(delay)).then((message) => messages.push(message));
      await cluster.advance('25s');
      expect(messages).toEqual([]);
      await cluster.advance('15s');
      expect(messages).toEqual([expect.stringContaining('semaphore "a" would wait forever'), 'acquired']);
    }));

  test('is not rejected once that callback has finished or released its lock', () =>
    simulated(async ({ cluster, client, other }) => {
      const started: Promise<string>[] = [];
      const first = client.lock('a', async () => {
        await cluster.advance('1s');
        started.push(messageOf(client.lock('a', { timeout: '30s' })));
        await cluster.advance('3s');
      });
      await cluster.advance('500ms');
      const second = other.lock('a', async (held) => {
        await held.release();
        await client.lock('a', { timeout: '20s' }).catch(({ message }) => started.push(message));
      });
      await Promise.all([first, second]);
      expect(await Promise.all(started)).toEqual(['acquired', expect.stringContaining('earlier requests')]);
      expect(warnings).toEqual([]);
    }));
});

test('contention within one client, also for a nested name, causes no warning', () =>
  simulated(async ({ cluster, client }) => {
    const work = () => cluster.advance('20s');
    const kinds = ['lock', 'lock', 'readLock', 'semaphore', 'lock'];
    await Promise.all([client.lock('a/b', work), ...kinds.map((kind) => acquirers[kind](client, 'a', {}, work))]);
    expect(warnings).toEqual([]);
  }));
