/** Tests the requests of a watch and its handling of scripted responses. */
import { Readable } from 'node:stream';
import { beforeEach, expect, test } from 'vitest';
import { Client, type Watch, type WatchEvent, type WatchOptions } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes, type LeaseError } from '../../../src/client/errors.ts';
import { EventBuffer } from '../../../src/client/watch/event-buffer.ts';
import { encode } from '../../../src/client/wire/codec.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import { FakeClock, FakeMembers, flush } from '../fake-members.ts';

let clock: FakeClock;
let members: FakeMembers;
let client: Client;

beforeEach(() => {
  clock = new FakeClock();
  members = new FakeMembers();
  client = new Client({ endpoints: ['a:1', 'b:1'], clock, connect: members.connect });
  return () => client.close();
});

/** Records the events of a watch and how it ended. */
class Reader {
  readonly received: string[] = [];
  end: 'open' | 'ended' | LeaseError = 'open';

  constructor(watch: Watch) {
    void this.#read(watch);
  }

  async #read(watch: Watch): Promise<void> {
    try {
      for await (const event of watch) this.received.push(formatEvent(event));
      this.end = 'ended';
    } catch (error) {
      this.end = error as LeaseError;
    }
  }
}

function formatEvent(event: WatchEvent): string {
  if (event.type === 'resync') return `resync@${event.revision} ${event.items.map(({ keyText }) => keyText).join()}`;
  return event.type === 'progress' ? `progress@${event.revision}` : `${event.keyText}@${event.revision}`;
}

/** Opens and reads a watch with id 7, created at revision 10. */
async function openWatch(options: WatchOptions = {}): Promise<Reader> {
  const reader = new Reader(client.watch({ prefix: 'k' }, options));
  await flush();
  members.stream.sendCreated(7n, 10n);
  return reader;
}

async function waitForReopen(): Promise<void> {
  const before = members.streams.length;
  await clock.advance(5_000);
  expect(members.streams.length).toBe(before + 1);
}

test('sends its options, and starts after the creation revision by default', async () => {
  const watch = client.watch({ prefix: 'k' }, { prevKv: true, only: 'put' });
  const started = watch.started();
  await flush();
  const [{ createRequest }] = members.stream.sent as [{ createRequest: unknown }];
  expect(createRequest).toMatchObject({
    startRevision: 0n,
    prevKv: true,
    filters: [1],
    fragment: true,
    progressNotify: true,
  });
  members.stream.sendCreated(0n, 41n);
  expect(await started).toBe(42n);
  expect(() => client.watch('k', { from: -1n })).toThrow(/is negative/);
  expect(() => client.watch('')).toThrow(/empty key/);
});

test('resumes on a new stream without duplicates', async () => {
  const reader = await openWatch();
  members.stream.sendPuts(7n, [
    ['k1', 11n],
    ['k2', 11n],
    ['k3', 12n],
  ]);
  members.stream.break();
  await waitForReopen();
  expect(members.stream.starts).toEqual([13n]);
  members.stream.sendCreated(0n, 10n);
  members.stream.sendPuts(0n, [
    ['k3', 12n],
    ['k4', 13n],
  ]);
  await flush();
  expect(reader).toMatchObject({ received: ['k1@11', 'k2@11', 'k3@12', 'k4@13'], end: 'open' });
});

test('a creation response does not move an existing position', async () => {
  const reader = await openWatch({ from: 5n });
  expect(members.stream.starts).toEqual([5n]);
  members.stream.sendPuts(7n, [['k', 6n]]);
  members.stream.break();
  await waitForReopen();
  expect(members.stream.starts).toEqual([7n]);
  await flush();
  expect(reader.received).toEqual(['k@6']);
});

test('per-watch progress advances the position, but stream-wide progress does not', async () => {
  const reader = await openWatch({ progress: true });
  members.stream.send({ watchId: 7n, header: { revision: 20n } });
  members.stream.send({ watchId: -1n, header: { revision: 99n } });
  members.stream.break();
  await waitForReopen();
  expect(members.stream.starts).toEqual([21n]);
  expect(reader.received).toEqual(['progress@20']);
});

