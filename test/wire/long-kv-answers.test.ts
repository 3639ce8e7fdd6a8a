/**
 * Answers that are made while they are sent, against protobufjs: the same bytes, in parts of a bounded size.
 * @module-tag slow
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { answerPartBytes } from '../../src/base/limits.ts';
import { JsonTypes } from '../../src/gateway/json-fields.ts';
import { jsonParts } from '../../src/gateway/json-parts.ts';
import { messageJson } from '../../src/gateway/json-write.ts';
import { Headers } from '../../src/services/header.ts';
import { copiesOf } from '../../src/state/found.ts';
import type { KeyVersion } from '../../src/state/key-version.ts';
import type { Found, TxnOpResult } from '../../src/state/outcome.ts';
import { loneVersion } from '../../src/state/version-writer.ts';
import { deleteRangeResponse, putResponse, rangeResponse, txnResponse } from '../../src/wire/convert.ts';
import type { LongAnswer } from '../../src/wire/long-answer.ts';
import { longAnswer } from '../../src/wire/long-kv-answers.ts';
import { wire } from '../../src/wire/messages.ts';
import { keyAnswer } from '../../src/wire/version-encode.ts';
import { FakeMember } from '../services/fake-member.ts';

const texts = fc.oneof(
  fc.uint8Array({ maxLength: 30 }),
  // Lengths at which a text is copied in another way, or just fits a part.
  fc
    .constantFrom(0, 64, 65, 127, 128, 255, 256, 257, 768, 769, answerPartBytes - 40, answerPartBytes, 150_000)
    .map((length) => new Uint8Array(length).map((_, at) => at % 251)),
  // Some are copied as doubles: these bytes make NaNs of all kinds, infinities and negative zeros.
  fc
    .array(fc.constantFrom(0, 1, 0x7f, 0x80, 0xf0, 0xf7, 0xff), { minLength: 32, maxLength: 140 })
    .map((bytes) => Uint8Array.from(bytes)),
);
const numbers = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const contents = fc.record({
  key: texts,
  sub: fc.nat(2),
  createRevision: numbers,
  modRevision: numbers,
  version: numbers,
  value: texts,
  lease: fc.oneof(fc.constant(0n), fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })),
});
/** Around the lengths of a varint: random numbers are nearly all long. */
const edges = fc.constantFrom(1, ...[7, 14, 21, 28].flatMap((bits) => [2 ** bits - 1, 2 ** bits]), 0x0555_5555);
const usual = fc.tuple(contents, edges, edges, edges).map(([content, a, b, version]) => {
  return { ...content, createRevision: Math.min(a, b), modRevision: Math.max(a, b), version };
});
const versions: fc.Arbitrary<KeyVersion> = fc.oneof(contents, usual).map(loneVersion);
const lists = fc.array(versions, { maxLength: 12 });
const founds: fc.Arbitrary<Found> = fc.record({ versions: lists, withValues: fc.boolean() });
const results = fc.letrec<{ result: TxnOpResult; one: TxnOpResult; txn: TxnOpResult }>((tie) => ({
  one: fc.oneof(
    fc.tuple(founds, fc.boolean(), numbers, fc.boolean()).map(([found, more, count, long]): TxnOpResult => {
      return { type: 'range', kvs: copiesOf(found), more, count, ...(long ? { found } : {}) };
    }),
    versions.map((version): TxnOpResult => {
      const found: Found = { versions: [version], withValues: true };
      return { type: 'put', prevKv: copiesOf(found)[0], found };
    }),
    lists.map((list): TxnOpResult => {
      const found: Found = { versions: list, withValues: true };
      return { type: 'deleteRange', deleted: list.length, prevKvs: copiesOf(found), found };
    }),
  ),
  txn: fc.tuple(fc.boolean(), fc.array(tie('result'), { maxLength: 3 })).map(([succeeded, responses]): TxnOpResult => {
    return { type: 'txn', succeeded, responses };
  }),
  result: fc.oneof({ depthSize: 'small', withCrossShrink: true }, tie('one'), tie('txn')),
})).result;

function whole(answer: LongAnswer): Buffer {
  const sizing = answer.sizing();
  while (sizing.next().done !== true);
  const parts = [...answer.parts()];
  for (const part of parts) expect(part.length).toBeLessThanOrEqual(answerPartBytes);
  const bytes = Buffer.concat(parts);
  expect(bytes.length).toBe(answer.length);
  // None is nearly empty but the last: each costs a turn.
  for (const part of parts.slice(0, -1)) expect(part.length).toBeGreaterThan(0);
  return bytes;
}

const types = new JsonTypes();
const messages = {
  range: types.named('etcdserverpb.RangeResponse'),
  put: types.named('etcdserverpb.PutResponse'),
  deleteRange: types.named('etcdserverpb.DeleteRangeResponse'),
  txn: types.named('etcdserverpb.TxnResponse'),
};

test('they are the bytes of protobufjs and the JSON of those, in parts', () => {
  const headers = new Headers(new FakeMember());
  let long = 0;
  fc.assert(
    fc.property(results, fc.integer({ min: 1, max: 2 ** 40 }), (result, revision) => {
      const answer = longAnswer(headers.field(revision).bytes, result, revision);
      if (answer === undefined) return;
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
      expect(Buffer.compare(whole(answer), theirs)).toBe(0);
      expect(Buffer.compare(answer.whole(), theirs)).toBe(0);
      const json = [...jsonParts(messages[result.type], answer)];
      expect(json.join('')).toBe(messageJson(messages[result.type], theirs));
    }),
    { numRuns: 300 },
  );
  expect(long).toBeGreaterThan(100);
});

test('the answer for a single key has the bytes of protobufjs', () => {
  const headers = new Headers(new FakeMember());
  fc.assert(
    fc.property(fc.option(versions, { nil: undefined }), fc.boolean(), fc.nat(1), (version, withValues, count) => {
      const kvs = copiesOf({ versions: version === undefined ? [] : [version], withValues });
      const theirs = wire.RangeResponse.encode(
        rangeResponse({ type: 'range', kvs, more: false, count }, headers.at(9)),
      );
      expect(Buffer.compare(keyAnswer(headers.field(9).bytes, version, withValues, count), theirs)).toBe(0);
    }),
    { numRuns: 1_000 },
  );
});

test('a large value and many small ones are cut into parts of a bounded size', () => {
  const version = (key: string, value: Uint8Array): KeyVersion =>
    loneVersion({ key: Buffer.from(key), value, sub: 0, createRevision: 2, modRevision: 3, version: 1, lease: 0n });
  const small = Array.from({ length: 20_000 }, (_, at) => version(`key/${at}`, Buffer.from('small')));
  const found = { versions: [version('key', Buffer.alloc(3_000_000, 'x')), ...small], withValues: true };
  const result: TxnOpResult = { type: 'range', kvs: [], found, more: false, count: found.versions.length };
  const answer = longAnswer(new Headers(new FakeMember()).field(3).bytes, result, 3);
  if (answer === undefined) throw new Error('it is long');
  expect(whole(answer).length).toBeGreaterThan(3_300_000);
  for (const part of jsonParts(messages.range, answer)) expect(part.length).toBeLessThan(2.5 * answerPartBytes);
});
