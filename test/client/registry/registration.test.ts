/** Tests registrations against a real member. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client, json, type Registration } from '../../../src/client/client.ts';
import type { Connect } from '../../../src/client/transport/channel.ts';
import { until } from '../../server/api/wire-client.ts';
import { intercept, lostResponse, txnPath } from '../lock/fixture.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;
let other: Client;
let namespaceCount = 0;

beforeAll(async () => {
  target = await startTarget();
});
afterAll(() => target.stop());
beforeEach(() => {
  const options = { endpoints: target.endpoints, namespace: `/registration${namespaceCount++}/` };
  client = new Client(options);
  other = new Client(options);
  return () => Promise.all([client.close(), other.close()]);
});

/** Records the registration's events in order. */
function recordEvents(registration: Registration<string | Uint8Array>): string[] {
  const events: string[] = [];
  registration.addEventListener('lost', ({ reason }) => events.push(reason));
  registration.addEventListener('registered', () => events.push('registered'));
  return events;
}

const readValue = async (key: string): Promise<string | undefined> => (await other.get(key))?.text;

test('keeps its key alive, updates its value, and deletes it on close', { tags: ['slow'] }, async () => {
  const registration = await client.register('workers/7', { at: 1 }, { ttl: '2s', codec: json<{ at: number }>() });
  expect(registration.registered).toBe(true);
  expect(registration.key).toBe('workers/7');
  const kv = await other.get('workers/7', { codec: json<{ at: number }>() });
  expect(kv?.value).toEqual({ at: 1 });
  expect(kv?.lease).toBe(registration.lease);
  await registration.update({ at: 2 });
  await Promise.all([registration.update({ at: 3 }), registration.update({ at: 4 })]);
  const endMs = performance.now() + 3_500;
  await until(() => performance.now() > endMs, 'more than its TTL has passed');
  expect((await other.get('workers/7'))?.json()).toEqual({ at: 4 });
  expect((await other.get('workers/7'))?.createRevision).toBe(kv?.createRevision);
  await registration.close();
  expect(registration.registered).toBe(false);
  expect(await other.get('workers/7')).toBeUndefined();
  await expect(registration.update({ at: 5 })).rejects.toMatchObject({ code: 'closed' });
  await registration.close();
});

test('registers its latest value again after a delete or revoke', async () => {
  await using registration = await client.register('a', 'one', { ttl: '10s' });
  const events = recordEvents(registration);
  const first = registration.lease;
  await other.delete('a');
  await until(() => events.length === 2, 'the registered event is dispatched');
  expect(await readValue('a')).toBe('one');
  expect(registration.lease).toBe(first);
  await registration.update('two');
  await other.revoke(first as bigint);
  await until(() => registration.registered && registration.lease !== first, 'it is put under another lease');
  expect(await readValue('a')).toBe('two');
  expect(registration.failure).toBeUndefined();
  expect(events[0]).toBe('deleted');
  expect(events[1]).toBe('registered');
  expect(events.at(-1)).toBe('registered');
});

test('a new registration takes the key, and the old one regains it when it is free', async () => {
  await using old = await client.register('a', 'old', { ttl: '10s' });
  const events = recordEvents(old);
  const successor = await other.register('a', 'young', { ttl: '10s' });
  await until(() => events.length > 0, 'the old one is notified');
  expect(events).toEqual(['replaced']);
  expect(old.registered).toBe(false);
  expect(old.key).toBeUndefined();
  const late = old.update('older');
  await successor.update('younger');
  expect(await readValue('a')).toBe('younger');
  expect(successor.registered).toBe(true);
  await successor.close();
  await late;
  expect(await readValue('a')).toBe('older');
  await until(() => events.length > 1, 'the old one is notified again');
  expect(events).toEqual(['replaced', 'registered']);
});

test('a value that cannot be written in time is written later', async () => {
  await using old = await client.register('a', 'old', { ttl: '10s' });
  await other.put('a', 'somebody else');
  await until(() => !old.registered, 'it is replaced');
  const stop = AbortSignal.abort('enough');
  await expect(old.update('new', { timeout: 50 })).rejects.toMatchObject({ code: 'timeout', mayHaveApplied: true });
  await expect(old.update('newer', { signal: stop })).rejects.toMatchObject({ code: 'cancelled' });
  const pendingUpdate = old.update('newest', { timeout: '60s' });
  await other.delete('a');
  await pendingUpdate;
  expect(await readValue('a')).toBe('newest');
});

