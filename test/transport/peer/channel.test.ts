import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { connect, createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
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

const pings = (times) => times.map((ms) => new FrameWriter().frame('ping', (writer) => writer.f64(ms)));

// A sender whose window is full waits for the last pong.
test('every ping of a burst gets a pong over TLS, whose writes complete asynchronously', async () => {
  const psk = Buffer.alloc(32, 1);
  const server = createServer({ pskCallback: () => psk }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect(server.address().port, '127.0.0.1', {
    ciphers: 'TLS_AES_128_GCM_SHA256',
    pskCallback: () => ({ psk, identity: 'member' }),
    checkServerIdentity: () => undefined,
  });
  const [accepted] = await once(server, 'secureConnection');
  server.close();
  const [sender, receiver] = [new Channel(socket), new Channel(accepted)];
  for (const channel of [sender, receiver]) {
    channel.consume(() => undefined);
    onTestFinished(() => channel.destroy('done'));
  }
  let pongs = 0;
  sender.onRoundTrip = () => pongs++;
  sender.send(pings([1, 2, 3]));
  await expect.poll(() => pongs, { timeout: 4_000 }).toBe(3);
});

test('pongs do not accumulate for a peer that does not read', async () => {
  const stream = new Duplex({ highWaterMark: 1_000, read: () => undefined, write: () => undefined });
  const channel = new Channel(Object.assign(stream, { setNoDelay: () => undefined }));
  onTestFinished(() => channel.destroy('done'));
  channel.consume(() => undefined);
  const burst = Buffer.concat(pings(Array(1_000).fill(1)).flatMap(({ pieces }) => pieces));
  stream.push(burst);
  await expect.poll(() => channel.receivedBytes).toBe(burst.length);
  expect(channel.bufferedBytes).toBeGreaterThan(0);
  expect(channel.bufferedBytes).toBeLessThan(1_100);
});
