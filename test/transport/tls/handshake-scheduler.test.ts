/** Tests the pacing of simultaneous TLS handshakes. */
import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { HandshakeScheduler } from '../../../src/transport/tls/handshake-scheduler.ts';

/** A fake socket with this remote address. */
const socketFrom = (address: string): Socket =>
  Object.defineProperty(new Socket(), 'remoteAddress', { value: address });
const ignore = (): void => undefined;

test('starts a limited batch per event loop iteration, and fewer if handshakes are slow', async () => {
  const scheduler = new HandshakeScheduler();
  let started = 0;
  for (let n = 0; n < 60; n++)
    scheduler.add(socketFrom(`10.0.0.${n}`), () => {
      started++;
      for (const endMs = performance.now() + 10; n >= 40 && performance.now() < endMs; );
    });
  const batchSizes: number[] = [];
  while (started < 60) {
    const before = started;
    await setImmediate();
    batchSizes.push(started - before);
    expect(batchSizes.length).toBeLessThan(100);
  }
  expect(Math.max(...batchSizes)).toBeLessThanOrEqual(8);
  expect(batchSizes.slice(-10)).toEqual(batchSizes.slice(-10).map(() => 1));
});

test('limits concurrent handshakes per address, and admits more as they finish or close', async () => {
  const scheduler = new HandshakeScheduler();
  const doneCallbacks: (() => void)[] = [];
  const sockets = Array.from({ length: 100 }, () => socketFrom('10.0.0.1'));
  for (const socket of sockets) scheduler.add(socket, (done) => doneCallbacks.push(done));
  let other = false;
  scheduler.add(socketFrom('10.0.0.2'), () => {
    other = true;
  });
  const settle = async (): Promise<void> => {
    for (let n = 0; n < 50; n++) await setImmediate();
  };
  await settle();
  expect([doneCallbacks.length, other]).toEqual([16, true]);
  for (const done of doneCallbacks.slice(0, 10)) done();
  await settle();
  expect(doneCallbacks).toHaveLength(26);
  // One is waiting, and the other is in progress.
  sockets[26]?.destroy();
  sockets[25]?.destroy();
  await settle();
  expect(doneCallbacks).toHaveLength(27);
  for (const socket of sockets) socket.destroy(undefined).on('error', ignore);
  await settle();
  expect(doneCallbacks).toHaveLength(27);
});