test('under a session, registers again until the session ends and deletes only its own key', async () => {
  const session = await client.session({ ttl: '10s' });
  const one = await client.register('one', 'x', { session });
  const two = await client.register('two', 'y', { session });
  expect([one.lease, two.lease]).toEqual([session.id, session.id]);
  const events = recordEvents(two);
  await other.delete('two');
  await until(() => events.length === 2, 'it is put again');
  expect((await other.get('two'))?.lease).toBe(session.id);
  await one.close();
  expect(await readValue('one')).toBeUndefined();
  expect(await readValue('two')).toBe('y');
  await session.close();
  await until(() => events.length === 4, 'it is notified');
  expect(events.slice(1)).toEqual(['registered', 'revoked', 'closed']);
  await expect(two.update('z')).rejects.toMatchObject({ code: 'closed' });
  await expect(client.register('two', 'y', { session })).rejects.toMatchObject({ code: 'lease_lost' });
  await expect(client.register('two', 'y', { session, ttl: '5s' })).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await other.count({ all: true }, { withLocks: true })).toBe(0);
});

test('rejects invalid registrations and leaves nothing behind', async () => {
  const before = (await client.leases()).length;
  await expect(client.register('', 'x')).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(client.register('a', 'x', { ttl: 0 })).rejects.toMatchObject({ code: 'invalid_argument' });
  const aborted = AbortSignal.abort();
  await expect(client.register('a', 'x', { signal: aborted })).rejects.toMatchObject({ code: 'cancelled' });
  await expect.poll(async () => (await client.leases()).length, { timeout: 10_000 }).toBe(before);
  expect(await client.count({ all: true }, { withLocks: true })).toBe(0);
});

test('reports closed when the client is closed', async () => {
  const registration = await client.register('a', 'x', { ttl: '10s' });
  const events = recordEvents(registration);
  await client.close();
  await until(() => events.length > 0, 'it is notified');
  expect(events).toEqual(['closed']);
  await expect(registration.update('y')).rejects.toMatchObject({ code: 'closed' });
  await registration.close();
});

/** A transport that drops the responses of the next `lose` txns. Only the first `arrive` of those reach a member. */
function lossyTransport(): { lose: number; arrive: number; readonly connect: Connect } {
  const state: ReturnType<typeof lossyTransport> = {
    lose: 0,
    arrive: Number.POSITIVE_INFINITY,
    connect: intercept((path, forward) => {
      if (path !== txnPath || state.lose === 0) return undefined;
      state.lose--;
      return state.arrive-- > 0 ? forward().then(() => Promise.reject(lostResponse())) : Promise.reject(lostResponse());
    }),
  };
  return state;
}

test('writes each value once despite lost responses', async () => {
  const transport = lossyTransport();
  const namespace = `/registration${namespaceCount - 1}/`;
  await using lossyClient = new Client({ endpoints: target.endpoints, namespace, connect: transport.connect });
  transport.lose = 2;
  await using registration = await lossyClient.register('a', 'one', { ttl: '10s' });
  const events = recordEvents(registration);
  expect(transport.lose).toBe(0);
  expect((await other.get('a'))?.version).toBe(1n);
  transport.lose = 2;
  await registration.update('two');
  expect(transport.lose).toBe(0);
  expect((await other.get('a'))?.version).toBe(2n);
  expect([registration.registered, events]).toEqual([true, []]);
});

test('a failed first registration deletes the key that it wrote', async () => {
  const transport = lossyTransport();
  const namespace = `/registration${namespaceCount - 1}/`;
  await using lossyClient = new Client({ endpoints: target.endpoints, namespace, connect: transport.connect });
  await using session = await lossyClient.session({ ttl: '60s' });
  for (const settings of [{ ttl: '60s' }, { session }]) {
    transport.lose = 1_000;
    // The last try has little time left. If it waited for a member, a slow one would make the error a timeout.
    transport.arrive = 2;
    const written: string[] = [];
    await using watch = other.watch('a');
    await watch.started();
    const registering = lossyClient.register('a', 'x', { ...settings, timeout: 500 });
    await expect(registering).rejects.toMatchObject({ code: 'unavailable', mayHaveApplied: true });
    transport.lose = 0;
    for await (const event of watch) {
      written.push(event.type);
      if (event.type === 'delete') break;
    }
    expect(written).toEqual(['put', 'delete']);
    expect(session.held()).toBe(true);
  }
});
