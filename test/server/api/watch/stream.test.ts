/** Tests watch streams without a socket: shared encoding, backpressure and scheduling (W6, W12). */

import { afterEach, expect, test, vi } from 'vitest';
import { watchPullBytesMax } from '../../../../src/base/limits.ts';
import { scansPerStep } from '../../../../src/core/state/watch/large-revision.ts';
import type { CallContext } from '../../../../src/server/api/call-context.ts';
import { watchService } from '../../../../src/server/api/watch/service.ts';
import { requestsOverBudgetMax } from '../../../../src/server/api/watch/stream.ts';
import { EventCache } from '../../../../src/server/api/wire/encode/watch-responses.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type WatchCreateRequest, type WatchResponse, wire } from '../../../../src/server/api/wire/messages.ts';
import { tasksPerIterationMax } from '../../../../src/testing/scheduler.ts';
import type { Incoming, Outgoing } from '../../../../src/transport/rpc/service.ts';
import { fakeApi } from '../fake-api.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, text } from '../wire-client.ts';

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

/** An in-process client. It accepts every response until `reads` is set to false. */
class FakeClient implements Outgoing {
  readonly written: Uint8Array[] = [];
  readonly #abort = new AbortController();
  reads = true;
  paused = false;
  #writable: (() => void)[] = [];
  #message: (bytes: Uint8Array) => void = () => {};

