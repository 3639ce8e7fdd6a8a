/**
 * Tests that the messages of KV.RangeStream add up to the response of Range.
 * @module-tag slow
 */

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { KeyVersion } from '../../../../src/core/store/mvcc/memory/key-version.ts';
import { type Sparse, wireType } from '../../../../src/server/api/wire/codec.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type RangeRequest, type RangeResponse, wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
  for (let at = 0; at < 500; at++) {
    fixture.member.put(`k/${String(at).padStart(3, '0')}`, 'v'.repeat(at % 7 === 0 ? 40_000 : 10));
  }
});
afterEach(() => fixture.stop());

const part = wireType<{ readonly rangeResponse: RangeResponse }>('etcdserverpb.RangeStreamResponse');
const all = { key: bytes('k/'), rangeEnd: bytes('k0') };

async function streamed(message: Sparse<RangeRequest>): Promise<readonly Uint8Array[]> {
  const stream = client.serverStream('/etcdserverpb.KV/RangeStream', wire.RangeRequest.encode(message));
  const status = await stream.status;
  if (status.code !== 0) throw status;
  return stream.messages;
}

test.each([
  ['all', all],
  ['keys', { ...all, keysOnly: true }],
  ['some', { ...all, limit: 123 }],
  ['how many', { ...all, countOnly: true }],
  ['one', { key: bytes('k/001') }],
  ['none', { key: bytes('nothing') }],
  ['an older revision', { ...all, revision: 50 }],
])('%s', async (_name, message) => {
  const whole = await client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, message);
  const parts = (await streamed(message)).map((each) => part.decode(each).rangeResponse);
  const bytesOf = (kvs: RangeResponse['kvs']): Uint8Array => wire.RangeResponse.encode({ kvs });
  expect(Buffer.compare(bytesOf(parts.flatMap(({ kvs }) => kvs)), bytesOf(whole.kvs))).toBe(0);
  const last = parts.at(-1);
  expect([toNumber(last?.count ?? 0), last?.more, last?.header]).toEqual([
    toNumber(whole.count),
    whole.more,
    whole.header,
  ]);
  for (const { header, count } of parts.slice(0, -1)) expect([header, toNumber(count)]).toEqual([null, 0]);
  if (whole.kvs.length > 100) expect(parts.length).toBeGreaterThan(3);
});

test('does not copy the whole result', async () => {
  const copies = vi.spyOn(KeyVersion.prototype, 'copyValue');
  onTestFinished(() => copies.mockRestore());
  await streamed(all);
  expect(copies.mock.calls.length).toBeLessThan(500);
});

test('rejects the same requests as etcd', async () => {
  const unimplemented = (text: string) => ({ code: 12, text });
  await expect(streamed({ ...all, sortOrder: 2 })).rejects.toMatchObject(
    unimplemented('RangeStream does not support custom sort orders'),
  );
  await expect(streamed({ ...all, minModRevision: 3 })).rejects.toMatchObject(
    unimplemented('RangeStream does not support revision filters'),
  );
  await expect(streamed({ key: bytes('') })).rejects.toMatchObject({ code: 3 });
  await expect(streamed({ ...all, revision: 9_999 })).rejects.toMatchObject({ code: 11 });
});
