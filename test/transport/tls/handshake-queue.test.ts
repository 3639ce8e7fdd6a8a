/** Tests the pacing of simultaneous TLS handshakes. */

import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { HandshakeQueue } from '../../../src/transport/tls/handshake-queue.ts';

/** A fake socket with this remote address. */
const socketFrom = (address: string): Socket =>
  Object.defineProperty(new Socket(), 'remoteAddress', { value: address });
const ignore = (): void => undefined;

test('the time of a ClientHello, which Node processes in a later tick, counts against the budget', async () => {
  let nowMs = 0;
  const queue = new HandshakeQueue(new Scheduler(() => nowMs));
  for (let n = 0; n < 60; n++) queue.add(socketFrom(`10.0.0.${n}`), () => process.nextTick(() => nowMs++));
  await setImmediate();
  const before = nowMs;
  for (let n = 0; n < 10; n++) await setImmediate();
  // The second handshake of 1 ms begins within the 1.5 ms.
  expect(nowMs - before).toBe(20);
});

test('limits concurrent handshakes per address, and starts more as they finish or close', async () => {
  const queue = new HandshakeQueue(new Scheduler());
  const doneCallbacks: (() => void)[] = [];
  const sockets = Array.from({ length: 100 }, () => socketFrom('10.0.0.1'));
  for (const socket of sockets) queue.add(socket, (done) => doneCallbacks.push(done));
  let other = false;
  queue.add(socketFrom('10.0.0.2'), () => {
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
