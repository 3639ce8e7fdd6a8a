/** Tests the scheduling of streams that are blocked by flow control. */
import { expect, test } from 'vitest';
import { SharedLimit } from '../../../src/base/shared-limit.ts';
import { ControlFrames } from '../../../src/transport/http2/control-frames.ts';
import { FloodLimiter } from '../../../src/transport/http2/flood-limiter.ts';
import { FrameWriter } from '../../../src/transport/http2/frame-writer.ts';
import { HeaderField } from '../../../src/transport/http2/hpack/header-field.ts';
import { RequestHeaders } from '../../../src/transport/http2/request-headers.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
import { Streams } from '../../../src/transport/http2/streams.ts';
import { requestFields } from './client.ts';

const headers = new RequestHeaders();
for (const [name, value] of requestFields) headers.onField(new HeaderField(name, value));

/** Creates the streams of one connection. */
function connection(): { readonly streams: Streams; respond(id: number, bytes: number): Stream; write(): boolean } {
  let last: Stream | undefined;
  const host = {
    onRequest: (stream: Stream) => {
      last = stream;
    },
    requestSend() {},
    onResponseEndedBeforeRequest() {},
    onIdle() {},
  };
  const account = new SharedLimit(1_000).account('one');
  const streams = new Streams(host, 100, account, new ControlFrames(), new FloodLimiter());
  const out = new FrameWriter(1024 * 1024);
  return {
    streams,
    respond: (id, bytes) => {
      streams.onHeaders(headers, id, true);
      last?.sendMessage(Buffer.alloc(bytes));
      return last as Stream;
    },
    write: () => {
      const more = streams.queue.write(out);
      out.length = 0;
      return more;
    },
  };
}

test.each([true, false])('reset streams do not accumulate in a blocked queue (written: %s)', (written) => {
  const { streams, respond: enqueue, write } = connection();
  const respond = (id: number, bytes: number): void => {
    enqueue(id, bytes);
    if (written) write();
  };
  respond(1, 100_000);
  respond(3, 10);
  let sizeMax = 0;
  for (let id = 5; id < 10_000; id += 2) {
    respond(id, 1);
    streams.onReset(id);
    sizeMax = Math.max(sizeMax, streams.queue.size);
  }
  expect(sizeMax).toBeLessThan(300);
  // The remaining streams are still served.
  streams.setInitialWindowSize(200_000);
  streams.increaseSendWindow(200_000);
  while (write());
  expect([streams.bufferedBytes, streams.queue.size]).toEqual([0, 0]);
});

test('when the window opens, at most eight short responses overtake the oldest', () => {
  const { streams, respond, write } = connection();
  streams.setInitialWindowSize(10_000_000);
  const unsent = new Map<number, Stream>();
  const respondAndWrite = (id: number, bytes: number): void => {
    unsent.set(id, respond(id, bytes));
    write();
  };
  respondAndWrite(1, 3_000_000);
  respondAndWrite(3, 2_000_000);
  for (let id = 5; id < 5 + 2 * 20; id += 2) respondAndWrite(id, 995);
  const done = (): number[] => [...unsent].flatMap(([id, { unsentBytes }]) => (unsentBytes === 0 ? [id] : []));
  expect(done()).toEqual([]);
  // Enough for eight short responses and part of the oldest.
  streams.increaseSendWindow(8_000 + 10_000);
  write();
  expect(done()).toEqual([5, 7, 9, 11, 13, 15, 17, 19]);
  expect(unsent.get(3)?.unsentBytes).toBe(2_000_005);
  expect(unsent.get(1)?.unsentBytes).toBeLessThan(3_000_005 - 65_535);
});

test('a long response is not starved by shorter ones that each fill the window', () => {
  const { streams, respond, write } = connection();
  streams.setInitialWindowSize(10_000_000);
  const long = respond(1, 500_000);
  write();
  for (let id = 3; id < 3 + 2 * 100; id += 2) {
    respond(id, 65_530);
    write();
    streams.increaseSendWindow(65_535);
    write();
  }
  expect(long.unsentBytes).toBe(0);
});
