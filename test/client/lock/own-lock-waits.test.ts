/** Requests that wait for the lock of their own callback, in simulated time. */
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

describe('a request from a callback', () => {
  test.each([
    ['lock', 'lock'],
    ['lock', 'readLock'],
    ['readLock', 'lock'],
    ['semaphore', 'semaphore'],
    ['lock', 'campaign'],
  ])('of a %s is rejected if it is a %s of the same name', (outer, inner) =>
    simulated(async ({ cluster, client }) => {
      let key = '';
      const callback = async (held) => {
        key = Buffer.from(held.key).toString();
        await client.lock('unrelated', () => acquirers[inner](client, 'a', {}));
      };
      const message = await messageOf(acquirers[outer](client, 'a', {}, callback));
      expect(message).toContain(`would wait forever: it waits for the key "${key}", which is held by the callback`);
      expect(message).toContain('not reentrant');
      await cluster.advance('1s');
      expect([await client.count({ prefix: 'a/' }, { withLocks: true }), warnings]).toEqual([0, []]);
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
      expect(await Promise.all(started)).toEqual(['acquired', expect.stringContaining('it is held by')]);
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
