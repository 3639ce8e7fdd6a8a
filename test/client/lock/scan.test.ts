/** `scanLocks`, compared with what the callers of the locks see. */
import { hostname } from 'node:os';
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { simulated } from '../simulated.ts';

async function list(client, options = {}) {
  const locks = [];
  for await (const lock of client.scanLocks(options)) locks.push(lock);
  return locks;
}

test.each([1n, 2n, 3n])('lists as holders exactly the calls that have acquired, with nested names (seed %i)', (seed) =>
  simulated(async ({ cluster, client, other }) => {
    const random = new Prng(seed);
    const calls = new Set();
    for (let step = 0; step < 80; step++) {
      const holders = [...calls].filter(({ held }) => held);
      if (holders.length > 0 && random.between(0, 4) < 2) {
        const call = random.pick(holders);
        calls.delete(call);
        await call.held.release();
      } else {
        const call = { name: random.pick(['a', 'a', 'a/0', 'a/z', 'a/z/1', 'a-b', 'ab', 'é/']), label: String(step) };
        calls.add(call);
        const method = random.pick(['lock', 'readLock', 'semaphore']);
        client[method](call.name, { label: call.label, limit: method === 'semaphore' ? 2 : undefined }).then(
          (held) => (call.held = held),
          () => {},
        );
      }
      await cluster.advance(200);
      const prefix = random.pick(['', 'a', 'a/', 'a/z', 'a/s']);
      const listed = (await list(other, { prefix, pageSize: random.pick([1, 3, 100]) })).flatMap(
        ({ name, holders, waiters }) => [
          ...holders.map(({ label, token }) => `${name} ${label} ${token}`),
          ...waiters.map(({ label }) => `${name} ${label} waits`),
        ],
      );
      const expected = [...calls].filter(({ name }) => `${name}/`.startsWith(prefix));
      expect(listed.sort()).toEqual(
        expected.map(({ name, label, held }) => `${name} ${label} ${held?.token ?? 'waits'}`).sort(),
      );
    }
  }),
);

test('identifies holders within a namespace, and leaves out other leased keys', () =>
  simulated(async ({ cluster, other }) => {
    const client = cluster.client({ namespace: 'app/', label: 'billing' });
    await other.lock('outside');
    await client.tryLock('a', { ttl: '30s' });
    await client.semaphore('b', { limit: 3, label: 'x'.repeat(1_000) });
    await client.election('c').campaign('{"host":"h","pid":3}').next();
    await client.register('workers/7', 'here');
    await client.registry({ format: 'go-zero' }).register('users', { addr: 'host:80' });
    const process = { host: hostname(), pid: globalThis.process.pid };
    expect(await list(client)).toMatchObject([
      { name: 'a', kind: 'lock', holders: [{ ...process, label: 'billing', remaining: 29_000 }] },
      { name: 'b', kind: 'semaphore', limit: 3, holders: [{ ...process, label: 'x'.repeat(200) }] },
      { name: 'c', kind: 'election', holders: [{ label: '{"host":"h","pid":3}' }] },
    ]);
  }));

test("the list names older data only for a holder that may be Go's mutex", () =>
  simulated(async ({ client }) => {
    await client.put('order/42/status', 'paid');
    await client.lock('order/42', async () => {
      expect(await list(client)).toMatchObject([{ holders: [{}], waiters: [], blockedBy: undefined }]);
    });
    const lease = await client.lease({ ttl: '1m' });
    await client.put(`order/42/${lease.id.toString(16)}`, '', { lease });
    expect(await list(client)).toMatchObject([{ holders: [{}], waiters: [], blockedBy: 'order/42/status' }]);
  }));
