/** Checks that incremental and one-shot encoding produce the same JSON for long lists. */
import { expect, test } from 'vitest';
import { responsePartBytes } from '../../../../../src/base/limits.ts';
import { protobufToJson } from '../../../../../src/server/api/gateway/json/encode.ts';
import { encodeJsonParts } from '../../../../../src/server/api/gateway/json/encode-parts.ts';
import { JsonTypes } from '../../../../../src/server/api/gateway/json/schema.ts';
import { wireType } from '../../../../../src/server/api/wire/codec.ts';
import { LargeResponse } from '../../../../../src/server/api/wire/encode/large-response.ts';

const header = { revision: 7, raftTerm: 2 };
const many = <T>(item: (i: number) => T): T[] => Array.from({ length: 30_000 }, (_, i) => item(i));

test.each([
  ['LeaseTimeToLiveResponse', { header, ID: 5, TTL: 9, keys: many((i) => Buffer.from(`k${i}`.slice(0, i % 9))) }],
  ['LeaseLeasesResponse', { leases: many((i) => ({ ID: i })) }],
  ['AuthUserListResponse', { header, users: many((i) => `[${i}]`) }],
  ['RangeResponse', { header, kvs: many((i) => ({ version: i })), more: true, count: 3 }],
])('%s', (name, message) => {
  const bytes = wireType<object>(`etcdserverpb.${name}`).encode(message);
  const type = new JsonTypes().lookup(`etcdserverpb.${name}`);
  const parts = [...encodeJsonParts(type, new LargeResponse([bytes]))];
  expect(parts.join('')).toBe(protobufToJson(type, bytes));
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(2 * responsePartBytes);
});
