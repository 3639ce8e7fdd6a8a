/** Tests acquiring, trying, holding, releasing and cancelling locks. */
import { getEventListeners } from 'node:events';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Held } from '../../../src/client/client.ts';
import { systemClock } from '../../../src/client/clock.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { toInt64 } from '../../../src/server/api/wire/int64.ts';
import type { Fields } from '../../server/api/plain-call.ts';
import { hang, intercept, LockFixture, latch, lostResponse, txnPath } from './fixture.ts';

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start();
});
afterEach(() => fixture.closeClients());
afterAll(() => fixture.stop());

/** Whether the compares hold, as the cluster sees it. */
async function guardHolds(held: Held, compare = held.guard.compare): Promise<boolean> {
  const sent: Fields[] = compare.map(({ result = 0, target = 0, key, createRevision, lease }) => ({
    result,
    target,
    key: key ?? '',
    ...(createRevision === undefined || createRevision === null ? {} : { createRevision: toInt64(createRevision) }),
    ...(lease === undefined || lease === null ? {} : { lease: toInt64(lease) }),
  }));
  return (await fixture.call('KV/Txn', { compare: sent }))['succeeded'] === true;
}

describe('a lock', () => {
  test('is held under a key in the etcd layout while the callback runs', async () => {
    const before = await fixture.leases();
    const client = fixture.client();
    const result = await client.lock('body', { ttl: '10s' }, async (held) => {
      const [key, ...more] = await fixture.keys('body');
      expect(more).toEqual([]);
      expect(key?.key).toMatch(/^body\/[0-9a-f]+-1$/);
      expect(held.token).toBe(BigInt(key?.createRevision ?? 0));
      expect(new TextDecoder().decode(held.key)).toBe(key?.key);
      expect(held.held()).toBe(true);
      expect(held.signal.aborted).toBe(false);
      expect(await guardHolds(held)).toBe(true);
      return 'done';
    });
    expect(result).toBe('done');
    expect(await fixture.keys('body')).toEqual([]);
    await fixture.expectNoNewLeases(before);
  });

  test('is granted in arrival order with increasing tokens', async () => {
    const clients = [fixture.client(), fixture.client(), fixture.client()];
    const blocker = await fixture.client().lock('order');
    const order: number[] = [];
    const tokens: bigint[] = [];
    const work: Promise<unknown>[] = [];
    for (let position = 0; position < 12; position++) {
      const client = clients[position % 3];
      work.push(
        (client as (typeof clients)[0]).lock('order', async ({ token }) => {
          order.push(position);
          tokens.push(token);
          expect((await fixture.keys('order'))[0]?.createRevision).toBe(Number(token));
        }),
      );
      await fixture.waitForQueue('order', position + 2);
    }
    await blocker.release();
    await Promise.all(work);
    expect(order).toEqual([...order.keys()]);
    expect(tokens).toEqual([...tokens].sort((a, b) => Number(a - b)));
    expect(new Set(tokens).size).toBe(12);
    await fixture.waitForQueue('order', 0);
  });

  test('is released on disposal and when the callback throws', async () => {
    const client = fixture.client();
    {
      await using held = await client.lock('block');
      expect(held.held()).toBe(true);
    }
    expect(await fixture.keys('block')).toEqual([]);
    const error = new Error('mine');
    const failed = client.lock('block', async (held) => {
      await fixture.call('KV/DeleteRange', { key: held.key });
      throw error;
    });
    await expect(failed).rejects.toBe(error);
  });

  test('works under a namespace', async () => {
    const client = fixture.client({ namespace: 'app/' });
    await client.lock('spaced', async (held) => {
      expect((await fixture.keys('app/spaced'))[0]?.key).toBe(`app/${new TextDecoder().decode(held.key)}`);
      expect(await guardHolds(held)).toBe(true);
      expect(await client.tryLock('spaced')).toBeUndefined();
    });
    expect(await fixture.keys('app/spaced')).toEqual([]);
  });

  test('rejects invalid names and options before sending anything', async () => {
    const client = fixture.client({ connect: intercept(() => Promise.reject(new Error('unexpected request'))) });
    await expect(client.lock('')).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(client.lock('x', { ttl: 'soon' })).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(client.tryLock('x', { timeout: 'soon' })).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(client.lock('x', { signal: AbortSignal.abort('why') })).rejects.toMatchObject({
      code: 'cancelled',
      cause: 'why',
    });
  });
});

