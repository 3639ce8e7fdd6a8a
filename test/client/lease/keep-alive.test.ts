/** Tests `keepAlive` and `keepAliveOnce` with a fake clock and fake members. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Renewed } from '../../../src/client/lease/tracked-lease.ts';
import type { CallSettings } from '../../../src/client/transport/calls.ts';
import { type FakeMember, FakeMembers } from './fake-members.ts';
import { FakeTime, flush } from './fake-time.ts';

let time: FakeTime;
let members: FakeMembers;
let member: FakeMember;
let client: Client;

beforeEach(() => {
  time = new FakeTime();
  members = new FakeMembers(time);
  member = members.members[0] as FakeMember;
  client = new Client({ endpoints: members.endpoints, clock: time, connect: members.connect });
  members.leases.set(1n, 9_000);
});
afterEach(async () => {
  await client.close();
  await flush();
  expect(time.timers).toBe(0);
  expect(members.streams).toBe(0);
});

/** Records the responses of a keep-alive loop and how it ended. */
class Loop {
  readonly responses: Renewed[] = [];
  end: unknown = 'none yet';

  constructor(id: bigint, settings: CallSettings = {}) {
    void this.#run(id, settings);
  }

  async #run(id: bigint, settings: CallSettings): Promise<void> {
    try {
      for await (const response of client.keepAlive(id, settings)) this.responses.push(response);
      this.end = 'done';
    } catch (error) {
      this.end = error;
    }
  }
}

test('renews immediately, then every third of the TTL', async () => {
  const loop = new Loop(1n);
  await time.advance(1);
  expect(loop.responses).toEqual([{ id: 1n, ttlMs: 9_000 }]);
  await time.advance(9_000);
  expect(loop.responses.length).toBe(4);
});

test('loops over one id share renewals, and a later loop starts with the latest response', async () => {
  const loops = [new Loop(1n), new Loop(1n)];
  await time.advance(1);
  loops.push(new Loop(1n));
  await time.advance(0);
  expect(loops.map(({ responses }) => responses.length)).toEqual([1, 1, 1]);
  expect(members.requests.length).toBe(1);
  await time.advance(9_000);
  expect(new Set(loops.map(({ responses }) => responses.length))).toEqual(new Set([members.requests.length]));
});

test('a slow consumer gets the latest response and does not delay renewals', async () => {
  const slow = client.keepAlive(1n)[Symbol.asyncIterator]();
  const first = slow.next();
  await time.advance(1);
  expect(await first).toEqual({ done: false, value: { id: 1n, ttlMs: 9_000 } });
  members.leases.set(1n, 12_000);
  await time.advance(5_000);
  members.leases.set(1n, 15_000);
  await time.advance(10_000);
  expect(members.requests.length).toBeGreaterThan(3);
  expect((await slow.next()).value).toEqual({ id: 1n, ttlMs: 15_000 });
  await slow.return?.();
  expect(await slow.next()).toEqual({ done: true, value: undefined });
});

test('a slow consumer gets no unread response once the lease is lost', async () => {
  const slow = client.keepAlive(1n)[Symbol.asyncIterator]();
  const first = slow.next();
  await time.advance(4_000);
  await first;
  member.silent = true;
  await time.advance(10_000);
  await expect(slow.next()).rejects.toMatchObject({ code: 'lease_lost' });
});

test('ends when the lease is gone, and throws if it never existed', async () => {
  const loop = new Loop(1n);
  const none = new Loop(2n);
  await time.advance(1);
  expect(none.end).toMatchObject({ code: 'lease_not_found' });
  members.leases.delete(1n);
  await time.advance(4_000);
  expect(loop.end).toBe('done');
  expect(loop.responses.length).toBe(1);
});

test('renewals continue while another loop remains', async () => {
  const loop = new Loop(1n);
  const iterator = client.keepAlive(1n)[Symbol.asyncIterator]();
  const first = iterator.next();
  await time.advance(1);
  await first;
  await iterator.return?.();
  await time.advance(9_000);
  expect(loop.responses.length).toBe(4);
  expect(loop.end).toBe('none yet');
});

