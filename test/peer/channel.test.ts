import { once } from 'node:events';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { Channel } from '../../src/peer/channel.ts';
import { FrameWriter, seal } from '../../src/peer/frame.ts';
import { defaultTimings } from '../../src/peer/timings.ts';
import { readBytesPerTurnMax } from '../../src/socket/direct-socket.ts';

test('a flood of large frames arrives whole and in order, a limited part in each turn of the event loop', async () => {
  const [count, bytes] = [64, 64 * 1024];
  // Unlike a kernel, it has all of them ready at once.
  const socket = Object.assign(new PassThrough(), { setNoDelay: () => undefined });
  for (let n = 0; n < count; n++) {
    const frame = new FrameWriter().unsealed('snapshotChunk', (writer) => writer.bytes(Buffer.alloc(bytes, n)));
    socket.push(Buffer.concat(seal(frame).pieces));
  }
  const channel = new Channel(socket as unknown as Socket);
  const marks: (number | undefined)[] = [];
  channel.open(defaultTimings);
  channel.consume(({ body }) => marks.push(body.at(-1)));
  let turns = 0;
  for (; marks.length < count && turns < 10 * count; turns++) await new Promise(setImmediate);
  channel.end('done');
  await once(socket, 'close');
  expect(marks).toEqual(Array.from({ length: count }, (_, n) => n));
  expect(turns).toBeGreaterThanOrEqual((count * bytes) / readBytesPerTurnMax - 1);
});
