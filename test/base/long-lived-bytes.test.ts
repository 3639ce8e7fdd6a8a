/** Long-lived buffers must not keep larger buffers alive. */
import { expect, test } from 'vitest';
import { allocLongLived } from '../../src/base/bytes.ts';
import { packCommands } from '../../src/core/store/commands/codec.ts';
import { toWatchSpec } from '../../src/server/api/wire/convert.ts';
import { wire } from '../../src/server/api/wire/messages.ts';

test('allocLongLived allocates exactly the requested size', () => {
  for (const count of [1, 100, 1_000, 5_000, 100_000]) expect(allocLongLived(count).buffer.byteLength).toBe(count);
});

test('an entry payload has its own exact allocation', () => {
  const payload = packCommands(Array.from({ length: 100 }, () => Buffer.alloc(20)));
  expect(payload.buffer.byteLength).toBe(payload.length);
});

test('a watcher copies its keys out of the request buffer', () => {
  const createRequest = { key: Buffer.from('from'), rangeEnd: Buffer.from('to') };
  const request = wire.WatchRequest.decode(wire.WatchRequest.encode({ createRequest })).createRequest;
  const { key, rangeEnd } = toWatchSpec(request as NonNullable<typeof request>);
  expect([key, rangeEnd].map(({ buffer }) => Buffer.from(buffer).toString())).toEqual(['from', 'to']);
});
