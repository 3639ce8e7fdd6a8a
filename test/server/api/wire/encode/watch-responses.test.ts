/** Compares the hand-written watch encoder with protobufjs, and tests the event cache. */
import { expect, test } from 'vitest';
import { splitInt64 } from '../../../../../src/base/binary/protobuf.ts';
import { watchCachedBatchBytesMax } from '../../../../../src/base/limits.ts';
import { Prng } from '../../../../../src/base/prng.ts';
import type { KeyValue } from '../../../../../src/core/store/commands/outcome.ts';
import type { EventView } from '../../../../../src/core/store/mvcc/events.ts';
import { encodeHeaderField } from '../../../../../src/server/api/header.ts';
import { keyValueMessage } from '../../../../../src/server/api/wire/convert.ts';
import {
  EventCache,
  type ResponseFrame,
  WatchResponses,
  watchIdField,
} from '../../../../../src/server/api/wire/encode/watch-responses.ts';
import { toInt64 } from '../../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../../src/server/api/wire/messages.ts';
import { grpcPrefixBytes } from '../../../../../src/transport/rpc/service.ts';
import { sentMessages } from '../sent-messages.ts';

interface TestCase {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly watchId: bigint;
  readonly revision: number;
  readonly term: number;
  readonly events: readonly EventView[];
}

const edges = [0, 1, 127, 128, 16_383, 16_384, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 2 ** 35, 2 ** 53 - 1];
const wideEdges = [...edges.map(BigInt), -1n, -(2n ** 63n), 2n ** 63n - 1n, 2n ** 64n - 1n, 2n ** 56n];

function generateCase(random: Prng): TestCase {
  const signed = () => BigInt.asIntN(64, random.pick(wideEdges));
  const raw = (max: number) => Buffer.alloc(random.below(max), random.below(256));
  const kv = (): KeyValue => ({
    key: raw(300),
    createRevision: random.pick(edges),
    modRevision: random.pick(edges),
    version: random.pick(edges),
    value: raw(random.pick([1, 2, 200, 2_000])),
    lease: signed(),
  });
  const event = (): EventView => ({
    type: random.pick(['put', 'delete'] as const),
    kv: kv(),
    prevKv: random.chance(0.5) ? kv() : undefined,
  });
  return {
    clusterId: BigInt.asUintN(64, random.pick(wideEdges)),
    memberId: BigInt.asUintN(64, random.pick(wideEdges)),
    watchId: signed(),
    revision: random.pick(edges),
    term: random.pick(edges),
    events: Array.from({ length: random.below(20) }, event),
  };
}

function createFrame({ clusterId, memberId, watchId, revision, term }: TestCase): ResponseFrame {
  const header = encodeHeaderField(splitInt64(clusterId), splitInt64(memberId), revision, term);
  return { header, watchId: watchIdField(watchId) };
}

/** Encodes with protobufjs. Default values are omitted, because it would write them. */
function encodeWithProtobufjs(input: TestCase, events: readonly EventView[], fragment: boolean): Uint8Array {
  const wide = (value: bigint) => (value === 0n ? undefined : toInt64(value));
  const number = (value: number) => (value === 0 ? undefined : value);
  const bytes = (value: Uint8Array) => (value.length === 0 ? undefined : value);
  const message = (kv: KeyValue) => ({
    ...keyValueMessage(kv),
    key: bytes(kv.key),
    createRevision: number(kv.createRevision),
    modRevision: number(kv.modRevision),
    version: number(kv.version),
    value: bytes(kv.value),
    lease: wide(kv.lease),
  });
  return wire.WatchResponse.encode({
    header: {
      clusterId: wide(input.clusterId),
      memberId: wide(input.memberId),
      revision: number(input.revision),
      raftTerm: number(input.term),
    },
    watchId: wide(input.watchId),
    fragment: fragment ? true : undefined,
    events: events.map(({ type, kv, prevKv }) => ({
      type: type === 'put' ? undefined : 1,
      kv: message(kv),
      prevKv: prevKv === undefined ? undefined : message(prevKv),
    })),
  });
}

function takeMessages(responses: WatchResponses): Uint8Array[] {
  const { bytes } = responses;
  const messages = responses.take();
  const each = messages === undefined ? [] : sentMessages(messages);
  expect(each.reduce((sum, { length }) => sum + grpcPrefixBytes + length, 0)).toBe(bytes);
  return each;
}

const expectSame = (ours: Uint8Array, theirs: Uint8Array, label: string) =>
  expect(Buffer.compare(ours, theirs), label).toBe(0);

