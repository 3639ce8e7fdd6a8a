/** Who waits for a window that its client does not open. */
import { expect, test } from 'vitest';
import { SharedLimit } from '../../src/base/shared-limit.ts';
import { ControlFrames } from '../../src/h2/control-frames.ts';
import { Floods } from '../../src/h2/floods.ts';
import { FrameWriter } from '../../src/h2/frame-writer.ts';
import { HeaderField } from '../../src/h2/header-field.ts';
import { RequestHead } from '../../src/h2/request-head.ts';
import type { Stream } from '../../src/h2/stream.ts';
import { Streams } from '../../src/h2/streams.ts';
import { requestFields } from './peer.ts';

const head = new RequestHead();
for (const [name, value] of requestFields) head.field(new HeaderField(name, value));

/** Streams of one connection, and what they write. */
function connection(): { readonly streams: Streams; ask(id: number, bytes: number): Stream; write(): boolean } {
  let last: Stream | undefined;
  const host = {
    called: (stream: Stream) => {
      last = stream;
    },
    sendable() {},
    lingering() {},
    idle() {},
  };
  const room = new SharedLimit(1_000).account('one');
  const streams = new Streams(host, 100, room, new ControlFrames(), new Floods());
  const out = new FrameWriter(1024 * 1024);
  return {
    streams,
    ask: (id, bytes) => {
      streams.onHead(head, id, true);
      last?.message(Buffer.alloc(bytes));
      return last as Stream;
    },
    write: () => {
      const more = streams.queue.write(out);
      out.length = 0;
      return more;
    },
  };
}

test.each([true, false])(
  'streams that are given up while they wait keep no place, though none gets its turn: written %s',
  (written) => {
    const { streams, ask: asks, write } = connection();
    const ask = (id: number, bytes: number): void => {
      asks(id, bytes);
      if (written) write();
    };
    ask(1, 100_000);
    ask(3, 10);
    let placesMax = 0;
    for (let id = 5; id < 10_000; id += 2) {
      ask(id, 1);
      streams.onReset(id);
      placesMax = Math.max(placesMax, streams.queue.places);
    }
    expect(placesMax).toBeLessThan(300);
    // Who still waits is served.
    streams.firstWindow(200_000);
    streams.widen(200_000);
    while (write());
    expect([streams.keptBytes, streams.queue.places]).toEqual([0, 0]);
  },
);

test('when the window opens, short answers pass long ones, and eight of them the one that has waited longest', () => {
  const { streams, ask, write } = connection();
  streams.firstWindow(10_000_000);
  const unsent = new Map<number, Stream>();
  const asked = (id: number, bytes: number): void => {
    unsent.set(id, ask(id, bytes));
    write();
  };
  asked(1, 3_000_000);
  asked(3, 2_000_000);
  for (let id = 5; id < 5 + 2 * 20; id += 2) asked(id, 995);
  const done = (): number[] => [...unsent].flatMap(([id, { unsentBytes }]) => (unsentBytes === 0 ? [id] : []));
  expect(done()).toEqual([]);
  // Room for eight short answers and a part of the longest.
  streams.widen(8_000 + 10_000);
  write();
  expect(done()).toEqual([5, 7, 9, 11, 13, 15, 17, 19]);
  expect(unsent.get(3)?.unsentBytes).toBe(2_000_005);
  expect(unsent.get(1)?.unsentBytes).toBeLessThan(3_000_005 - 65_535);
});
