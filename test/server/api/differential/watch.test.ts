/**
 * Sends the same watch requests and writes to leasehold and a real etcd. After every step, each watcher's responses
 * must be equal except for ids and terms. Intended differences (etcd-differences.md) are avoided or masked: negative
 * start revisions, and the header of a watcher created in the past. Requires `etcd`; configured by SEED and DIFF_STEPS.
 * @module-tag slow
 */
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { methodTypes, type Sparse, wireType } from '../../../../src/server/api/wire/codec.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import {
  type WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
  wire,
} from '../../../../src/server/api/wire/messages.ts';
import { referenceEtcd } from '../../../support/etcd-programs.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { bytes, Fixture, text, until, WireClient } from '../wire-client.ts';

const seed = Number(process.env['SEED'] ?? 20_261_125);
const stepsMax = Number(process.env['DIFF_STEPS'] ?? 250);
const progressIntervalMs = 100;

/** The fence watcher. Once a put of its key has arrived, so have all earlier events. */
const fenceId = 100_000;
const fenceKey = '~fence';
/** Watchers from this id on only mark a position in the stream. */
const firstMarkerId = fenceId + 1;

let fixture: Fixture;
let etcd: RealEtcd | undefined;
let channel: grpc.Client | undefined;

beforeAll(async () => {
  if (referenceEtcd === undefined) return;
  fixture = await Fixture.start({ progressIntervalMs });
  etcd = await RealEtcd.start({ 'watch-progress-notify-interval': `${progressIntervalMs}ms` });
  channel = new grpc.Client(etcd.address, grpc.credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 });
});
afterAll(async () => {
  channel?.close();
  etcd?.stop();
  await fixture?.stop();
});

/** One server, with a watch stream and its unconsumed responses. */
class Side {
  readonly #client: WireClient;
  readonly #stream: ReturnType<WireClient['watch']>;
  readonly #responses: WatchResponse[] = [];
  #fences = 0;
  #markerCount = 0;

  constructor(client: WireClient) {
    this.#client = client;
    this.#stream = client.watch();
  }

  async call(name: string, request: Uint8Array): Promise<unknown> {
    const path = `/etcdserverpb.${name}`;
    const response = await this.#client.raw(path, request);
    if ('code' in response) return response;
    const { header, ...rest } = JSON.parse(
      JSON.stringify(wireType<object>(methodTypes(path).response).decode(response)),
    );
    return { ...rest, revision: header?.revision };
  }

  /** Sends a request and waits until the server has processed it, by creating a marker watcher after it. */
  async send(request: Sparse<WatchRequest>): Promise<void> {
    this.#stream.send(request);
    const watchId = firstMarkerId + this.#markerCount++;
    this.#stream.send({ createRequest: { key: bytes('~mark'), watchId } });
    await this.#until(
      () => this.#responses.some((each) => toNumber(each.watchId) === watchId),
      'the request is processed',
    );
    this.#stream.send({ cancelRequest: { watchId } });
  }

  /** Waits until the events of all earlier writes have arrived. */
  async fence(): Promise<void> {
    await this.call('KV/Put', wire.PutRequest.encode({ key: bytes(fenceKey) }));
    const fences = ++this.#fences;
    await this.#until(
      () => this.#responses.filter((each) => toNumber(each.watchId) === fenceId && !each.created).length >= fences,
      'the fence event arrives',
    );
  }

  /**
   * Consumes the responses and groups them by watcher. For a watcher created in the past, the header is masked and the
   * events are merged, because the two servers split a long history differently.
   */
  take(past: boolean): Record<string, object[]> {
    this.#read();
    const byWatcher: Record<string, { readonly events: WatchResponse['events'] }[]> = {};
    for (const response of this.#responses.splice(0)) {
      const { watchId, created, canceled, compactRevision, cancelReason, fragment } = response;
      const id = toNumber(watchId);
      const events = response.events.filter(({ kv }) => text(kv?.key ?? bytes('')) !== fenceKey);
      if (id >= fenceId || (events.length === 0 && response.events.length > 0)) continue;
      const revision = past && created ? 0 : toNumber(response.header?.revision ?? 0);
      byWatcher[id] ??= [];
      const merges = past && events.length > 0 && byWatcher[id]?.at(-1)?.events.length;
      const before = merges ? (byWatcher[id]?.pop()?.events ?? []) : [];
      const fields = { revision, created, canceled, compactRevision, cancelReason, fragment };
      byWatcher[id]?.push({ ...fields, events: [...before, ...events] });
    }
    this.#fences = 0;
    return JSON.parse(JSON.stringify(byWatcher));
  }

  /** The unconsumed responses that have events. */
  get eventResponses(): readonly WatchResponse[] {
    this.#read();
    return this.#responses.filter(({ events }) => events.length > 0);
  }

  /** All unconsumed responses. */
  get responses(): readonly WatchResponse[] {
    this.#read();
    return this.#responses;
  }

  cancel(): void {
    this.#stream.raw.cancel();
  }

  #until(condition: () => boolean, what: string): Promise<void> {
    return until(() => {
      this.#read();
      return condition();
    }, what);
  }

  #read(): void {
    for (const message of this.#stream.raw.messages.splice(0)) this.#responses.push(wire.WatchResponse.decode(message));
  }
}

