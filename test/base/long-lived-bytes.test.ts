/** Memory of what is kept for long. */
import { expect, test } from 'vitest';
import { longLivedBytes } from '../../src/base/bytes.ts';
import { packCommands } from '../../src/state/codec.ts';
import { wire } from '../../src/wire/messages.ts';
import { watchSpecOf } from '../../src/wire/watch-convert.ts';

test('what is kept long pins no more memory than it needs', () => {
  for (const count of [1, 100, 1_000, 5_000, 100_000]) expect(longLivedBytes(count).buffer.byteLength).toBe(count);
});

test('so is the payload of an entry', () => {
  const payload = packCommands(Array.from({ length: 100 }, () => Buffer.alloc(20)));
  expect(payload.buffer.byteLength).toBe(payload.length);
});

test('a watcher keeps its keys, not the chunk that its request came in', () => {
  const createRequest = { key: Buffer.from('from'), rangeEnd: Buffer.from('to') };
  const asked = wire.WatchRequest.decode(wire.WatchRequest.encode({ createRequest })).createRequest;
  const { key, rangeEnd } = watchSpecOf(asked as NonNullable<typeof asked>);
  expect([key, rangeEnd].map(({ buffer }) => Buffer.from(buffer).toString())).toEqual(['from', 'to']);
});
