/** Tests a multi-megabyte range response alongside other RPCs on the same connection. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { toNumber } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes, Fixture, type WireClient } from '../../server/api/wire-client.ts';

const mebibyte = 1024 * 1024;
const keyCount = 16;

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  // The send budget is far smaller than the large response.
  fixture = await Fixture.start({ accept: { unreadBytesPerConnectionMax: 2 * mebibyte } });
  client = fixture.client();
  for (let i = 0; i < keyCount; i++) {
    fixture.member.put(`big/${i}`, String.fromCharCode(65 + (i % 26)).repeat(mebibyte));
  }
  fixture.member.put('small', 'x');
});
afterEach(() => fixture.stop());

const range = (message: Parameters<typeof wire.RangeRequest.encode>[0]) =>
  client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, message);

test('a large response arrives intact without blocking small RPCs', async () => {
  let finished = false;
  const list = range({ key: bytes('big/'), rangeEnd: bytes('big0') }).finally(() => {
    finished = true;
  });
  let smallResponses = 0;
  while (!finished) {
    const { kvs } = await range({ key: bytes('small') });
    expect(kvs).toHaveLength(1);
    if (!finished) smallResponses++;
  }
  const { kvs, count } = await list;
  expect(toNumber(count)).toBe(keyCount);
  expect(kvs.every(({ value }) => value.length === mebibyte && value[0] === value.at(-1))).toBe(true);
  expect(smallResponses).toBeGreaterThan(10);
});