/** Connects to both servers and creates their fence watchers. */
async function connectBoth(): Promise<readonly [Side, Side]> {
  if (channel === undefined) throw new Error('there is no etcd');
  const sides = [new Side(fixture.client()), new Side(new WireClient(channel))] as const;
  for (const side of sides) await side.send({ createRequest: { key: bytes(fenceKey), watchId: fenceId } });
  return sides;
}

/** Waits until etcd has no slow watchers. It syncs them every 100 ms. */
async function waitForEtcdSync(): Promise<void> {
  for (let attempt = 0; attempt < 1_000; attempt++) {
    const page = await (await fetch(`http://${etcd?.address}/metrics`)).text();
    if (/^etcd_debugging_mvcc_slow_watcher_total 0$/m.test(page)) return;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  throw new Error('etcd does not catch up');
}

type Step =
  | { readonly type: 'create'; readonly create: Sparse<WatchCreateRequest> & { readonly startRevision: number } }
  | { readonly type: 'cancel'; readonly watchId: number }
  | { readonly type: 'write'; readonly name: string; readonly request: Uint8Array };

test(`${stepsMax} random steps: every watcher receives the same as from etcd`, {
  tags: ['etcd'],
  timeout: 240_000,
}, async () => {
  const random = new Prng(seed, 'watch-differential');
  const [ours, theirs] = await connectBoth();
  let revision = fixture.member.state.revision;
  let events = 0;
  let compacted = 0;
  for (let at = 0; at < stepsMax; at++) {
    const step = randomStep(random, revision);
    const where = `seed ${seed}, step ${at}: ${JSON.stringify(step)}`;
    const past = step.type === 'create' && step.create.startRevision > 0 && step.create.startRevision <= revision;
    if (step.type === 'write') {
      const [mine, expected] = [await ours.call(step.name, step.request), await theirs.call(step.name, step.request)];
      expect(mine, where).toEqual(expected);
    } else {
      const request =
        step.type === 'create' ? { createRequest: step.create } : { cancelRequest: { watchId: step.watchId } };
      await Promise.all([ours.send(request), theirs.send(request)]);
      if (past) await waitForEtcdSync();
    }
    await Promise.all([ours.fence(), theirs.fence()]);
    const mine = ours.take(past);
    expect(mine, where).toEqual(theirs.take(past));
    if (JSON.stringify(mine).includes('"kv"')) events++;
    if (/"compactRevision":("[1-9]|\{"low":[1-9])/.test(JSON.stringify(mine))) compacted++;
    revision = fixture.member.state.revision;
  }
  for (const side of [ours, theirs]) side.cancel();
  expect(events, 'the script shows events').toBeGreaterThan(stepsMax / 10);
  expect(compacted, 'the script shows starts that are compacted').toBeGreaterThan(stepsMax / 100);
});

const keys = ['a', 'b', 'b\0', 'c', 'k/1', 'k/2', 'k/3', '\0'];
const rangeEnds = ['', '', '', '\0', 'b', 'c', 'l', 'a'];
const leases = [7, 8, 9];

function randomStep(random: Prng, revision: number): Step {
  const roll = random.below(21);
  if (roll < 6) return { type: 'create', create: randomCreate(random, revision) };
  if (roll < 8) return { type: 'cancel', watchId: random.below(25) };
  const put = () => ({
    key: bytes(random.pick(keys)),
    value: bytes(random.pick(['', '1', '2', '3'])),
    lease: random.pick([0, 0, ...leases]),
  });
  const del = () => ({ key: bytes(random.pick(keys)), rangeEnd: bytes(random.pick(rangeEnds)) });
  const write = (name: string, request: Uint8Array): Step => ({ type: 'write', name, request });
  if (roll === 20) {
    // Usually an old revision, sometimes the current or a future one.
    const to = random.pick([random.between(1, revision), random.between(1, revision), revision, revision + 1]);
    return write('KV/Compact', wire.CompactionRequest.encode({ revision: Math.floor(to * random.pick([0.5, 1])) }));
  }
  if (roll < 13) return write('KV/Put', wire.PutRequest.encode(put()));
  if (roll < 15) return write('KV/DeleteRange', wire.DeleteRangeRequest.encode(del()));
  const ID = random.pick(leases);
  if (roll === 15) return write('Lease/LeaseGrant', wire.LeaseGrantRequest.encode({ ID, TTL: 100_000 }));
  if (roll === 16) return write('Lease/LeaseRevoke', wire.LeaseRevokeRequest.encode({ ID }));
  const op = () => (random.chance(0.7) ? { requestPut: put() } : { requestDeleteRange: del() });
  return write('KV/Txn', wire.TxnRequest.encode({ success: Array.from({ length: random.below(5) }, op) }));
}

function randomCreate(random: Prng, revision: number): Sparse<WatchCreateRequest> & { readonly startRevision: number } {
  const start = random.pick(['next', 'next', 'past', 'past', 'future', 'first']);
  return {
    key: bytes(random.pick([...keys, ''])),
    rangeEnd: bytes(random.pick(rangeEnds)),
    startRevision:
      { next: 0, past: random.between(1, revision), future: revision + random.below(6), first: 1 }[start] ?? 0,
    filters: random.pick([[], [], [], [0], [1], [0, 1], [0, 0, 7]]),
    prevKv: random.chance(0.4),
    watchId: random.pick([0, 0, 1, 2, 5, 11, 20]),
    fragment: random.chance(0.3),
  };
}

test('C77: the revoke of 20,000 keys of 200 bytes is fragmented as in etcd', {
  tags: ['etcd'],
  timeout: 240_000,
}, async () => {
  const [ours, theirs] = await connectBoth();
  const prefix = { key: bytes('C77/'), rangeEnd: bytes('C770') };
  const leased = wire.LeaseGrantRequest.encode({ ID: 77, TTL: 100_000 });
  const keyOf = (at: number) => bytes(`C77/${String(at).padStart(196, '0')}`);
  for (const side of [ours, theirs]) {
    await side.call('Lease/LeaseGrant', leased);
    for (let from = 0; from < 20_000; from += 125) {
      const success = Array.from({ length: 125 }, (_, at) => ({ requestPut: { key: keyOf(from + at), lease: 77 } }));
      await side.call('KV/Txn', wire.TxnRequest.encode({ success }));
    }
    await side.send({ createRequest: { ...prefix, watchId: 1 } });
    await side.send({ createRequest: { ...prefix, watchId: 2, fragment: true } });
    await side.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest.encode({ ID: 77 }));
    const receivedCount = () => side.eventResponses.reduce((sum, { events }) => sum + events.length, 0);
    // etcd measures a fragment again for every event that it adds, which takes many seconds.
    await until(() => receivedCount() >= 40_000, 'all events arrive', 150_000);
  }
  const sides = [ours, theirs].map((side) => {
    const parts = (id: number) => side.eventResponses.filter(({ watchId }) => toNumber(watchId) === id);
    for (const id of [1, 2]) {
      const mine = parts(id);
      expect(mine.map(({ fragment }) => fragment)).toEqual(mine.map((_, at) => at < mine.length - 1));
      expect(new Set(mine.map(({ header }) => toNumber(header?.revision ?? 0))).size).toBe(1);
      const seen = mine.flatMap(({ events }) => events.map(({ kv }) => text(kv?.key ?? bytes(''))));
      expect(seen).toEqual(Array.from({ length: 20_000 }, (_, at) => text(keyOf(at))));
    }
    return [1, 2].map((id) => parts(id).map(({ events }) => events.length));
  });
  expect(sides[0]?.map(({ length }) => length)).toEqual([1, 3]);
  expect(sides[0]?.map(({ length }) => length)).toEqual(sides[1]?.map(({ length }) => length));
  // Header ids may differ in length, so a fragment boundary may be off by one event.
  for (const [at, counts] of (sides[0] ?? []).entries()) {
    for (const [part, count] of counts.entries()) {
      expect(Math.abs(count - (sides[1]?.[at]?.[part] ?? 0)), `watcher ${at + 1}, part ${part}`).toBeLessThan(2);
    }
  }
  for (const side of [ours, theirs]) side.cancel();
});

test('periodic progress goes to the idle watchers that requested it', {
  tags: ['etcd'],
}, async () => {
  const [ours, theirs] = await connectBoth();
  const notified = [];
  for (const side of [ours, theirs]) {
    await side.send({ createRequest: { key: bytes('p'), watchId: 1 } });
    await side.send({ createRequest: { key: bytes('p'), watchId: 2, progressNotify: true } });
    await side.send({ createRequest: { key: bytes('p'), watchId: 3, progressNotify: true, filters: [0, 1] } });
    await side.call('KV/Put', wire.PutRequest.encode({ key: bytes('p') }));
    const notifications = () =>
      side.responses.filter(
        ({ watchId, created, events }) =>
          toNumber(watchId) > 0 && toNumber(watchId) < fenceId && !created && events.length === 0,
      );
    const areBothNotified = () =>
      [2, 3].every((id) => notifications().filter(({ watchId }) => toNumber(watchId) === id).length >= 3);
    await until(areBothNotified, 'each has three notifications');
    notified.push(new Set(notifications().map(({ watchId }) => toNumber(watchId))));
  }
  expect(notified).toEqual([new Set([2, 3]), new Set([2, 3])]);
  for (const side of [ours, theirs]) side.cancel();
});
