/** Compares responses that are encoded in parts with whole messages that protobufjs encodes. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runToCompletion } from '../../../../../src/base/steps.ts';
import type { KeyValue, TxnOpResult, TxnResult } from '../../../../../src/core/store/commands/outcome.ts';
import { createDetachedVersion } from '../../../../../src/core/store/mvcc/memory/version-writer.ts';
import { ResponseHeaders } from '../../../../../src/server/api/header.ts';
import { appendLeaseKeys, encodeLeasesResponse } from '../../../../../src/server/api/wire/encode/lease-lists.ts';
import { encodeKvResponse } from '../../../../../src/server/api/wire/encode/responses.ts';
import { toInt64 } from '../../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../../src/server/api/wire/messages.ts';
import { FakeMember } from '../../fake-member.ts';
import { deleteRangeResponse, putResponse, rangeResponse, txnResponse } from './reference-responses.ts';

const int64s = fc.oneof(
  fc.constant(0n),
  fc.integer({ min: 0, max: 300 }).map(BigInt),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
);
const raw = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.integer({ min: 120, max: 300 }).map((size) => Buffer.alloc(size, size)),
  fc.constant(Buffer.alloc(17_000, 1)),
);
const numbers = fc.oneof(fc.constant(0), fc.nat({ max: 400 }), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const keyValues: fc.Arbitrary<KeyValue> = fc.record({
  key: raw,
  createRevision: numbers,
  modRevision: numbers,
  version: numbers,
  value: raw,
  lease: int64s,
});
const putResults = fc.record({ type: fc.constant('put' as const), prevKv: fc.option(keyValues, { nil: undefined }) });
const rangeResults = fc.record({
  type: fc.constant('range' as const),
  kvs: fc.array(keyValues, { maxLength: 4 }),
  more: fc.boolean(),
  count: numbers,
});
const deleteResults = fc.record({
  type: fc.constant('deleteRange' as const),
  deleted: fc.nat({ max: 300 }),
  prevKvs: fc.array(keyValues, { maxLength: 4 }),
});
const txnResults: fc.Arbitrary<TxnResult> = fc.record({
  type: fc.constant('txn' as const),
  succeeded: fc.boolean(),
  responses: fc.array<TxnOpResult>(fc.oneof(putResults, rangeResults, deleteResults), { maxLength: 4 }),
});

const keyOf = (key: Uint8Array) =>
  createDetachedVersion({
    key,
    modRevision: 2,
    sub: 0,
    createRevision: 2,
    version: 1,
    value: Uint8Array.of(7),
    lease: 0n,
  });

test('responses are encoded exactly as by protobufjs', async () => {
  const headers = new ResponseHeaders(new FakeMember());
  const expectSame = (ours: Uint8Array | undefined, theirs: Uint8Array): void =>
    expect(Buffer.compare(ours ?? Buffer.alloc(0), theirs)).toBe(0);
  const revisions = fc.integer({ min: 1, max: 2 ** 40 });
  const inputs = fc.tuple(revisions, putResults, rangeResults, deleteResults, txnResults);
  await fc.assert(
    fc.property(inputs, ([revision, put, range, deleted, txn]) => {
      const header = headers.at(revision);
      const { bytes } = headers.field(revision);
      expectSame(encodeKvResponse(bytes, put, revision), wire.PutResponse.encode(putResponse(put, header)));
      expectSame(encodeKvResponse(bytes, range, revision), wire.RangeResponse.encode(rangeResponse(range, header)));
      expectSame(
        encodeKvResponse(bytes, deleted, revision),
        wire.DeleteRangeResponse.encode(deleteRangeResponse(deleted, header)),
      );
      expectSame(encodeKvResponse(bytes, txn, revision), wire.TxnResponse.encode(txnResponse(txn, header, revision)));
      const nested = { ...txn, responses: [range, { ...txn, responses: [txn, deleted] }, range, ...txn.responses] };
      expectSame(
        encodeKvResponse(bytes, nested, revision),
        wire.TxnResponse.encode(txnResponse(nested, header, revision)),
      );
    }),
    { numRuns: 500 },
  );
  const seconds = fc.integer({ min: -(2 ** 40), max: 9_000_000_000 });
  await fc.assert(
    fc.property(int64s, seconds, numbers, fc.array(raw, { maxLength: 4 }), (id, ttl, granted, keys) => {
      const header = headers.at(5);
      const { bytes } = headers.field(5);
      const ID = toInt64(id);
      const withoutKeys = wire.LeaseTimeToLiveResponse.encode({ header, ID, TTL: ttl, grantedTTL: granted });
      expectSame(
        runToCompletion(appendLeaseKeys(withoutKeys, keys.map(keyOf))),
        wire.LeaseTimeToLiveResponse.encode({ header, ID, TTL: ttl, grantedTTL: granted, keys }),
      );
      expectSame(
        runToCompletion(encodeLeasesResponse(bytes, [id, 1n])),
        wire.LeaseLeasesResponse.encode({ header, leases: [{ ID }, { ID: 1 }] }),
      );
      expectSame(bytes, wire.LeaseRevokeResponse.encode({ header }));
    }),
  );
});
