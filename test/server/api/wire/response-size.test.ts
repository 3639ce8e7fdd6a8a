/**
 * Tests that a request whose response would be too large is rejected without effect.
 * @module-tag slow
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readBytesMax, responseBytesMax } from '../../../../src/base/limits.ts';
import { chargedVersionBytes } from '../../../../src/core/store/quota.ts';
import type { Sparse } from '../../../../src/server/api/wire/codec.ts';
import { rpcError } from '../../../../src/server/api/wire/errors.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type TxnRequest, wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

const tooLarge = { code: 8, text: rpcError('responseTooLarge').message };
const opsMax = 128;
const times = <T>(count: number, one: T): T[] => Array.from({ length: count }, () => one);

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const txn = (message: Sparse<TxnRequest>) =>
  client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, message);
const range = (message: Parameters<typeof wire.RangeRequest.encode>[0]) =>
  client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, message);

test('rejects a txn that reads a large value many times, including its writes', async () => {
  fixture.member.put('large', 'x'.repeat(Math.ceil(readBytesMax / opsMax)));
  const read = { requestRange: { key: bytes('large') } };
  await expect(txn({ success: times(opsMax, read) })).rejects.toMatchObject(tooLarge);
  const write = { requestPut: { key: bytes('written'), value: bytes('never') } };
  const reads = times(2, { requestTxn: { success: times(64, read) } });
  await expect(txn({ success: [write, ...reads] })).rejects.toMatchObject(tooLarge);
  expect(toNumber((await range({ key: bytes('written') })).count)).toBe(0);
  const cheap = { requestRange: { key: bytes('large'), keysOnly: true } };
  expect((await txn({ success: [write, ...times(opsMax - 1, cheap)] })).responses).toHaveLength(opsMax);
});

test('rejects a txn that reads many small keys many times', async () => {
  // Their bytes alone stay below the limit.
  const value = 'v'.repeat(3 * chargedVersionBytes);
  const keys = Math.ceil(readBytesMax / opsMax / (value.length + chargedVersionBytes));
  for (let at = 0; at < keys; at++) fixture.member.put(`many/${at}`, value);
  const read = { requestRange: { key: bytes('many/'), rangeEnd: bytes('many0') } };
  await expect(txn({ success: times(opsMax, read) })).rejects.toMatchObject(tooLarge);
  const counted = { requestRange: { ...read.requestRange, countOnly: true } };
  const few = { requestRange: { ...read.requestRange, limit: 5 } };
  const response = await txn({ success: [...times(60, counted), ...times(60, few), read] });
  expect(response.responses.at(-1)?.responseRange?.kvs).toHaveLength(keys);
});

test('the prev_kv of a delete counts toward the limit', async () => {
  const value = 'x'.repeat(responseBytesMax / opsMax - chargedVersionBytes - 'large'.length);
  fixture.member.put('large', value);
  fixture.member.put('more', '');
  const reads = times(opsMax - 1, { requestRange: { key: bytes('large') } });
  const deleting = (prevKv: boolean): Sparse<TxnRequest> => ({
    success: [{ requestDeleteRange: { key: bytes('l'), rangeEnd: bytes('n'), prevKv } }, ...reads],
  });
  await expect(txn(deleting(true))).rejects.toMatchObject(tooLarge);
  expect(toNumber((await range({ key: bytes('large'), keysOnly: true })).count)).toBe(1);
  expect(toNumber((await txn(deleting(false))).responses[0]?.responseDeleteRange?.deleted ?? 0)).toBe(2);
});