describe('tryLock', () => {
  test('acquires a free lock, and leaves no key if it is taken', async () => {
    const [one, two] = [fixture.client(), fixture.client()];
    const held = await one.tryLock('try');
    expect(held?.held()).toBe(true);
    expect(await two.tryLock('try')).toBeUndefined();
    expect(await fixture.keys('try')).toHaveLength(1);
    await held?.release();
    await using second = await two.tryLock('try');
    expect(second?.token).toBeGreaterThan(held?.token ?? 0n);
  });

  test('succeeds for exactly one of many concurrent callers', async () => {
    const before = await fixture.leases();
    const clients = [fixture.client(), fixture.client(), fixture.client()];
    const tries = await Promise.all(clients.flatMap((client) => [1, 2, 3].map(() => client.tryLock('race'))));
    const won = tries.filter((held) => held !== undefined);
    expect(won).toHaveLength(1);
    await won[0]?.release();
    await Promise.all(clients.map((client) => client.close()));
    await fixture.expectNoNewLeases(before);
  });

  test('succeeds although its first response is lost', async () => {
    let txns = 0;
    const client = fixture.client({
      connect: intercept((path, forward) => {
        if (!path.endsWith('.KV/Txn')) return undefined;
        return forward().then((response) => (++txns === 1 ? Promise.reject(lostResponse()) : response));
      }),
    });
    const held = await client.tryLock('again');
    expect(held?.held()).toBe(true);
    // The second finds the key, and the third reads its position.
    expect(txns).toBe(3);
    await held?.release();
    expect(await fixture.keys('again')).toEqual([]);
  });
});

test('a failed tryLock deletes the key of a delayed earlier attempt', async () => {
  const late = latch();
  let txns = 0;
  let arrived: Promise<unknown> = Promise.resolve();
  const client = fixture.client({
    connect: intercept((path, forward, options) => {
      if (path !== txnPath || ++txns !== 1) return undefined;
      arrived = late.opened.then(() => forward({ ...options, timeoutMs: 10_000 }));
      return Promise.reject(lostResponse());
    }),
  });
  await using session = await client.session();
  const blocker = await fixture.client().lock('no');
  expect(await client.tryLock('no', { session })).toBeUndefined();
  await expect.poll(() => txns).toBe(3);
  await blocker.release();
  late.open();
  await arrived;
  expect(await fixture.keys('no')).toHaveLength(1);
  await fixture.waitForQueue('no', 0);
  expect(session.held()).toBe(true);
});

