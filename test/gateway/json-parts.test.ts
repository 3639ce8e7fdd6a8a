/** Encoded answers with long lists become the same JSON in parts as at once. */
import { expect, test } from 'vitest';
import { answerPartBytes } from '../../src/base/limits.ts';
import { JsonTypes } from '../../src/gateway/json-fields.ts';
import { jsonParts } from '../../src/gateway/json-parts.ts';
import { messageJson } from '../../src/gateway/json-write.ts';
import { wireType } from '../../src/wire/codec.ts';
import { LongAnswer } from '../../src/wire/long-answer.ts';

const header = { revision: 7, raftTerm: 2 };
const many = <T>(item: (at: number) => T): T[] => Array.from({ length: 30_000 }, (_, at) => item(at));

test.each([
  ['LeaseTimeToLiveResponse', { header, ID: 5, TTL: 9, keys: many((at) => Buffer.from(`k${at}`.slice(0, at % 9))) }],
  ['LeaseLeasesResponse', { leases: many((at) => ({ ID: at })) }],
  ['AuthUserListResponse', { header, users: many((at) => `[${at}]`) }],
  ['RangeResponse', { header, kvs: many((at) => ({ version: at })), more: true, count: 3 }],
])('%s', (name, message) => {
  const bytes = wireType<object>(`etcdserverpb.${name}`).encode(message);
  const type = new JsonTypes().named(`etcdserverpb.${name}`);
  const parts = [...jsonParts(type, new LongAnswer([bytes]))];
  expect(parts.join('')).toBe(messageJson(type, bytes));
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(2 * answerPartBytes);
});
