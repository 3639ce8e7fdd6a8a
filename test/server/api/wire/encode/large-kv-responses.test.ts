/**
 * Compares large KV responses with protobufjs, and checks that their chunks are bounded.
 * @module-tag slow
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { responsePartBytes } from '../../../../../src/base/limits.ts';
import type { TxnOpResult, VersionRefs } from '../../../../../src/core/store/commands/outcome.ts';
import type { KeyVersion } from '../../../../../src/core/store/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../../../../src/core/store/mvcc/memory/version-writer.ts';
import { toKeyValues } from '../../../../../src/core/store/mvcc/results.ts';
import { protobufToJson } from '../../../../../src/server/api/gateway/json/encode.ts';
import { encodeJsonParts } from '../../../../../src/server/api/gateway/json/encode-parts.ts';
import { JsonTypes } from '../../../../../src/server/api/gateway/json/schema.ts';
import { ResponseHeaders } from '../../../../../src/server/api/header.ts';
import { buildLargeResponse } from '../../../../../src/server/api/wire/encode/large-kv-responses.ts';
import type { LargeResponse } from '../../../../../src/server/api/wire/encode/large-response.ts';
import { encodeSingleKeyResponse } from '../../../../../src/server/api/wire/encode/version.ts';
import { wire } from '../../../../../src/server/api/wire/messages.ts';
import { FakeMember } from '../../fake-member.ts';
import { deleteRangeResponse, putResponse, rangeResponse, txnResponse } from './reference-responses.ts';

const byteArrays = fc.oneof(
  fc.uint8Array({ maxLength: 30 }),
  // Lengths at which the copy strategy changes, or that just fit a chunk.
  fc
    .constantFrom(0, 64, 65, 127, 128, 255, 256, 257, 768, 769, responsePartBytes - 40, responsePartBytes, 150_000)
    .map((length) => new Uint8Array(length).map((_, at) => at % 251)),
  // Some are copied as doubles: these bytes make NaNs of all kinds, infinities and negative zeros.
  fc
    .array(fc.constantFrom(0, 1, 0x7f, 0x80, 0xf0, 0xf7, 0xff), { minLength: 32, maxLength: 140 })
    .map((bytes) => Uint8Array.from(bytes)),
);
const numbers = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const contents = fc.record({
  key: byteArrays,
  sub: fc.nat(2),
  createRevision: numbers,
  modRevision: numbers,
  version: numbers,
  value: byteArrays,
  lease: fc.oneof(fc.constant(0n), fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })),
});
/** Values at the boundaries of varint lengths, since random numbers are nearly all long. */
const edges = fc.constantFrom(1, ...[7, 14, 21, 28].flatMap((bits) => [2 ** bits - 1, 2 ** bits]), 0x0555_5555);
const common = fc.tuple(contents, edges, edges, edges).map(([content, a, b, version]) => {
  return { ...content, createRevision: Math.min(a, b), modRevision: Math.max(a, b), version };
});
const versions: fc.Arbitrary<KeyVersion> = fc.oneof(contents, common).map(createDetachedVersion);
const lists = fc.array(versions, { maxLength: 12 });
const versionRefs: fc.Arbitrary<VersionRefs> = fc.record({ versions: lists, withValues: fc.boolean() });
const results = fc.letrec<{ result: TxnOpResult; one: TxnOpResult; txn: TxnOpResult }>((tie) => ({
  one: fc.oneof(
    fc.tuple(versionRefs, fc.boolean(), numbers, fc.boolean()).map(([found, more, count, long]): TxnOpResult => {
      return { type: 'range', kvs: toKeyValues(found), more, count, ...(long ? { found } : {}) };
    }),
    versions.map((version): TxnOpResult => {
      const found: VersionRefs = { versions: [version], withValues: true };
      return { type: 'put', prevKv: toKeyValues(found)[0], found };
    }),
    lists.map((list): TxnOpResult => {
      const found: VersionRefs = { versions: list, withValues: true };
      return { type: 'deleteRange', deleted: list.length, prevKvs: toKeyValues(found), found };
    }),
  ),
  txn: fc.tuple(fc.boolean(), fc.array(tie('result'), { maxLength: 3 })).map(([succeeded, responses]): TxnOpResult => {
    return { type: 'txn', succeeded, responses };
  }),
  result: fc.oneof({ depthSize: 'small', withCrossShrink: true }, tie('one'), tie('txn')),
})).result;