  constructor(server: Server) {
    const method = server.table['/etcdserverpb.Watch/Watch'];
    if (method?.kind !== 'bidi') throw new Error('Watch is a stream');
    const incoming: Incoming = {
      listen: ({ message }) => {
        this.#message = message;
      },
      pause: () => {
        this.paused = true;
      },
      resume: () => {
        this.paused = false;
      },
    };
    const ctx: CallContext = {
      peer: '',
      metadata: { get: () => undefined },
      signal: this.#abort.signal,
      timeoutMs: undefined,
    };
    method.call(incoming, this, ctx);
    closers.push(() => this.#abort.abort());
  }

  create(key: string, more: Partial<Record<keyof WatchCreateRequest, unknown>> = {}): void {
    const createRequest = { key: bytes(key), ...more };
    this.#message(wire.WatchRequest.encode({ createRequest } as Parameters<typeof wire.WatchRequest.encode>[0]));
  }

  cancel(watchId: number): void {
    this.#message(wire.WatchRequest.encode({ cancelRequest: { watchId } }));
  }

  disconnect(): void {
    this.#abort.abort();
  }

  requestProgress(): void {
    this.#message(wire.WatchRequest.encode({ progressRequest: {} }));
  }

  write(message: Uint8Array): boolean {
    this.written.push(message);
    return this.reads;
  }
  whenWritable(): Promise<void> {
    return new Promise((resolve) => this.#writable.push(resolve));
  }
  end(): void {}
  fail(): void {}

  resumeReading(): void {
    this.reads = true;
    for (const wake of this.#writable.splice(0)) wake();
  }

  /** Consumes and returns the responses so far. */
  takeResponses(): WatchResponse[] {
    return this.written.splice(0).map((response) => wire.WatchResponse.decode(response));
  }
}

class Server {
  readonly member = new FakeMember();
  readonly events = new EventCache();
  readonly table: ReturnType<typeof watchService>;

  constructor(progressIntervalMs = 600_000) {
    this.table = watchService(fakeApi(this.member), progressIntervalMs, this.events);
  }

  put(key: string, value = 'v'): void {
    const rest = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    this.member.apply({ type: 'put', key: bytes(key), value: bytes(value), ...rest });
  }

  /** Applies a put as a command of an entry that is still in progress. `hub.advance` ends that entry. */
  putWithinEntry(key: string): void {
    const advance = vi.spyOn(this.member.hub, 'advance').mockImplementation(() => {});
    this.put(key);
    advance.mockRestore();
  }
}

/** Waits for `count` event loop iterations. */
async function iterations(count: number): Promise<void> {
  for (let iteration = 0; iteration < count; iteration++) await new Promise((resolve) => setImmediate(resolve));
}

test('an event for a thousand watchers is encoded once, and once more with prev_kv', async () => {
  const server = new Server();
  const clients = Array.from({ length: 10 }, () => new FakeClient(server));
  for (const [stream, client] of clients.entries()) {
    for (let at = 0; at < 100; at++) {
      client.create(at % 2 === 0 ? 'k' : 'a', { rangeEnd: bytes(at % 2 === 0 ? '' : 'z'), prevKv: stream === 9 });
    }
    await iterations(10);
    client.takeResponses();
  }
  server.put('k', 'old');
  await iterations(30);
  // The key has no previous value, so both encodings are the same.
  expect(server.events.encodedCount).toBe(1);
  server.put('k', 'new');
  await iterations(30);
  expect(server.events.encodedCount).toBe(3);
  for (const [stream, client] of clients.entries()) {
    const responses = client.takeResponses();
    expect(responses).toHaveLength(200);
    const seen = responses.flatMap(({ events }) => events);
    expect(seen.filter(({ kv }) => text(kv?.value ?? bytes('')) === 'new')).toHaveLength(100);
    expect(seen.filter(({ prevKv }) => prevKv !== null && text(prevKv.value) === 'old')).toHaveLength(
      stream === 9 ? 100 : 0,
    );
    expect(new Set(responses.map(({ watchId }) => toNumber(watchId))).size).toBe(100);
  }
});

test('W12: pulls are limited per event loop iteration, and streams are served round-robin', async () => {
  const server = new Server();
  const clients = [new FakeClient(server), new FakeClient(server)];
  for (const client of clients) {
    for (let at = 0; at < 200; at++) client.create('k');
    await iterations(10);
    client.takeResponses();
  }
  server.put('k');
  // Run only microtasks, without yielding to the event loop.
  await undefined;
  for (const client of clients) {
    expect(client.written.length).toBeGreaterThan(tasksPerIterationMax / 2);
    for (const { written } of clients) expect(written.length).toBeLessThanOrEqual(tasksPerIterationMax);
    await iterations(1);
  }
  await iterations(10);
  expect(clients.map(({ written }) => written.length)).toEqual([200, 200]);
});

test('W12: for a client that does not read, 100,000 events are neither buffered nor encoded', {
  tags: ['slow'],
  timeout: 60_000,
}, async () => {
  const server = new Server();
  const client = new FakeClient(server);
  for (const watchId of [1, 2, 3]) client.create('k', { rangeEnd: bytes('l'), watchId, prevKv: watchId === 3 });
  client.takeResponses();
  client.reads = false;
  const count = 100_000;
  for (let at = 0; at < count; at++) {
    server.put(`k${at % 50}`);
    if (at % 1_000 === 0) await iterations(1);
  }
  await iterations(10);
  // Only the first batch was written, with one response per watcher.
  expect(client.paused).toBe(true);
  expect(client.written).toHaveLength(3);
  expect(Buffer.concat(client.written).length).toBeLessThan(watchPullBytesMax);
  expect(server.events.encodedCount).toBeLessThan(10);
  expect(server.member.hub.revision).toBe(count + 1);

  client.resumeReading();
  // W1, W2, W3: each revision of these is one event.
  const next = new Map([1, 2, 3].map((id) => [id, 2]));
  let wrong = 0;
  for (let iteration = 0; iteration < 2_000 && [...next.values()].some((at) => at < count + 2); iteration++) {
    await iterations(1);
    for (const { watchId, events } of client.takeResponses()) {
      for (const { kv } of events) {
        const revision = toNumber(kv?.modRevision ?? 0);
        if (revision !== next.get(toNumber(watchId))) wrong++;
        next.set(toNumber(watchId), revision + 1);
      }
    }
  }
  expect(wrong).toBe(0);
  expect([...next.values()]).toEqual([count + 2, count + 2, count + 2]);
});

test('W6: a progress response waits for all earlier events, and for a client that does not read', async () => {
  const server = new Server();
  for (let at = 0; at < 10; at++) server.put('k', 'x'.repeat(200_000));
  const client = new FakeClient(server);
  client.create('k', { startRevision: 2 });
  client.requestProgress();
  client.requestProgress();
  await iterations(20);
  const responses = client.takeResponses();
  const progress = responses.filter(({ watchId }) => toNumber(watchId) === -1);
  // Two requests made while events were pending get one response.
  expect(progress).toHaveLength(1);
  expect(responses.at(-1)).toBe(progress[0]);
  expect(toNumber(progress[0]?.header?.revision ?? 0)).toBe(11);
  for (const { header, created, events } of responses.slice(0, -1)) {
    const last = created ? 1 : toNumber(events.at(-1)?.kv?.modRevision ?? 0);
    expect(toNumber(header?.revision ?? 0)).toBe(last);
  }

  client.reads = false;
  server.put('k');
  await iterations(2);
  server.put('k');
  client.requestProgress();
  await iterations(2);
  expect(client.takeResponses()).toHaveLength(1);
  client.resumeReading();
  await iterations(2);
  expect(
    client.takeResponses().map(({ watchId, header }) => [toNumber(watchId), toNumber(header?.revision ?? 0)]),
  ).toEqual([
    [0, 13],
    [-1, 13],
  ]);
});

const revisionOf = ({ header }: WatchResponse): number => toNumber(header?.revision ?? 0);

test('W3: a watch created within an entry gets every change after the revision of its created response', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  server.putWithinEntry('k');
  client.create('k');
  server.putWithinEntry('k');
  server.member.hub.advance();
  await iterations(5);
  const responses = client.takeResponses();
  expect(responses.map(revisionOf)).toEqual([2, 3]);
  expect(responses.flatMap(({ events }) => events.map(({ kv }) => toNumber(kv?.modRevision ?? 0)))).toEqual([3]);
});

test('progress requested within an entry waits for its end, although it has no event for the stream', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  server.putWithinEntry('other');
  client.create('k');
  client.requestProgress();
  await iterations(5);
  expect(client.takeResponses().map(({ created }) => created)).toEqual([true]);
  server.member.hub.advance();
  await expect.poll(() => client.written.length).toBe(1);
  expect(client.takeResponses().map(revisionOf)).toEqual([2]);
});

test('W2: progress for a watcher that resumed ahead of this member waits until the member has caught up', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  const barrier = vi.spyOn(server.member, 'barrier').mockImplementation(async () => {
    await iterations(3);
    for (let count = 0; count < 2; count++) server.put('k');
  });
  client.create('k', { startRevision: 4 });
  client.takeResponses();
  for (let count = 0; count < 2; count++) client.requestProgress();
  await iterations(10);
  expect(client.takeResponses().map(revisionOf)).toEqual([3]);
  expect(barrier).toHaveBeenCalledOnce();
});

