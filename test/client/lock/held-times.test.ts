/** `heldMs` of `scanLocks`, compared with the times at which the callers got their locks. */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { formatHeld } from '../../../src/client/listing/format.ts';
import { sampleIntervalMs } from '../../../src/server/api/lock/hold-timer.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

/** Members sample as real ones do, but do not learn from their peers. */
async function start(count) {
  let members = [];
  const cluster = await TestCluster.start({ members: count, look: (all) => (members = all) });
  for (const { local } of members) local.clock.every(sampleIntervalMs, () => void local.holdTimer.sample());
  await cluster.advance('2s');
  return cluster;
}

async function holders(cluster, client) {
  return (await cluster.until(Array.fromAsync(client.scanLocks()))).flatMap((lock) => lock.holders);
}

test.each([
  [1n, false],
  [3n, true],
])('it counts from the grant for every mode, across elections (seed %i, compactions: %s)', async (seed, compacts) => {
  await using cluster = await start(3);
  const client = cluster.client({ namespace: 'app/' });
  const random = new Prng(seed);
  const nowMs = () => cluster.clock.monotonicMs();
  const calls = new Map();
  const seen = { waited: 0, bounded: 0 };
  for (let step = 0; step < 60; step++) {
    if (calls.size > 3 && random.between(0, 9) < 5) {
      const [label, { held, stop }] = random.pick([...calls].slice(0, 5));
      calls.delete(label);
      if (held === undefined) stop.abort();
      else await cluster.until(held.release());
    } else {
      const [label, stop] = [String(step), new AbortController()];
      const call = { stop, askedMs: nowMs() };
      calls.set(label, call);
      const method = random.pick(['lock', 'readLock', 'readLock', 'semaphore', 'semaphore', 'semaphore']);
      const options = { label, ttl: '10m', signal: stop.signal, limit: method === 'semaphore' ? 2 : undefined };
      client[method](random.pick(['a', 'a', 'a/b']), options).then(
        (held) => Object.assign(call, { held, grantedMs: nowMs() }),
        () => {},
      );
    }
    await cluster.advance('5s');
    if (step % 20 === 10) {
      cluster.isolate(cluster.leader);
      await cluster.advance('4s');
      cluster.heal();
      await cluster.advance('4s');
    }
    if (compacts && step % 7 === 0) {
      await cluster.until(client.put('k', '').then(({ revision }) => client.compact(revision)));
    }
    for (const { label, heldMs, isHeldLowerBound } of await holders(cluster, client)) {
      const { askedMs, grantedMs } = calls.get(label);
      const trueMs = nowMs() - grantedMs;
      // The caller learns of the grant slightly late.
      expect(heldMs, label).toBeLessThan(trueMs + 100);
      if (!isHeldLowerBound) expect(heldMs, label).toBeGreaterThan(0.98 * trueMs - 3_000);
      if (isHeldLowerBound) seen.bounded++;
      else if (grantedMs - askedMs > 4_000) seen.waited++;
    }
  }
  expect([seen.waited > 10, seen.bounded > 0]).toEqual([true, compacts]);
});

test("a key that Go's mutex uses again counts from its latest grant, and not while other keys may block it", async () => {
  await using cluster = await start(1);
  const client = cluster.client();
  const { id: lease } = await cluster.until(client.session({ ttl: '1h' }));
  const key = `go/${lease.toString(16)}`;
  const after = async (work) => {
    await cluster.until(work);
    await cluster.advance('20s');
    return (await holders(cluster, client)).map(formatHeld).join();
  };
  expect(await after(client.put(key, '', { lease }))).toMatch(/^(19|20)s$/);
  await after(client.delete(key));
  const held = await cluster.until(client.lock('go'));
  expect(await after(client.put(key, '', { lease }))).toMatch(/^(19|20)s$/);
  expect(await after(held.release())).toMatch(/^(19|20)s$/);
  await after(client.delete(key).then(() => client.put('go/data', '')));
  expect(await after(client.put(key, '', { lease }))).toBe('>=0s');
  expect(await after(client.delete('go/data'))).toMatch(/^>=(19|20)s$/);
});

test('a holder that has released since the listing began is reported with the length of its hold', async () => {
  await using cluster = await start(1);
  const client = cluster.client();
  for (const name of ['a', 'b']) await cluster.until(client.lock(name));
  const held = await cluster.until(client.lock('c'));
  await cluster.advance('10s');
  const scan = client.scanLocks({ pageSize: 1 });
  await cluster.until(scan.next());
  await cluster.until(held.release());
  await cluster.advance('1m');
  const [b, c] = (await cluster.until(Array.fromAsync(scan))).map((lock) => lock.holders[0].heldMs);
  expect([b > 67_000, c > 7_000, c < 10_100]).toEqual([true, true, true]);
});

test('a member that was cut off during a grant reports a lower bound', async () => {
  await using cluster = await start(3);
  const follower = (cluster.leader + 1) % 3;
  const client = cluster.client({ endpoints: [cluster.endpoints[cluster.leader]] });
  cluster.isolate(follower);
  await cluster.until(client.lock('a'));
  await cluster.advance('30s');
  cluster.heal();
  await cluster.advance('10s');
  const [holder] = await holders(cluster, cluster.client({ endpoints: [cluster.endpoints[follower]] }));
  expect(holder).toMatchObject({ heldMs: expect.toSatisfy((ms) => ms < 10_100), isHeldLowerBound: true });
});

test.each([
  [59_999, '59s'],
  [303_000, '5m03s'],
  [3_660_000, '1h01m'],
  [198_000_000, '2d07h'],
])('%i ms are shown as %s', (heldMs, text) => {
  expect(formatHeld({ heldMs })).toBe(text);
});
