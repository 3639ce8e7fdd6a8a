import { once } from 'node:events';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { peerReadBytesPerIterationMax } from '../../../src/base/limits.ts';
import { Channel } from '../../../src/transport/peer/channel.ts';
import { defaultTimings } from '../../../src/transport/peer/timings.ts';
import { FrameWriter, seal } from '../../../src/transport/peer/wire/frame.ts';

test('a burst of large frames arrives in order, spread over event loop iterations', async () => {
  const [count, bytes] = [64, 64 * 1024];
  // Unlike a kernel, it has all of them ready at once.
  const socket = Object.assign(new PassThrough(), { setNoDelay: () => undefined });
  for (let n = 0; n < count; n++) {
    const frame = new FrameWriter().unsealed('snapshotChunk', (writer) => writer.bytes(Buffer.alloc(bytes, n)));
    socket.push(Buffer.concat(seal(frame).pieces));
  }
  const channel = new Channel(socket as unknown as Socket);
  const lastBytes: (number | undefined)[] = [];
  channel.establish(defaultTimings);
  channel.consume(({ body }) => lastBytes.push(body.at(-1)));
  let iterations = 0;
  for (; lastBytes.length < count && iterations < 10 * count; iterations++) await new Promise(setImmediate);
  channel.destroy('done');
  await once(socket, 'close');
  expect(lastBytes).toEqual(Array.from({ length: count }, (_, n) => n));
  expect(iterations).toBeGreaterThanOrEqual((count * bytes) / peerReadBytesPerIterationMax - 1);
});
