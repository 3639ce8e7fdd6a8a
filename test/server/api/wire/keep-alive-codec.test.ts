/**
 * Compares the hand-written keep-alive codecs with protobufjs: ids, errors and encoded bytes.
 * @module-tag slow
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { splitInt64 } from '../../../../src/base/binary/protobuf.ts';
import { encodeHeaderField, ResponseHeaders } from '../../../../src/server/api/header.ts';
import { etcdKeepAliveFormat } from '../../../../src/server/api/lease/keep-alive-formats.ts';
import { Renewal } from '../../../../src/server/api/lease/renewal.ts';
import { toBigInt, toInt64 } from '../../../../src/server/api/wire/int64.ts';
import {
  encodeKeepAliveBatch,
  encodeKeepAliveResponses,
  type RenewalResult,
  readKeepAlive,
  readKeepAliveBatch,
  trySendKeepAlive,
} from '../../../../src/server/api/wire/keep-alive-codec.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import type { Outgoing } from '../../../../src/transport/rpc/service.ts';
import { FakeMember } from '../fake-member.ts';
import { sentMessages } from './sent-messages.ts';

const ids = fc.oneof(
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  fc.constantFrom(0n, 1n, 127n, 128n, 2n ** 28n, 2n ** 32n, 2n ** 35n - 1n, 2n ** 53n, 2n ** 63n - 1n, -1n),
  fc.integer({ min: 0, max: 300 }).map(BigInt),
);
const ttls = fc.oneof(fc.integer({ min: 0, max: 1_000 }), fc.integer({ min: 0, max: 9_000_000_000_000 }));
/** Random bytes that are often a valid request, or nearly one. */
const garbage = fc.oneof(
  fc.uint8Array({ maxLength: 14 }),
  fc.array(fc.constantFrom(0x08, 0x0a, 0x80, 0xff, 0x7f, 0x01, 0x00, 0x02, 0x0b), { maxLength: 14 }).map(Buffer.from),
);

const idFrom = (hi: number, lo: number): bigint => BigInt.asIntN(64, (BigInt(hi) << 32n) | BigInt(lo >>> 0));

function outcomeOf<T>(read: () => T): T | string {
  try {
    return read();
  } catch (error) {
    return String(error);
  }
}

/** Decodes one request as a stream does. */
function decodeSingle(bytes: Uint8Array): bigint | undefined {
  const decoded: bigint[] = [];
  readKeepAlive(
    // Between bytes that look like a request.
    Buffer.concat([Buffer.of(8, 1), bytes, Buffer.of(8, 1)]),
    2,
    2 + bytes.length,
    { onLeaseId: (hi, lo) => decoded.push(idFrom(hi, lo)) },
  );
  expect(decoded).toHaveLength(1);
  return decoded[0];
}

function decodeBatch(bytes: Uint8Array, idsMax = 1_000): bigint[] | undefined {
  const decoded: bigint[] = [];
  return readKeepAliveBatch(bytes, idsMax, { onLeaseId: (hi, lo) => decoded.push(idFrom(hi, lo)) })
    ? decoded
    : undefined;
}

test('a request is decoded as by protobufjs', async () => {
  await fc.assert(
    fc.property(ids, (id) => {
      const bytes = wire.LeaseKeepAliveRequest.encode({ ID: toInt64(id) });
      expect(decodeSingle(bytes)).toBe(id);
      for (let cut = 0; cut < bytes.length; cut++) expectLikeProtobufjs(bytes.subarray(0, cut));
    }),
  );
  await fc.assert(fc.property(garbage, expectLikeProtobufjs), { numRuns: 5_000 });
});

function expectLikeProtobufjs(bytes: Uint8Array): void {
  const theirs = outcomeOf(() => toBigInt(wire.LeaseKeepAliveRequest.decode(bytes).ID));
  expect(outcomeOf(() => decodeSingle(bytes))).toBe(theirs);
}

test('a canonical batch takes the fast path, which agrees with protobufjs', async () => {
  await fc.assert(
    fc.property(fc.array(ids, { minLength: 1, maxLength: 60 }), (many) => {
      const bytes = wire.KeepAliveRequest.encode({ ids: many.map(toInt64) });
      expect(decodeBatch(bytes)).toEqual(many);
      expect(decodeBatch(bytes, many.length - 1)).toBeUndefined();
      for (let cut = 0; cut < bytes.length; cut++) expectBatchLikeProtobufjs(bytes.subarray(0, cut));
    }),
  );
  await fc.assert(fc.property(garbage, expectBatchLikeProtobufjs), { numRuns: 5_000 });
});