test('a response is encoded exactly as by protobufjs', () => {
  const random = new Prng(20_261_125, 'watch-encode');
  for (let round = 0; round < 500; round++) {
    const input = generateCase(random);
    const events = new EventCache();
    const responses = new WatchResponses();
    responses.add(createFrame(input), events.encode(input.events));
    // The second and third watchers of the same events get the joined buffer.
    responses.add(createFrame(input), events.encode(input.events));
    responses.add(createFrame(input), events.encode(input.events));
    responses.add(createFrame(input), events.encode(input.events.slice(0, 1)));
    expect(responses.bytes).toBeGreaterThan(0);
    const [whole, second, third, one] = takeMessages(responses);
    expectSame(whole as Uint8Array, encodeWithProtobufjs(input, input.events, false), `round ${round}`);
    expectSame(second as Uint8Array, whole as Uint8Array, `round ${round}, once more`);
    expectSame(third as Uint8Array, whole as Uint8Array, `round ${round}, and again`);
    expectSame(
      one as Uint8Array,
      encodeWithProtobufjs(input, input.events.slice(0, 1), false),
      `round ${round}, one event`,
    );
    expect(responses.bytes).toBe(0);
    expect(responses.take()).toBeUndefined();
  }
});

test('W4: as in etcd, fragments stay below the limit, have at least one event, and all but the last are marked', () => {
  const random = new Prng(20_261_126, 'watch-fragments');
  let cuts = 0;
  for (let round = 0; round < 200; round++) {
    const input = generateCase(random);
    const events = new EventCache();
    const bytesMax = random.pick([1, 200, 1_000, 5_000, 20_000, 100_000]);
    const responses = new WatchResponses();
    // Cover both shared and unshared runs.
    for (let others = random.below(3); others > 0; others--) events.encode(input.events);
    responses.addFragmented(createFrame(input), events.encode(input.events), bytesMax);
    const parts = takeMessages(responses);
    let from = 0;
    for (const [at, part] of parts.entries()) {
      const isLast = at === parts.length - 1;
      const { length } = wire.WatchResponse.decode(part).events;
      const mine = input.events.slice(from, from + length);
      expectSame(part, encodeWithProtobufjs(input, mine, !isLast), `round ${round}, part ${at}`);
      if (length > 1 && parts.length > 1) expect(part.length).toBeLessThan(bytesMax);
      // One event more would have been too much.
      const more = input.events.slice(from, from + length + 1);
      if (!isLast) expect(encodeWithProtobufjs(input, more, true).length).toBeGreaterThanOrEqual(bytesMax);
      from += length;
    }
    expect(from).toBe(input.events.length);
    cuts += parts.length - 1;
  }
  expect(cuts).toBeGreaterThan(200);
});

test('W12: a run is cached for the next watcher unless it is large', { tags: ['slow'] }, () => {
  const view = (size: number): EventView[] => {
    const kv = {
      key: Buffer.from('k'),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      value: Buffer.alloc(size),
      lease: 0n,
    };
    return [{ type: 'put', kv, prevKv: undefined }];
  };
  const events = new EventCache();
  const [short, long] = [view(watchCachedBatchBytesMax / 2), view(watchCachedBatchBytesMax)];
  expect(events.encode(short)).toBe(events.encode(short));
  const once = events.encode(long);
  expect(events.encode(long)).not.toBe(once);
  expect(events.encode(short)).not.toBe(events.encode(long));
});

test('W12: an event is encoded once while it is cached, and the cache is bounded', () => {
  const view = (at: number, size: number): EventView => ({
    type: 'put',
    kv: {
      key: Buffer.from(`k${at}`),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      value: Buffer.alloc(size),
      lease: 0n,
    },
    prevKv: undefined,
  });
  const events = new EventCache(10_000);
  const encode = (event: EventView): Uint8Array => events.encode([event]).pieces[0] as Uint8Array;
  const first = view(0, 100);
  const original = encode(first);
  expect(encode(first)).toBe(original);
  expect(events.encodedCount).toBe(1);
  for (let at = 1; at < 1_000; at++) {
    encode(view(at, 100));
    expect(events.cachedBytes).toBeLessThanOrEqual(10_000);
  }
  // The event was evicted, so it is encoded again.
  const reencoded = encode(first);
  expect(reencoded).not.toBe(original);
  expect(reencoded).toEqual(original);
  expect(encode(first)).toBe(reencoded);
  expect(events.encodedCount).toBe(1_001);
  // An event larger than the cache is encoded but not cached.
  const huge = view(1, 20_000);
  expect(encode(huge).length).toBeGreaterThan(20_000);
  expect(events.cachedBytes).toBeLessThanOrEqual(10_000);
});