test('delivers a fragmented revision only when complete, even across a broken stream', async () => {
  const reader = await openWatch();
  members.stream.sendPuts(
    7n,
    [
      ['k1', 11n],
      ['k2', 12n],
    ],
    true,
  );
  members.stream.sendPuts(7n, [['k3', 12n]], true);
  await flush();
  expect(reader.received).toEqual(['k1@11']);
  members.stream.break();
  await waitForReopen();
  expect(members.stream.starts).toEqual([12n]);
  members.stream.sendCreated(0n, 11n);
  members.stream.sendPuts(
    0n,
    [
      ['k1', 11n],
      ['k2', 12n],
    ],
    true,
  );
  members.stream.sendPuts(0n, [['k3', 12n]]);
  await flush();
  expect(reader.received).toEqual(['k1@11', 'k2@12', 'k3@12']);
});

test('after a compaction, lists at one revision, yields a resync and resumes', async () => {
  const reader = await openWatch();
  members.onRange = ({ revision, key }) => ({
    header: { revision: revision === 0n ? 30n : 35n },
    kvs: [{ key: Buffer.from(revision === 0n ? 'k1' : 'k2') }],
    more: key.length === 1,
  });
  members.stream.send({ watchId: 7n, canceled: true, compactRevision: 25n });
  await clock.advance(100);
  expect(members.ranges.map(({ revision }) => revision)).toEqual([0n, 30n]);
  expect(members.streams[0]?.cancels).toEqual([7n]);
  expect(members.stream.starts.at(-1)).toBe(31n);
  members.stream.sendCreated(8n, 30n);
  members.stream.sendPuts(8n, [['k9', 31n]]);
  await flush();
  expect(reader).toMatchObject({ received: ['resync@30 k1,k2', 'k9@31'], end: 'open' });
});

test('retries a failed list, but ends on permission_denied', async () => {
  const reader = await openWatch();
  let failures = 0;
  members.onRange = () => {
    if (failures++ === 0) throw new CallFailure(grpcCodes.internal, 'odd', true);
    throw new CallFailure(grpcCodes.permissionDenied, 'etcdserver: permission denied', true);
  };
  members.stream.send({ watchId: 7n, canceled: true, compactRevision: 25n });
  await clock.advance(1_000);
  expect(failures).toBe(2);
  expect(reader.end).toMatchObject({ code: 'permission_denied' });
});

test('matches creation responses in order, and cancels a watch that was closed meanwhile', async () => {
  const [first, second, third] = ['k1', 'k2', 'k3'].map((key) => client.watch(key));
  await flush();
  const reader = new Reader(third as Watch);
  (first as Watch).close();
  members.stream.sendCreated(5n, 10n);
  expect(members.stream.cancels).toEqual([5n]);
  members.stream.sendCreated(6n, 10n);
  members.stream.sendCreated(9n, 10n);
  members.stream.sendPuts(9n, [['k3', 11n]]);
  await flush();
  expect(reader.received).toEqual(['k3@11']);
  (second as Watch).close();
  expect(members.stream.cancels).toEqual([5n, 6n]);
  expect(members.streams.length).toBe(1);
});

test('suspends and resumes a lagging watch without affecting others', {
  tags: ['slow'],
}, async () => {
  const lagging = client.watch({ prefix: 'k' });
  const reader = new Reader(client.watch('other'));
  await flush();
  members.stream.sendCreated(1n, 10n);
  members.stream.sendCreated(2n, 10n);
  const puts = Array.from({ length: 9_000 }, (_, i) => [`k${i}`, 11n + BigInt(i)] as const);
  members.stream.sendPuts(1n, puts);
  members.stream.sendPuts(1n, [['k', 9_500n]]);
  members.stream.sendPuts(2n, [['other', 9_501n]]);
  await flush();
  expect(reader.received).toEqual(['other@9501']);
  expect(members.stream.cancels).toEqual([1n]);
  expect(members.stream.starts).toEqual([0n, 0n]);
  let read = 0;
  for await (const event of lagging) {
    expect(event.type === 'put' && event.revision).toBe(11n + BigInt(read));
    if (++read === 8_000) break;
  }
  expect(members.stream.starts).toEqual([0n, 0n, 9_011n]);
  expect(members.streams.length).toBe(1);
});

test('on etcd it resumes one revision early, because a start at the compacted revision may miss a deletion', async () => {
  new Reader(client.watch('k', { from: 5n }));
  await flush();
  members.stream.break(grpcCodes.unimplemented, 'unknown service');
  await flush();
  expect(members.streams.map(({ starts }) => starts)).toEqual([[5n], [4n]]);
});

