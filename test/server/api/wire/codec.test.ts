import { describe, expect, test } from 'vitest';
import { declaredMethods, methodTypes, wireType } from '../../../../src/server/api/wire/codec.ts';
import { toBigInt, toInt64, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, text } from '../wire-client.ts';

describe('int64', () => {
  const ids = [0n, 1n, -1n, 7_587_861_231_231_231_231n, 2n ** 63n - 1n, -(2n ** 63n), 1n << 32n, -(1n << 32n)];

  test.each(ids)('%s keeps every bit on the wire', (id) => {
    const sent = wire.LeaseRevokeRequest.encode({ ID: toInt64(id) });
    expect(toBigInt(wire.LeaseRevokeRequest.decode(sent).ID)).toBe(id);
  });

  test('uint64 ids stay positive', () => {
    const id = 12_101_053_776_118_486_841n;
    const sent = wire.MemberListResponse.encode({ header: { clusterId: toInt64(id) } });
    expect(toBigInt(wire.MemberListResponse.decode(sent).header?.clusterId ?? 0)).toBe(id);
  });

  test('numbers beyond the safe range are clamped, never rounded past a real revision', () => {
    expect(toNumber(toInt64(2n ** 63n - 1n))).toBe(Number.MAX_SAFE_INTEGER);
    expect(toNumber(toInt64(-(2n ** 63n)))).toBe(Number.MIN_SAFE_INTEGER);
    expect(toNumber(toInt64(2n ** 53n - 1n))).toBe(Number.MAX_SAFE_INTEGER);
    expect(toNumber(toInt64(-5n))).toBe(-5);
  });
});

describe('messages', () => {
  test('proto3: unset fields read as defaults, default values are not sent', () => {
    const empty = wire.RangeRequest.decode(new Uint8Array(0));
    expect(empty.key).toHaveLength(0);
    expect(toNumber(empty.limit)).toBe(0);
    expect(empty.serializable).toBe(false);
    const listed = wireType<{ readonly rangeEnd: Uint8Array }>('leasehold.v1.ListRequest').decode(new Uint8Array(0));
    const leased = wireType<{ readonly txn: Uint8Array }>('etcdserverpb.FlatLeasedTxnRequest').decode(
      new Uint8Array(0),
    );
    expect([listed.rangeEnd, leased.txn]).toEqual([new Uint8Array(0), new Uint8Array(0)]);
    expect(wire.RangeRequest.encode({ key: bytes(''), limit: 0, serializable: false, sortOrder: 0 })).toHaveLength(0);
  });

  test('the bytes are etcd’s: a put with a lease', () => {
    // field 1 "k", field 2 "v", field 3 varint 300
    expect(text(wire.PutRequest.encode({ key: bytes('k'), value: bytes('v'), lease: 300 }))).toBe(
      '\x0a\x01k\x12\x01v\x18\xac\x02',
    );
  });

  test('unknown fields are ignored', () => {
    expect(wire.PutRequest.decode(bytes('\x08\x05')).key).toHaveLength(0); // field 1 as a varint: not the field we know
    const withMore = bytes('\x0a\x01k\xa2\x06\x03abc\x98\x3e\x01');
    expect(text(wire.PutRequest.decode(withMore).key)).toBe('k');
  });

  test.each([
    ['truncated', '\x0a\x05k'],
    ['length beyond the end, 2 GiB', '\x0a\xff\xff\xff\xff\x07k'],
    ['endless varint', '\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff'],
    ['field number 0', '\x00\x01'],
    ['unmatched group end', '\x0c'],
  ])('malformed: %s', (_what, raw) => {
    expect(() => wire.PutRequest.decode(bytes(raw))).toThrow('grpc: error unmarshalling request');
  });

  test('deep nesting is rejected before it can overflow the stack', () => {
    let nested = bytes('');
    for (let depth = 0; depth < 1_000; depth++) {
      const op = bytes(`\x22${length(nested)}${text(nested)}`);
      nested = bytes(`\x12${length(op)}${text(op)}`);
    }
    expect(() => wire.TxnRequest.decode(nested)).toThrow('etcdserver: too many operations in txn request');
  });

  test('the last field of a oneof wins', () => {
    const op = bytes('\x12\x03\x0a\x01p\x0a\x03\x0a\x01r');
    expect(wire.TxnRequest.decode(bytes(`\x12${length(op)}${text(op)}`)).success[0]?.request).toBe('requestRange');
  });
});

describe('proto files', () => {
  test('declare the methods of etcd and leasehold', () => {
    const methods = declaredMethods();
    expect(methods.get('/etcdserverpb.Lease/LeaseKeepAlive')).toBe('bidi_stream');
    expect(methods.get('/etcdserverpb.Maintenance/Snapshot')).toBe('server_stream');
    expect(methods.get('/etcdserverpb.KV/Txn')).toBe('unary');
    expect(methods.size).toBe(6 + 1 + 5 + 5 + 8 + 17 + 2 + 5 + 2 + 2 + 15);
    expect(methodTypes('/etcdserverpb.KV/Compact')).toEqual({
      request: 'etcdserverpb.CompactionRequest',
      response: 'etcdserverpb.CompactionResponse',
    });
  });
});

/** A length as a varint. */
function length(raw: Uint8Array): string {
  let left = raw.length;
  let varint = '';
  for (; left > 127; left >>>= 7) varint += String.fromCharCode((left & 127) | 128);
  return varint + String.fromCharCode(left);
}
