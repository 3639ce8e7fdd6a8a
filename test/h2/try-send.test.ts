/**
 * Short messages that pass the send queue keep their order, and both windows.
 * @module-tag slow
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { joinedBytesMax } from '../../src/h2/control-frames.ts';
import type { Stream } from '../../src/h2/stream.ts';
import { H2Peer, headers, reset, settings, type ToyCall, windowUpdate } from './peer.ts';

const trySend = (stream: Stream, bytes: Buffer): boolean =>
  stream.trySend(new DataView(bytes.buffer, bytes.byteOffset), bytes.length);

/** Stream 1, whose head and first byte have left. */
function answering(windowBytes = 65_535): { readonly peer: H2Peer; readonly stream: Stream } {
  const peer = H2Peer.settled();
  peer.send(settings([4, windowBytes]), headers(1));
  const { stream } = peer.calls[0] as ToyCall;
  expect(trySend(stream, Buffer.of(1)), 'before the head').toBe(false);
  stream.framed(Buffer.of(1));
  peer.receive();
  peer.news();
  return { peer, stream };
}

test('a copy leaves with the next write, and is not kept', () => {
  const { peer, stream } = answering();
  const [bytes, wantsSend] = [Buffer.of(7, 8), peer.wantsSend];
  expect(trySend(stream, bytes)).toBe(true);
  bytes.fill(0);
  expect([peer.wantsSend - wantsSend, peer.connection.keptBytes]).toEqual([1, 0]);
  peer.receive();
  expect(peer.news()).toEqual(['0/0 1: 0708']);
});

test('it comes before the reset of its stream, and none follows an end', () => {
  const { peer, stream } = answering();
  trySend(stream, Buffer.of(7));
  stream.reset(8);
  expect(trySend(stream, Buffer.of(8))).toBe(false);
  peer.receive();
  expect(peer.news()).toEqual(['0/0 1: 07', '3/0 1: 00000008']);
  const [ended, cancelled] = [answering(), answering()];
  ended.stream.end({ code: 0, text: '' });
  cancelled.peer.send(reset(1));
  expect([ended, cancelled].map((each) => trySend(each.stream, Buffer.of(8)))).toEqual([false, false]);
});

test('a client that does not read gets only a few', () => {
  const { stream } = answering();
  const taken = Array.from({ length: 1_000 }, () => trySend(stream, Buffer.alloc(41)));
  expect(taken.filter(Boolean)).toHaveLength(Math.floor(joinedBytesMax / 50));
});

test('it leaves the shared window to a stream that waits for it', () => {
  const { peer, stream } = answering(1_000_000);
  peer.send(headers(3));
  peer.calls[1]?.stream.framed(Buffer.alloc(100_000));
  peer.receive();
  peer.connection.read(windowUpdate(0, 100), peer.nowMs);
  expect(trySend(stream, Buffer.of(7))).toBe(false);
  peer.send(windowUpdate(0, 100_000));
  expect(trySend(stream, Buffer.of(7))).toBe(true);
});

test('among queued messages it keeps its place, and neither window is exceeded', () => {
  const step = fc.tuple(
    fc.constantFrom('now', 'now', 'queue', 'write', 'own', 'shared'),
    fc.integer({ min: 1, max: 40 }),
  );
  const trial = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    // One byte and these leave 20 of each window.
    const { peer, stream } = answering();
    stream.framed(Buffer.alloc(65_535 - 21));
    peer.receive();
    peer.news();
    const windows = { own: 20, shared: 20 };
    const all: Buffer[] = [];
    for (const [kind, count] of steps) {
      if (kind === 'now' || kind === 'queue') {
        const bytes = Buffer.alloc(count, all.length);
        all.push(bytes);
        if (kind === 'queue' || !trySend(stream, bytes)) stream.framed(bytes);
        continue;
      }
      if (kind === 'write') peer.receive();
      else {
        windows[kind] += count;
        peer.send(windowUpdate(kind === 'own' ? 1 : 0, count));
      }
      expect(peer.bodyOf(1)).toEqual(Buffer.concat(all).subarray(0, Math.min(windows.own, windows.shared)));
    }
  });
  fc.assert(trial, { numRuns: 300 });
});