function joinChunks(response: LargeResponse): Buffer {
  const sizing = response.measure();
  while (sizing.next().done !== true);
  const parts = [...response.chunks()];
  for (const part of parts) expect(part.length).toBeLessThanOrEqual(responsePartBytes);
  const bytes = Buffer.concat(parts);
  expect(bytes.length).toBe(response.length);
  // An empty chunk would waste an event loop iteration.
  for (const part of parts.slice(0, -1)) expect(part.length).toBeGreaterThan(0);
  return bytes;
}

const types = new JsonTypes();
const messages = {
  range: types.lookup('etcdserverpb.RangeResponse'),
  put: types.lookup('etcdserverpb.PutResponse'),
  deleteRange: types.lookup('etcdserverpb.DeleteRangeResponse'),
  txn: types.lookup('etcdserverpb.TxnResponse'),
};

test('large responses match protobufjs, both as protobuf and as JSON', async () => {
  const headers = new ResponseHeaders(new FakeMember());
  let long = 0;
  await fc.assert(
    fc.property(results, fc.integer({ min: 1, max: 2 ** 40 }), (result, revision) => {
      const response = buildLargeResponse(headers.field(revision).bytes, result, revision);
      if (response === undefined) return;
      long++;
      const header = headers.at(revision);
      const theirs =
        result.type === 'range'
          ? wire.RangeResponse.encode(rangeResponse(result, header))
          : result.type === 'put'
            ? wire.PutResponse.encode(putResponse(result, header))
            : result.type === 'deleteRange'
              ? wire.DeleteRangeResponse.encode(deleteRangeResponse(result, header))
              : wire.TxnResponse.encode(txnResponse(result, header, revision));
      expect(Buffer.compare(joinChunks(response), theirs)).toBe(0);
      expect(Buffer.compare(response.toBytes(), theirs)).toBe(0);
      const json = [...encodeJsonParts(messages[result.type], response)];
      expect(json.join('')).toBe(protobufToJson(messages[result.type], theirs));
    }),
    { numRuns: 300 },
  );
  expect(long).toBeGreaterThan(100);
});

test('a single-key response matches protobufjs', async () => {
  const headers = new ResponseHeaders(new FakeMember());
  await fc.assert(
    fc.property(fc.option(versions, { nil: undefined }), fc.boolean(), fc.nat(1), (version, withValues, count) => {
      const kvs = toKeyValues({ versions: version === undefined ? [] : [version], withValues });
      const theirs = wire.RangeResponse.encode(
        rangeResponse({ type: 'range', kvs, more: false, count }, headers.at(9)),
      );
      expect(Buffer.compare(encodeSingleKeyResponse(headers.field(9).bytes, version, withValues, count), theirs)).toBe(
        0,
      );
    }),
    { numRuns: 1_000 },
  );
});

test('a large value and many small ones are split into bounded chunks', () => {
  const version = (key: string, value: Uint8Array): KeyVersion =>
    createDetachedVersion({
      key: Buffer.from(key),
      value,
      sub: 0,
      createRevision: 2,
      modRevision: 3,
      version: 1,
      lease: 0n,
    });
  const small = Array.from({ length: 20_000 }, (_, at) => version(`key/${at}`, Buffer.from('small')));
  const found = { versions: [version('key', Buffer.alloc(3_000_000, 'x')), ...small], withValues: true };
  const result: TxnOpResult = { type: 'range', kvs: [], found, more: false, count: found.versions.length };
  const response = buildLargeResponse(new ResponseHeaders(new FakeMember()).field(3).bytes, result, 3);
  if (response === undefined) throw new Error('expected a large response');
  expect(joinChunks(response).length).toBeGreaterThan(3_300_000);
  for (const part of encodeJsonParts(messages.range, response)) {
    expect(part.length).toBeLessThan(2.5 * responsePartBytes);
  }
});