test.each([
  [undefined, [1]],
  ['noLeader', []],
])('W2: a watcher that starts ahead gets progress only after a barrier; it fails: %s', async (reason, expected) => {
  const server = new Server();
  const client = new FakeClient(server);
  server.member.failWith = reason;
  client.create('k', { startRevision: 100 });
  client.takeResponses();
  client.requestProgress();
  await iterations(10);
  expect(client.takeResponses().map(revisionOf)).toEqual(expected);
});

test('W2: a watcher that resumes further ahead during the barrier for progress needs another', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  vi.spyOn(server.member, 'barrier').mockImplementation(async () => {
    await iterations(3);
    for (let count = 0; count < 2; count++) server.put('other');
  });
  client.create('k', { startRevision: 4 });
  client.requestProgress();
  client.create('k', { startRevision: 6 });
  client.takeResponses();
  await iterations(20);
  expect(client.takeResponses().map(revisionOf)).toEqual([5]);
});

test('W2: a watcher that starts in the future does not spare a resumed one its barrier', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  client.create('k', { startRevision: 100 });
  client.requestProgress();
  await iterations(10);
  vi.spyOn(server.member, 'barrier').mockImplementation(async () => {
    for (let count = 0; count < 2; count++) server.put('other');
  });
  client.create('k', { startRevision: 4 });
  client.takeResponses();
  client.requestProgress();
  await iterations(10);
  expect(client.takeResponses().map(revisionOf)).toEqual([3]);
});

test('W10: periodic progress is not sent to a watcher that starts after it', async () => {
  const server = new Server(5);
  const client = new FakeClient(server);
  client.create('k', { progressNotify: true, watchId: 1 });
  server.putWithinEntry('other');
  client.create('k', { progressNotify: true, watchId: 2 });
  client.create('k', { progressNotify: true, watchId: 3, startRevision: 4 });
  client.takeResponses();
  const nextProgress = async (): Promise<Set<string>> => {
    await expect.poll(() => client.written.length).toBeGreaterThan(5);
    return new Set(client.takeResponses().map((each) => `#${toNumber(each.watchId)} at ${revisionOf(each)}`));
  };
  expect(await nextProgress()).toEqual(new Set(['#1 at 1']));
  server.member.hub.advance();
  expect(await nextProgress()).toEqual(new Set(['#1 at 2', '#2 at 2']));
  server.put('other');
  expect(await nextProgress()).toEqual(new Set(['#1 at 3', '#2 at 3', '#3 at 3']));
});