test('large values also fill the buffer', async () => {
  const watch = client.watch('k');
  await flush();
  members.stream.sendCreated(1n, 10n);
  const value = new Uint8Array(3 * 1024 * 1024);
  for (const modRevision of [11n, 12n, 13n]) {
    members.stream.send({ watchId: 1n, events: [{ kv: { key: Buffer.from('k'), value, modRevision } }] });
  }
  expect(members.stream.cancelled).toBe(true);
  const events = watch[Symbol.asyncIterator]();
  await events.next();
  await events.next();
  await flush();
  expect(members.streams.length).toBe(2);
  expect(members.stream.starts).toEqual([14n]);
  await events.return();
});

test('break and close cancel on the server, and the last watch closes the stream', async () => {
  const watch = client.watch('k');
  const other = client.watch('l');
  await flush();
  members.stream.sendCreated(3n, 10n);
  members.stream.sendCreated(4n, 10n);
  members.stream.sendPuts(3n, [['k', 11n]]);
  for await (const _ of watch) break;
  expect(members.stream.cancels).toEqual([3n]);
  expect(members.stream.cancelled).toBe(false);
  other.close();
  expect(members.stream.cancelled).toBe(true);
  expect(clock.timers).toBe(0);
  members.stream.sendPuts(4n, [['l', 12n]]);
});

test('the signal ends it without an error and drops unread events', async () => {
  const stop = new AbortController();
  const reader = await openWatch({ signal: stop.signal });
  members.stream.sendPuts(7n, [['k', 11n]]);
  stop.abort();
  await flush();
  expect(reader).toMatchObject({ received: [], end: 'ended' });
  const late = new Reader(client.watch('k', { signal: stop.signal }));
  await flush();
  expect(late.end).toBe('ended');
  expect(members.streams.length).toBe(1);
});

test('closing the client fails all watches and leaves no stream or timer', async () => {
  const reader = await openWatch();
  const waiting = client.watch('later').started();
  members.stream.sendPuts(7n, [['k', 11n]]);
  const broken = members.stream;
  broken.break();
  await client.close();
  await expect(waiting).rejects.toMatchObject({ code: 'closed' });
  await flush();
  expect(reader.end).toMatchObject({ code: 'closed' });
  expect(clock.timers).toBe(0);
  const late = new Reader(client.watch('k'));
  await flush();
  expect(late.end).toMatchObject({ code: 'closed' });
  expect(members.streams.length).toBe(1);
});

test('a rejected creation is final after one retry with a new token', async () => {
  const reader = new Reader(client.watch('secret'));
  const other = new Reader(client.watch('k'));
  await flush();
  const denied = { watchId: -1n, created: true, canceled: true, cancelReason: 'etcdserver: permission denied' };
  members.stream.send(denied);
  await flush();
  expect(members.streams.length).toBe(2);
  expect(members.streams[0]?.cancelled).toBe(true);
  members.stream.send(denied);
  members.stream.sendCreated(1n, 10n);
  members.stream.sendPuts(1n, [['k', 11n]]);
  await flush();
  expect(reader.end).toMatchObject({ code: 'permission_denied' });
  expect(other).toMatchObject({ received: ['k@11'], end: 'open' });
  const empty = new Reader(client.watch({ from: 'b', to: 'a' }));
  await flush();
  members.stream.send({ ...denied, cancelReason: 'mvcc: watcher range is empty' });
  await flush();
  expect(empty.end).toMatchObject({ code: 'invalid_argument', message: 'mvcc: watcher range is empty' });
});

test('replaces an invalid token immediately, then with backoff', async () => {
  let tokens = 0;
  members.onOther = () => encode('AuthenticateResponse', { token: `t${++tokens}` });
  await using authenticated = new Client({
    endpoints: ['a:1'],
    auth: { user: 'u', password: 'p' },
    clock,
    connect: members.connect,
  });
  const reader = new Reader(authenticated.watch('k'));
  await flush();
  const stale = { watchId: -1n, created: true, canceled: true, cancelReason: 'etcdserver: invalid auth token' };
  members.stream.send(stale);
  await flush();
  expect([tokens, members.streams.length]).toEqual([2, 2]);
  members.stream.send(stale);
  await flush();
  expect(members.streams.length).toBe(2);
  await clock.advance(1_000);
  members.stream.send(stale);
  await flush();
  expect([tokens, members.streams.length, reader.end]).toEqual([3, 4, 'open']);
});

