/**
 * Checks that messages which bypass the send queue respect ordering and flow control.
 * @module-tag slow
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { inlineDataBytesMax } from '../../../src/transport/http2/control-frames.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
import { Http2Client, headers, type RecordingHandler, reset, settings, windowUpdate } from './client.ts';

const trySend = (stream: Stream, bytes: Buffer): boolean =>
  stream.trySend(new DataView(bytes.buffer, bytes.byteOffset), bytes.length);

/** Opens stream 1 and sends its response headers and first byte. */
function startResponse(windowBytes = 65_535): { readonly client: Http2Client; readonly stream: Stream } {
  const client = Http2Client.connect();
  client.send(settings([4, windowBytes]), headers(1));
  const { stream } = client.calls[0] as RecordingHandler;
  expect(trySend(stream, Buffer.of(1)), 'before the headers').toBe(false);
  stream.sendRaw(Buffer.of(1));
  client.receive();
  client.takeFrames();
  return { client, stream };
}

test('the message is copied and sent with the next write', () => {
  const { client, stream } = startResponse();
  const [bytes, sendRequestsBefore] = [Buffer.of(7, 8), client.sendRequests];
  expect(trySend(stream, bytes)).toBe(true);
  bytes.fill(0);
  expect([client.sendRequests - sendRequestsBefore, client.connection.streams.bufferedBytes]).toEqual([1, 0]);
  client.receive();
  expect(client.takeFrames()).toEqual(['0/0 1: 0708']);
});

test('it precedes a reset, and fails on an ended stream', () => {
  const { client, stream } = startResponse();
  trySend(stream, Buffer.of(7));
  stream.reset(8);
  expect(trySend(stream, Buffer.of(8))).toBe(false);
  client.receive();
  expect(client.takeFrames()).toEqual(['0/0 1: 07', '3/0 1: 00000008']);
  const [ended, cancelled] = [startResponse(), startResponse()];
  ended.stream.end({ code: 0, text: '' });
  cancelled.client.send(reset(1));
  expect([ended, cancelled].map((each) => trySend(each.stream, Buffer.of(8)))).toEqual([false, false]);
});

test('the bypass is bounded for a client that does not read', () => {
  const { stream } = startResponse();
  const accepted = Array.from({ length: 1_000 }, () => trySend(stream, Buffer.alloc(41)));
  expect(accepted.filter(Boolean)).toHaveLength(Math.floor(inlineDataBytesMax / 50));
});

test('it leaves the shared window to a stream that waits for it', () => {
  const { client, stream } = startResponse(1_000_000);
  client.send(headers(3));
  client.calls[1]?.stream.sendRaw(Buffer.alloc(100_000));
  client.receive();
  client.connection.read(windowUpdate(0, 100), client.nowMs);
  expect(trySend(stream, Buffer.of(7))).toBe(false);
  client.send(windowUpdate(0, 100_000));
  expect(trySend(stream, Buffer.of(7))).toBe(true);
});

test('it stays in order with queued messages and within both windows', async () => {
  const step = fc.tuple(
    fc.constantFrom('now', 'now', 'queue', 'write', 'own', 'shared'),
    fc.integer({ min: 1, max: 40 }),
  );
  const trial = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    // Together with the first byte, this leaves 20 bytes in each window.
    const { client, stream } = startResponse();
    stream.sendRaw(Buffer.alloc(65_535 - 21));
    client.receive();
    client.takeFrames();
    const windows = { own: 20, shared: 20 };
    const all: Buffer[] = [];
    for (const [kind, count] of steps) {
      if (kind === 'now' || kind === 'queue') {
        const bytes = Buffer.alloc(count, all.length);
        all.push(bytes);
        if (kind === 'queue' || !trySend(stream, bytes)) stream.sendRaw(bytes);
        continue;
      }
      if (kind === 'write') client.receive();
      else {
        windows[kind] += count;
        client.send(windowUpdate(kind === 'own' ? 1 : 0, count));
      }
      expect(client.responseBody(1)).toEqual(Buffer.concat(all).subarray(0, Math.min(windows.own, windows.shared)));
    }
  });
  await fc.assert(trial, { numRuns: 300 });
});