test('W4, W6: a large revision is sent whole or in fragments, and requests made meanwhile get their responses after it', async () => {
  const count = 12 * scansPerStep;
  const server = new Server();
  for (let at = 0; at < count; at++) server.put(`k${at}`, 'x'.repeat(600));
  const [client, other] = [new FakeClient(server), new FakeClient(server)];
  const range = { rangeEnd: bytes('l') };
  client.create('k', { ...range, watchId: 1 });
  client.create('k', { ...range, watchId: 2, prevKv: true, fragment: true });
  client.create('k7', { watchId: 3 });
  other.create('k', { ...range, prevKv: true });
  for (const each of [client, other]) each.takeResponses();
  server.member.apply({ type: 'deleteRange', key: bytes('k'), rangeEnd: bytes('l'), prevKv: false });
  await undefined;
  expect(client.paused).toBe(true);
  client.requestProgress();
  client.cancel(3);
  client.create('k', { watchId: 4 });
  // A client that disconnects midway receives nothing more.
  other.disconnect();
  for (let iteration = 0; iteration < 10_000 && (client.paused || iteration < 5); iteration++) await iterations(1);
  await iterations(20);
  expect(other.takeResponses()).toEqual([]);
  const responses = client.takeResponses();
  const of = (id: number): WatchResponse[] => responses.filter(({ watchId }) => toNumber(watchId) === id);
  const [whole] = of(1);
  expect([of(1).length, whole?.events.length, whole?.fragment]).toEqual([1, count, false]);
  const parts = of(2);
  expect(parts.length).toBeGreaterThan(1);
  expect(parts.map(({ fragment }) => fragment)).toEqual(parts.map((_, at) => at < parts.length - 1));
  const events = parts.flatMap((part) => part.events);
  expect(events.map(({ kv }) => text(kv?.key ?? bytes('')))).toEqual(
    whole?.events.map(({ kv }) => text(kv?.key ?? bytes(''))),
  );
  expect(events.every(({ prevKv }) => prevKv?.value.length === 600)).toBe(true);
  expect(of(4)).toMatchObject([{ created: true }]);
  // The progress response follows all events.
  expect(responses.findLastIndex(({ events: some }) => some.length > 0)).toBeLessThan(responses.indexOf(of(-1)[0]!));
});

/** Creates `count` watchers as fast as the stream reads. Returns the number created in each iteration. */
async function createMany(client: FakeClient, count: number): Promise<number[]> {
  const each: number[] = [];
  for (let made = 0; made < count && each.length < count; await iterations(1)) {
    for (; made < count && !client.paused; made++) client.create(`k${made}`, { progressNotify: true });
    each.push(client.takeResponses().filter(({ created }) => created).length);
  }
  return each;
}

test('W12: creating and canceling a thousand watchers is spread over event loop iterations', async () => {
  const server = new Server();
  const client = new FakeClient(server);
  const made = await createMany(client, 1_000);
  expect(Math.max(...made)).toBeLessThanOrEqual(tasksPerIterationMax + requestsOverBudgetMax);
  const { hub } = server.member;
  await iterations(2);
  expect(hub.count).toBe(1_000);
  client.takeResponses();
  client.disconnect();
  expect(hub.count).toBeGreaterThanOrEqual(1_000 - tasksPerIterationMax - 1);
  server.put('k999');
  await iterations(Math.ceil(1_000 / tasksPerIterationMax));
  expect([hub.count, client.takeResponses()]).toEqual([0, []]);
});

test('W12: periodic progress is spread over iterations and reaches every watcher', async () => {
  const client = new FakeClient(new Server(50));
  await createMany(client, 1_000);
  const notified = new Set<number>();
  for (const endMs = Date.now() + 10_000; notified.size < 1_000 && Date.now() < endMs; await iterations(1)) {
    const progress = client.takeResponses();
    // One batch comes from the timer and one from the next iteration.
    expect(progress.length).toBeLessThanOrEqual(2 * tasksPerIterationMax);
    for (const { watchId } of progress) notified.add(toNumber(watchId));
  }
  expect(notified.size).toBe(1_000);
});

test('a stream whose client does not read stays paused when throttling ends', async () => {
  const client = new FakeClient(new Server());
  for (let made = 0; !client.paused; made++) client.create(`k${made}`);
  client.reads = false;
  client.create('late');
  await iterations(3);
  expect(client.paused).toBe(true);
  client.resumeReading();
  await iterations(1);
  expect(client.paused).toBe(false);
});

test('a stream that closes while sending the created response leaks no watcher', () => {
  const server = new Server();
  const client = new FakeClient(server);
  client.write = () => {
    client.disconnect();
    return true;
  };
  client.create('k');
  expect(server.member.hub.count).toBe(0);
});

test('a write does not overtake the creation of a watcher, even if other work is waiting', async () => {
  const server = new Server();
  for (let n = 0; n < 1_000; n++) void server.member.scheduler.run('request', () => {});
  const client = new FakeClient(server);
  client.create('k');
  expect(client.paused).toBe(false);
  server.put('k');
  await iterations(30);
  expect(client.takeResponses().flatMap(({ events }) => events)).toHaveLength(1);
});