describe('a session', () => {
  test('holds many locks, but is not reentrant', async () => {
    const before = await fixture.leases();
    const client = fixture.client();
    await using session = await client.session({ ttl: '10s' });
    const [a, b] = [await client.lock('a', { session }), await client.lock('b', { session })];
    expect(await fixture.leasesSince(before)).toEqual([session.id]);
    expect(await client.tryLock('a', { session })).toBeUndefined();
    const again = client.lock('a', { session });
    await fixture.waitForQueue('a', 2);
    await a.release();
    const second = await again;
    expect(second.token).toBeGreaterThan(a.token);
    expect(await fixture.keys('a')).toHaveLength(1);
    await session.close();
    for (const held of [second, b]) {
      expect(held.held()).toBe(false);
      expect(held.signal.reason).toMatchObject({ code: 'lease_lost' });
    }
    expect(await fixture.keys('a')).toEqual([]);
    await expect(client.lock('a', { session })).rejects.toMatchObject({ code: 'lease_lost' });
  });

  test('is shared per TTL if implicit, and revoked with its client after its last use', async () => {
    const before = await fixture.leases();
    const client = fixture.client();
    const held = await Promise.all(['a', 'b', 'c'].map((name) => client.lock(name, { ttl: '20s' })));
    const other = await client.lock('d', { ttl: '30s' });
    expect(await fixture.leasesSince(before)).toHaveLength(2);
    await other.release();
    for (const [i, each] of held.entries()) {
      await each.release();
      expect(await fixture.keys(['a', 'b', 'c'][i] as string)).toEqual([]);
    }
    expect(await fixture.leasesSince(before)).toHaveLength(2);
    await client.close();
    expect(await fixture.leasesSince(before)).toEqual([]);
  });

  test('fails its waiters immediately when revoked, and leaves no key', async () => {
    const client = fixture.client();
    const blocker = await fixture.client().lock('death');
    const session = await client.session();
    const waiting = client.lock('death', { session });
    waiting.catch(() => {});
    await fixture.waitForQueue('death', 2);
    await session.revoke();
    await expect(waiting).rejects.toMatchObject({ code: 'lease_lost' });
    await fixture.waitForQueue('death', 1);
    await blocker.release();
  });

  test('is replaced after an external revoke, which loses its lock', async () => {
    const before = await fixture.leases();
    const client = fixture.client();
    const held = await client.lock('unknown');
    for (const id of await fixture.leasesSince(before)) await fixture.client().revoke(id);
    await expect.poll(() => held.signal.aborted).toBe(true);
    expect(held.held()).toBe(false);
    await expect(held.release()).rejects.toMatchObject({ code: expect.stringMatching(/not_held|lease_lost/) });
    const next = await client.lock('unknown').catch(() => client.lock('unknown'));
    expect(next.token).toBeGreaterThan(held.token);
    await next.release();
  });
});