test('a signal cancels it before or after it starts', async () => {
  const stop = new AbortController();
  const loop = new Loop(1n, { signal: stop.signal });
  await time.advance(4_000);
  stop.abort('enough');
  await flush();
  expect(loop.end).toMatchObject({ code: 'cancelled', cause: 'enough' });
  const late = new Loop(1n, { signal: stop.signal });
  await flush();
  expect(late.end).toMatchObject({ code: 'cancelled' });
  const requestCount = members.requests.length;
  await time.advance(10_000);
  expect(members.requests.length).toBe(requestCount);
});

test('times out with the cause if there is no first response', async () => {
  member.down = true;
  const loop = new Loop(1n);
  const shortTimeout = new Loop(2n, { timeout: 500 });
  await time.advance(600);
  expect(shortTimeout.end).toMatchObject({ code: 'timeout', retryable: true });
  await time.advance(4_300);
  expect(loop.end).toBe('none yet');
  await time.advance(200);
  expect(loop.end).toMatchObject({ code: 'timeout', cause: { code: 'unavailable' } });
});

test('fails at the safe deadline if responses stop', async () => {
  const loop = new Loop(1n);
  await time.advance(1);
  member.silent = true;
  await time.advance(8_800);
  expect(loop.end).toBe('none yet');
  await time.advance(200);
  expect(loop.end).toMatchObject({ code: 'lease_lost' });
});

test('fails immediately on an authentication error', async () => {
  member.rejection = new CallFailure(
    grpcCodes.invalidArgument,
    'etcdserver: authentication failed, invalid user',
    true,
  );
  const loop = new Loop(1n);
  const once = client.keepAliveOnce(1n);
  once.catch(() => undefined);
  await time.advance(10);
  expect(loop.end).toMatchObject({ code: 'auth_failed' });
  await expect(once).rejects.toMatchObject({ code: 'auth_failed' });
});

test('fails when the client is closed', async () => {
  const loop = new Loop(1n);
  await time.advance(1);
  await client.close();
  await flush();
  expect(loop.end).toMatchObject({ code: 'closed' });
  const late = new Loop(1n);
  await flush();
  expect(late.end).toMatchObject({ code: 'closed' });
  await expect(client.keepAliveOnce(1n)).rejects.toMatchObject({ code: 'closed' });
});

test('keepAliveOnce batches concurrent calls into one message', async () => {
  for (let id = 1n; id <= 500n; id++) members.leases.set(id, 9_000);
  const all = Promise.all(Array.from({ length: 500 }, (_, i) => client.keepAliveOnce(BigInt(i + 1))));
  await time.advance(1);
  expect(await all).toHaveLength(500);
  expect(members.requests.map(({ ids }) => ids.length)).toEqual([500]);
  await time.advance(900);
  await Promise.all([client.keepAliveOnce('1'), time.advance(0)]);
  await time.advance(5_000);
  expect(members.requests.length).toBe(2);
});

test('keepAliveOnce reports a missing lease, cancellation and timeout', async () => {
  const outcomes: unknown[] = [];
  const record = (promise: Promise<unknown>): void => {
    promise.catch((error) => outcomes.push(error));
  };
  record(client.keepAliveOnce(2n));
  await time.advance(1);
  expect(outcomes).toMatchObject([{ code: 'lease_not_found' }]);
  member.silent = true;
  const stop = new AbortController();
  record(client.keepAliveOnce(1n, { signal: stop.signal }));
  await time.advance(10);
  stop.abort();
  await flush();
  expect(outcomes[1]).toMatchObject({ code: 'cancelled', mayHaveApplied: true });
  record(client.keepAliveOnce(1n, { timeout: '400ms' }));
  await time.advance(400);
  expect(outcomes[2]).toMatchObject({ code: 'timeout', mayHaveApplied: true });
  record(client.keepAliveOnce('no id'));
  await flush();
  expect(outcomes[3]).toMatchObject({ code: 'invalid_argument' });
});

test('keepAliveOnce retries on a new stream if the first breaks', async () => {
  member.silent = true;
  const once = client.keepAliveOnce(1n);
  await time.advance(10);
  member.silent = false;
  members.break(member);
  await time.advance(500);
  expect(await once).toEqual({ id: 1n, ttlMs: 9_000 });
});

test('keepAliveOnce renews a tracked lease immediately and keeps it held', async () => {
  const lease = await client.lease({ ttl: '9s' });
  await time.advance(500);
  const once = client.keepAliveOnce(lease.id);
  await time.advance(1);
  await once;
  expect(lease.remaining).toBeGreaterThan(8_900);
  expect(lease.held()).toBe(true);
});
