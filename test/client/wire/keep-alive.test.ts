/** Tests the messages of both renewal protocols. */
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { expect, test } from 'vitest';
import { CallFailure } from '../../../src/client/errors.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import { batchProtocol, etcdProtocol, type RenewalProtocol } from '../../../src/client/wire/keep-alive.ts';

const id = fc.oneof(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), fc.bigInt({ min: 0n, max: 300n }));
const ttlMs = fc.oneof(fc.nat(), fc.integer({ min: 0, max: 2 ** 52 }));
const header = fc.record({ clusterId: fc.bigInt(0n, 2n ** 64n - 1n), revision: fc.bigInt(0n, 2n ** 63n - 1n) });

/** Lists as proto3 sends them: packed. */
const { root } = protobuf.parse(
  'syntax = "proto3"; message Request { repeated int64 ids = 1; } ' +
    'message Response { repeated int64 ids = 2; repeated int64 ttl_ms = 3; }',
);
function packed(name: string, lists: Readonly<Record<string, readonly string[]>>): Uint8Array {
  const type = root.lookupType(name);
  return new Uint8Array(type.encode(type.fromObject(lists)).finish());
}

function read(protocol: RenewalProtocol, bytes: Uint8Array): [bigint, number][] {
  const received: [bigint, number][] = [];
  protocol.decode(bytes, (...response) => received.push(response));
  return received;
}

test('encodes batch requests', async () => {
  await fc.assert(
    fc.property(fc.array(id, { minLength: 1, maxLength: 50 }), (ids) => {
      const [message, ...more] = batchProtocol.encode(ids);
      expect(more).toEqual([]);
      expect(decode('KeepAliveRequest', message as Uint8Array)).toEqual({ ids });
      expect(packed('Request', { ids: ids.map(String) })).toEqual(message);
    }),
  );
});

test('decodes batch responses', async () => {
  await fc.assert(
    fc.property(header, fc.array(fc.tuple(id, ttlMs)), (responseHeader, responses) => {
      const message = {
        header: responseHeader,
        ids: responses.map(([each]) => each),
        ttlMs: responses.map(([, ms]) => BigInt(ms)),
      };
      expect(read(batchProtocol, encode('KeepAliveResponse', message))).toEqual(responses);
      const lists = { ids: message.ids.map(String), ttlMs: message.ttlMs.map(String) };
      expect(read(batchProtocol, packed('Response', lists))).toEqual(responses);
    }),
  );
});

test('encodes and decodes the messages of etcd', async () => {
  await fc.assert(
    fc.property(header, id, fc.nat(), (responseHeader, ID, ttl) => {
      expect(decode('LeaseKeepAliveRequest', etcdProtocol.encode([ID])[0] as Uint8Array)).toEqual({ ID });
      const response = encode('LeaseKeepAliveResponse', { header: responseHeader, ID, TTL: BigInt(ttl) });
      expect(read(etcdProtocol, response)).toEqual([[ID, ttl * 1_000]]);
    }),
  );
});

test('accepts unpacked numbers, unknown fields and negative TTLs', () => {
  expect(read(batchProtocol, Uint8Array.of(0x10, 5, 0x18, 7, 0x20, 9, 0x2d, 1, 2, 3, 4))).toEqual([[5n, 7]]);
  expect(read(etcdProtocol, encode('LeaseKeepAliveResponse', { ID: 3n, TTL: -1n }))).toEqual([[3n, 0]]);
});

test('throws only CallFailure on arbitrary bytes', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), fc.constantFrom(batchProtocol, etcdProtocol), (bytes, protocol) => {
      try {
        read(protocol, bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(CallFailure);
      }
    }),
    { numRuns: 2_000 },
  );
  expect(() => read(batchProtocol, Uint8Array.of(0x12, 1, 5))).toThrow(/1 ids with 0 TTLs/);
  expect(() => read(batchProtocol, Uint8Array.of(0x12, 9, 5))).toThrow(/not a valid KeepAliveResponse/);
});