describe('an abandoned wait', () => {
  test('leaves no key after a signal or timeout, and later waiters advance', async () => {
    const before = await fixture.leases();
    const client = fixture.client();
    const blocker = await fixture.client().lock('leave');
    const stop = new AbortController();
    const cancelled = client.lock('leave', { signal: stop.signal });
    await fixture.waitForQueue('leave', 2);
    const behind = client.lock('leave');
    await fixture.waitForQueue('leave', 3);
    const late = client.lock('leave', { timeout: 50 });
    await expect(late).rejects.toMatchObject({ code: 'timeout', mayHaveApplied: false });
    stop.abort('enough');
    await expect(cancelled).rejects.toMatchObject({ code: 'cancelled', cause: 'enough' });
    await fixture.waitForQueue('leave', 2);
    await blocker.release();
    await (await behind).release();
    await fixture.waitForQueue('leave', 0);
    await fixture.closeClients();
    await fixture.expectNoNewLeases(before);
  });

  test('revokes a session that is granted afterwards', async () => {
    const before = await fixture.leases();
    const requested = latch();
    const response = latch();
    const client = fixture.client({
      connect: intercept((path, forward) => {
        if (!path.endsWith('LeaseGrant')) return undefined;
        requested.open();
        return forward().then(async (bytes) => {
          await response.opened;
          return bytes;
        });
      }),
    });
    const stop = new AbortController();
    const waiting = client.lock('early', { signal: stop.signal });
    await requested.opened;
    stop.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'cancelled' });
    await expect.poll(() => fixture.leasesSince(before), { timeout: 5_000 }).toHaveLength(1);
    response.open();
    await fixture.expectNoNewLeases(before);
    expect(await fixture.keys('early')).toEqual([]);
  });

  test('returns immediately when no member is reachable', async () => {
    let isDown = false;
    const requested = latch();
    const client = fixture.client({
      connect: (endpoint) => {
        const channel = intercept((path, forward) => {
          if (isDown) return Promise.reject(new CallFailure(grpcCodes.unavailable, 'down', false));
          if (!path.endsWith('LeaseGrant')) return undefined;
          return forward().then(async (bytes) => {
            isDown = true;
            await client.get('x', { timeout: 100 }).catch(() => {});
            requested.open();
            return bytes;
          });
        })(endpoint);
        const ready = (...args: Parameters<typeof channel.ready>): Promise<void> =>
          isDown ? Promise.reject(new CallFailure(grpcCodes.unavailable, 'down', false)) : channel.ready(...args);
        return { ...channel, ready };
      },
    });
    const stop = new AbortController();
    const waiting = client.lock('nobody', { ttl: '20s', signal: stop.signal });
    await requested.opened;
    await new Promise((resolve) => setImmediate(resolve));
    stop.abort();
    const nextIteration = new Promise((resolve) => setImmediate(resolve));
    await expect(Promise.race([waiting, nextIteration])).rejects.toMatchObject({ code: 'cancelled' });
  });

  test.each(['applied', 'not applied', 'applied later'] as const)(
    'leaves no key if its pending put is %s',
    async (outcome) => {
      const requested = latch();
      const late = latch();
      let txns = 0;
      let applied: Promise<unknown> = Promise.resolve();
      const client = fixture.client({
        connect: intercept((path, forward, options) => {
          if (path !== txnPath || ++txns !== 1) return undefined;
          if (outcome === 'applied') applied = forward().finally(requested.open);
          else requested.open();
          if (outcome === 'applied later') applied = late.opened.then(() => forward());
          applied.catch(() => {});
          return hang(options);
        }),
      });
      await using session = await client.session();
      const stop = new AbortController();
      const waiting = client.lock('unsure', { session, signal: stop.signal });
      await requested.opened;
      stop.abort();
      await expect(waiting).rejects.toMatchObject({ code: 'cancelled' });
      await expect.poll(() => txns).toBe(2);
      late.open();
      await applied.catch(() => {});
      await fixture.waitForQueue('unsure', 0);
      expect(session.held()).toBe(true);
    },
  );

  test('leaves the lock held or free when it races with acquisition', async () => {
    const client = fixture.client();
    for (let round = 0; round < 20; round++) {
      const blocker = await client.lock('edge');
      const stop = new AbortController();
      const waiting = client.lock('edge', { signal: stop.signal }).catch(() => undefined);
      await fixture.waitForQueue('edge', 2);
      const freed = blocker.release();
      if (round % 2 === 0) await new Promise((resolve) => setImmediate(resolve));
      stop.abort();
      await freed;
      await (await waiting)?.release();
      await fixture.waitForQueue('edge', 0);
    }
  });

  test('leaves no listener on a long-lived signal', async () => {
    const { signal } = new AbortController();
    const client = fixture.client();
    const blocker = await client.lock('long', { signal });
    await expect(client.lock('long', { signal, timeout: 20 })).rejects.toMatchObject({ code: 'timeout' });
    expect(await client.tryLock('long', { signal })).toBeUndefined();
    await blocker.release();
    for await (const term of client.election('long').campaign('me', { signal })) {
      expect(term.held()).toBe(true);
      break;
    }
    await client.election('long').observe({ signal }).close();
    await expect(client.lock('long', { signal, timeout: 'soon' })).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });

  test('does not acquire the lock after a pause longer than the TTL', async () => {
    let aheadMs = 0;
    let watchResponses = 0;
    const connect = grpcConnect({ pingMs: 5_000 });
    const client = fixture.client({
      clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs },
      // The pause begins when the deletion that hands the lock over has arrived.
      connect: (endpoint) => {
        const channel = connect(endpoint);
        const stream = channel.stream.bind(channel);
        channel.stream = (path, metadata, sink) =>
          stream(path, metadata, {
            end: (failure) => sink.end(failure),
            message: (bytes) => {
              if (path.endsWith('/Watch')) watchResponses++;
              if (watchResponses === 2) aheadMs = 60_000;
              sink.message(bytes);
            },
          });
        return channel;
      },
    });
    const blocker = await fixture.client().lock('slept');
    const waiting = client.lock('slept');
    waiting.catch(() => {});
    await fixture.waitForQueue('slept', 2);
    await expect.poll(() => watchResponses).toBe(1);
    await blocker.release();
    await expect(waiting).rejects.toMatchObject({ code: 'lease_lost' });
    await fixture.waitForQueue('slept', 0);
  });

  test('fails with closed when the client is closed', async () => {
    const blocker = await fixture.client().lock('shut');
    const client = fixture.client();
    const waiting = client.lock('shut');
    waiting.catch(() => {});
    await fixture.waitForQueue('shut', 2);
    await client.close();
    await expect(waiting).rejects.toMatchObject({ code: 'closed' });
    await expect(client.lock('shut')).rejects.toMatchObject({ code: 'closed' });
    await blocker.release();
  });
});

