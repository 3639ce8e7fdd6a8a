/** Tests the pacing of closes when many clients disconnect at once. */
import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { CloseQueue, closesPerIterationMax } from '../../../../src/transport/grpc/listener/close-queue.ts';

test('closes one batch immediately, then one per event loop iteration, in order', async () => {
  const queue = new CloseQueue();
  const sockets = Array.from({ length: 3 * closesPerIterationMax + 1 }, () => new Socket());
  for (const socket of sockets) queue.add(socket);
  const firstOpen: number[] = [];
  for (let iteration = 0; iteration < 5; iteration++) {
    firstOpen.push(sockets.findIndex(({ writableEnded }) => !writableEnded));
    await setImmediate();
  }
  expect(firstOpen).toEqual([closesPerIterationMax, 2 * closesPerIterationMax, 3 * closesPerIterationMax, -1, -1]);
  const later = new Socket();
  queue.add(later);
  expect(later.writableEnded).toBe(true);
});