function expectBatchLikeProtobufjs(bytes: Uint8Array): void {
  const ours = decodeBatch(bytes);
  if (ours !== undefined) expect(ours).toEqual(wire.KeepAliveRequest.decode(bytes).ids.map(toBigInt));
}

/** Returns the message that `trySendKeepAlive` passes to the transport. */
function captureTrySend(response: RenewalResult): Buffer {
  let framed = Buffer.alloc(0);
  const trySend = ({ buffer, byteOffset }: DataView, bytes: number): boolean => {
    framed = Buffer.from(new Uint8Array(buffer, byteOffset, bytes));
    return true;
  };
  expect(trySendKeepAlive(response, { trySend } as Outgoing)).toBe(true);
  expect([framed[0], framed.readUInt32BE(1)]).toEqual([0, framed.length - 5]);
  return framed.subarray(5);
}

test('the largest response fits the scratch buffer, and a transport may decline it', () => {
  const max = Number.MAX_SAFE_INTEGER;
  const bytes = encodeHeaderField(splitInt64(-1n), splitInt64(-1n), max, max);
  const response = { ...splitInt64(-1n), wireTtl: max, header: { bytes } };
  expect([captureTrySend(response)]).toEqual(sentMessages(encodeKeepAliveResponses([response])));
  expect(trySendKeepAlive(response, { trySend: () => false } as unknown as Outgoing)).toBe(false);
  expect(trySendKeepAlive(response, {} as Outgoing)).toBe(false);
});

test('a stream uses trySend for a single response, and otherwise write', () => {
  const renewal = new Renewal(0, 7, new ResponseHeaders(new FakeMember()).field(), { onResponse: () => {} });
  const callsFor = (count: number, accepts: boolean): string[] => {
    const calls: string[] = [];
    const outgoing = { trySend: () => calls.push('try') > 0 && accepts, write: () => calls.push('write') > 0 };
    expect(etcdKeepAliveFormat.send(new Array(count).fill(renewal), outgoing as unknown as Outgoing)).toBe(true);
    return calls;
  };
  expect([callsFor(1, true), callsFor(1, false), callsFor(2, true)]).toEqual([
    ['try'],
    ['try', 'write'],
    ['write', 'write'],
  ]);
});

test('responses are encoded exactly as by protobufjs', async () => {
  const member = new FakeMember();
  const headers = new ResponseHeaders(member);
  const responses = fc.array(fc.tuple(ids, ttls, fc.integer({ min: 0, max: 2 ** 40 })), {
    minLength: 1,
    maxLength: 20,
  });
  await fc.assert(
    fc.property(responses, (inputs) => {
      const results: RenewalResult[] = inputs.map(([id, ttl, revision]) => ({
        ...splitInt64(id),
        wireTtl: ttl,
        header: headers.field(revision),
      }));
      const theirs = inputs.map(([id, TTL, revision]) =>
        wire.LeaseKeepAliveResponse.encode({ header: headers.at(revision), ID: toInt64(id), TTL }),
      );
      expect(sentMessages(encodeKeepAliveResponses(results))).toEqual(theirs.map((bytes) => Buffer.from(bytes)));
      expect(results.map(captureTrySend)).toEqual(theirs.map((bytes) => Buffer.from(bytes)));
      const [, , revision] = inputs[0] as (typeof inputs)[number];
      const together = wire.KeepAliveResponse.encode({
        header: headers.at(revision),
        ids: inputs.map(([id]) => toInt64(id)),
        ttlMs: inputs.map(([, ttl]) => ttl),
      });
      expect(sentMessages(encodeKeepAliveBatch(results, headers.field(revision).bytes))).toEqual([
        Buffer.from(together),
      ]);
    }),
  );
});

test('the header is encoded again when the revision or term changes', () => {
  const member = new FakeMember();
  const headers = new ResponseHeaders(member);
  const first = headers.field();
  expect(headers.field()).toBe(first);
  member.put('k', 'v');
  expect(headers.field().revision).toBe(first.revision + 1);
  member.term++;
  const { bytes, term } = headers.field();
  expect(term).toBe(member.term);
  expect(Buffer.from(bytes)).toEqual(Buffer.from(wire.PutResponse.encode({ header: headers.now() })));
});