describe('a lost lock', () => {
  /** Creates a client whose clock the test can advance. */
  function pausableClient(): {
    readonly client: ReturnType<LockFixture['client']>;
    pause(ms: number): void;
    calls: string[];
  } {
    let aheadMs = 0;
    const calls: string[] = [];
    const client = fixture.client({
      clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs },
      connect: intercept((path) => {
        calls.push(path);
        return undefined;
      }),
    });
    const pause = (ms: number): void => {
      aheadMs += ms;
    };
    return { client, pause, calls };
  }

  test.each(['held', 'signal', 'guard', 'compare', 'release'] as const)(
    'is detected after a pause by %s, before any call is sent',
    async (check) => {
      const { client, pause, calls } = pausableClient();
      const held = await client.lock(`paused-${check}`, { ttl: '10s' });
      const { guard } = held;
      calls.length = 0;
      pause(10_000);
      if (check === 'held') expect(held.held()).toBe(false);
      if (check === 'signal') expect(held.signal.reason).toMatchObject({ code: 'lease_lost' });
      if (check === 'guard') expect(() => held.guard).toThrow(expect.objectContaining({ code: 'lease_lost' }));
      if (check === 'compare') expect(() => guard.compare).toThrow(expect.objectContaining({ code: 'lease_lost' }));
      expect(calls).toEqual([]);
      await expect(held.release()).rejects.toMatchObject({ code: 'lease_lost' });
      await fixture.waitForQueue(`paused-${check}`, 0);
    },
  );

  test('is already visible to earlier listeners of its session', async () => {
    const client = fixture.client();
    const session = await client.session();
    const observed: unknown[] = [];
    session.signal.addEventListener('abort', () => observed.push(held.held(), held.signal.aborted, held.signal.reason));
    const held = await client.lock('listener order', { session });
    await session.close();
    expect(observed).toEqual([false, true, session.signal.reason]);
  });

  test('is reported by release if earlier attempts were never sent', async () => {
    let shouldIntercept = false;
    const client = fixture.client({
      connect: intercept((path) => {
        if (path !== txnPath || !shouldIntercept) return undefined;
        shouldIntercept = false;
        return fixture
          .call('KV/DeleteRange', { key: held.key })
          .then(() => Promise.reject(new CallFailure(grpcCodes.unavailable, 'not sent', false)));
      }),
    });
    const held = await client.lock('gone before');
    shouldIntercept = true;
    await expect(held.release()).rejects.toMatchObject({ code: 'not_held' });
  });

  test('cannot release the key of the next holder', async () => {
    const client = fixture.client();
    const old = await client.lock('taken');
    const { guard } = old;
    const next = fixture.client().lock('taken');
    await fixture.waitForQueue('taken', 2);
    await fixture.call('KV/DeleteRange', { key: old.key });
    const held = await next;
    await expect(old.release()).rejects.toMatchObject({ code: 'not_held' });
    await expect(old.release()).rejects.toMatchObject({ code: 'not_held' });
    expect(old.held()).toBe(false);
    expect(() => guard.compare).toThrow();
    expect((await fixture.keys('taken')).map(({ createRevision }) => BigInt(createRevision))).toEqual([held.token]);
    expect(await guardHolds(held)).toBe(true);
    await held.release();
  });

  test('is reported to the callback when its key is deleted', async () => {
    const client = fixture.client();
    const body = client.lock('deleted', async (held) => {
      await fixture.call('KV/DeleteRange', { key: held.key });
      await expect.poll(() => held.signal.aborted).toBe(true);
      expect(held.signal.reason).toMatchObject({ code: 'not_held' });
      expect(() => held.guard).toThrow(/deleted/);
    });
    await expect(body).rejects.toMatchObject({ code: 'not_held' });
  });

  test('fails its guard when the key is put again without its lease', async () => {
    const held = await fixture.client().lock('again');
    const { compare } = held.guard;
    await fixture.call('KV/Put', { key: held.key, value: 'x' });
    expect(await guardHolds(held, compare)).toBe(false);
    await held.release();
  });
});