test('ends all watches without a new stream if their token is rejected and cannot be replaced', async () => {
  await using expired = new Client({ endpoints: ['a:1'], auth: { token: 't' }, clock, connect: members.connect });
  const reader = new Reader(expired.watch('a'));
  await flush();
  members.stream.sendCreated(1n, 10n);
  const readers = [reader, new Reader(expired.watch('b'))];
  await flush();
  members.stream.break(grpcCodes.unauthenticated, 'etcdserver: invalid auth token');
  await flush();
  expect(members.streams.length).toBe(1);
  for (const { end } of readers) expect(end).toMatchObject({ code: 'invalid_auth_token' });
});

test('retries with backoff after a transient cancellation by the server', async () => {
  const reader = await openWatch();
  members.stream.send({ watchId: 7n, canceled: true, cancelReason: 'etcdserver: too many watchers' });
  await flush();
  expect(reader.end).toBe('open');
  await clock.advance(1_000);
  expect(members.stream.starts).toEqual([11n]);
});

test('resumes after an expired token, a lost leader, a broken stream or a malformed message', async () => {
  const reader = await openWatch();
  const breaks: (() => void)[] = [
    () => members.stream.break(grpcCodes.unauthenticated, 'etcdserver: invalid auth token'),
    () => members.stream.break(grpcCodes.unavailable, 'etcdserver: no leader'),
    () => members.stream.break(grpcCodes.internal, 'odd'),
    () => members.stream.sendBytes(Uint8Array.of(0xff)),
  ];
  let revision = 11n;
  for (const breakStream of breaks) {
    breakStream();
    await waitForReopen();
    members.stream.sendCreated(1n, 10n);
    members.stream.sendPuts(1n, [['k', revision++]]);
  }
  await flush();
  expect(reader.received).toEqual(['k@11', 'k@12', 'k@13', 'k@14']);
});

test('backs off up to a limit when the member keeps failing', async () => {
  members.streamFailure = new CallFailure(grpcCodes.unavailable, 'away', true);
  const reader = new Reader(client.watch('k'));
  await clock.advance(60_000);
  expect(members.streams.length).toBeGreaterThan(25);
  expect(members.streams.length).toBeLessThan(45);
  members.streamFailure = new CallFailure(grpcCodes.unimplemented, 'no watches here', true);
  await clock.advance(10_000);
  expect(reader.end).toMatchObject({ code: 'unimplemented' });
  expect(clock.timers).toBe(0);
});

test('respects backpressure', async () => {
  new Reader(client.watch('k0'));
  await flush();
  members.stream.full = true;
  new Reader(client.watch('k1'));
  new Reader(client.watch('k2'));
  await flush();
  expect(members.stream.sent.length).toBe(2);
  members.stream.drain();
  await flush();
  expect(members.stream.sent.length).toBe(3);
});

test('opens another stream above the per-stream limit', async () => {
  const watches = Array.from({ length: 5_001 }, (_, i) => client.watch(`k${i}`));
  await flush();
  expect(members.streams.map(({ sent }) => sent.length)).toEqual([5_000, 1]);
  for (const watch of watches) watch.close();
  expect(members.streams.every(({ cancelled }) => cancelled)).toBe(true);
});

test('return during a pending read cancels the watch immediately', async () => {
  const watch = client.watch('k');
  const reading = watch[Symbol.asyncIterator]();
  const waiting = reading.next();
  await flush();
  members.stream.sendCreated(7n, 10n);
  expect(await reading.return()).toEqual({ done: true, value: undefined });
  expect(await waiting).toEqual({ done: true, value: undefined });
  expect(members.stream.cancelled).toBe(true);
  // So does destroying a Readable before it has yielded anything.
  const stream = Readable.from(client.watch('k'));
  stream.read(0);
  await flush();
  members.stream.sendCreated(8n, 10n);
  stream.destroy();
  await flush();
  expect(members.stream.cancelled).toBe(true);
});

test('releases consumed events even if the buffer never empties', async () => {
  const buffer = new EventBuffer<{ readonly n: number }>();
  buffer.push({ n: 0 }, 1);
  buffer.push({ n: 1 }, 1);
  const read = new WeakRef((await buffer.shift()) as object);
  for (let n = 2; n < 20; n++) {
    buffer.push({ n }, 1);
    expect((await buffer.shift())?.n).toBe(n - 1);
  }
  await flush();
  collectGarbage();
  expect(read.deref()).toBeUndefined();
});
