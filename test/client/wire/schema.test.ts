/** Checks the client's message schema against `proto/`. */
import protobuf from 'protobufjs';
import { describe, expect, test } from 'vitest';
import { lookupType, methodTypes } from '../../../src/api/wire/codec.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import { calls, type MessageName, schema } from '../../../src/client/wire/schema.ts';

const packages: Readonly<Record<string, string>> = {
  KeyValue: 'mvccpb',
  Event: 'mvccpb',
  KeepAliveRequest: 'leasehold.v1',
  KeepAliveResponse: 'leasehold.v1',
  NewLease: 'leasehold.v1',
  GrantResponse: 'leasehold.v1',
  ListRequest: 'leasehold.v1',
  ListResponse: 'leasehold.v1',
  LeaseInfo: 'leasehold.v1',
  WatchCausesResponse: 'leasehold.v1',
  LeasedTxnRequest: 'leasehold.v1',
  ...Object.fromEntries(
    [
      'LookRequest LookResponse MemberLook MemberReport Totals RoundTrip LogLine SoonestRequest SoonestResponse SoonLease FreezeRequest FreezeResponse',
      'ExplainRequest ExplainResponse LeaseLife LeaseEnd LeaseRenewals Incident Problem ClientLoad',
    ]
      .flatMap((names) => names.split(' '))
      .map((name) => [name, 'leasehold.v1']),
  ),
  Permission: 'authpb',
  UserAddOptions: 'authpb',
};
const fullName = (name: string): string => `${packages[name] ?? 'etcdserverpb'}.${name}`;

describe.each(Object.entries(schema))('%s', (name, fields) => {
  const declared = lookupType(fullName(name));
  test('has the fields, numbers and kinds of proto/', () => {
    const described = declared.fieldsArray.map((field) => {
      const kind = field.resolve().resolvedType instanceof protobuf.Enum ? 'int32' : field.type;
      const rule = field.repeated ? '*' : field.partOf !== null ? '?' : '';
      return `${field.name}=${field.id}:${rule}${kind.replace(/^(mvccpb|etcdserverpb|authpb)\./, '')}`;
    });
    expect(fields.split(/\s+/).filter(Boolean).sort()).toEqual(described.sort());
    expect(Object.keys(declared.fields)).toHaveLength(described.length);
  });
});

test('every call has the types of proto/', () => {
  for (const [path, request, response] of Object.values(calls)) {
    expect(methodTypes(path)).toEqual({ request: fullName(request), response: fullName(response) });
  }
});

test('64-bit values round-trip, and absent fields stay absent', () => {
  const sent = { ID: 2n ** 63n - 1n, TTL: -(2n ** 63n) };
  expect(decode('LeaseKeepAliveResponse', encode('LeaseKeepAliveResponse', sent))).toEqual({ header: null, ...sent });
  expect(decode('RequestOp' satisfies MessageName, new Uint8Array())).toEqual({});
});

test('omits empty bytes except in a oneof, because etcd treats an empty range end as unbounded', () => {
  const empty = new Uint8Array();
  const key = Uint8Array.of(1);
  expect(encode('DeleteRangeRequest', { key, rangeEnd: empty })).toEqual(encode('DeleteRangeRequest', { key }));
  const compare = (rangeEnd?: Uint8Array) =>
    encode('TxnRequest', { compare: [{ key, rangeEnd, target: 3, value: empty }], success: [{ requestPut: { key } }] });
  expect(compare(empty)).toEqual(compare());
  expect(decode('TxnRequest', compare()).compare[0]?.value).toHaveLength(0);
});