describe('release', () => {
  test('reports a failure and retries in the background', async () => {
    let isDown = false;
    let txns = 0;
    const client = fixture.client({
      connect: intercept((path) => {
        if (!isDown || path !== txnPath) return undefined;
        txns++;
        return Promise.reject(lostResponse());
      }),
    });
    await using session = await client.session();
    const held = await client.lock('later', { session });
    isDown = true;
    await expect(held.release({ timeout: 50 })).rejects.toMatchObject({ code: 'unavailable', mayHaveApplied: true });
    expect(held.held()).toBe(false);
    expect(held.signal.aborted).toBe(true);
    expect(await fixture.keys('later')).toHaveLength(1);
    const failed = txns;
    await expect.poll(() => txns).toBeGreaterThan(failed);
    isDown = false;
    await fixture.waitForQueue('later', 0);
    expect(session.held()).toBe(true);
  });

  test('closes the implicit session after a permanent error', async () => {
    const client = fixture.client({
      connect: intercept((path) => {
        if (path !== txnPath || !rejecting) return undefined;
        return Promise.reject(new CallFailure(grpcCodes.permissionDenied, 'etcdserver: permission denied', true));
      }),
    });
    let rejecting = false;
    const before = await fixture.leases();
    const held = await client.lock('refused');
    expect(await fixture.leasesSince(before)).toHaveLength(1);
    rejecting = true;
    await expect(held.release()).rejects.toMatchObject({ code: 'permission_denied' });
    await fixture.expectNoNewLeases(before);
    expect(await fixture.keys('refused')).toEqual([]);
  });

  test('retries after an unknown error', async () => {
    let shouldIntercept = false;
    const client = fixture.client({
      connect: intercept((path) => {
        if (path !== txnPath || !shouldIntercept) return undefined;
        shouldIntercept = false;
        return Promise.reject(new CallFailure(grpcCodes.unknown, 'proxy error', true));
      }),
    });
    await using session = await client.session();
    const held = await client.lock('strange', { session });
    shouldIntercept = true;
    await expect(held.release()).rejects.toMatchObject({ code: 'unknown', mayHaveApplied: true });
    await fixture.waitForQueue('strange', 0);
    expect(session.held()).toBe(true);
  });

  test('is idempotent', async () => {
    const held = await fixture.client().lock('twice');
    await Promise.all([held.release(), held.release()]);
    await held.release();
    expect(await fixture.keys('twice')).toEqual([]);
  });

  test('succeeds although its first response is lost', async () => {
    let deletes = 0;
    const client = fixture.client({
      connect: intercept((path, forward) => {
        if (path !== txnPath || ++deletes !== 2) return undefined;
        return forward().then(() => Promise.reject(lostResponse()));
      }),
    });
    const held = await client.lock('done');
    await held.release();
    expect(deletes).toBe(3);
    expect(await fixture.keys('done')).toEqual([]);
  });
});
