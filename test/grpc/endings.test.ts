/** When connections end whose clients all leave at once. */
import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Endings, endingsPerTurnMax } from '../../src/grpc/endings.ts';

test('the first ones end at once, the others in order, as many in each turn of the event loop', async () => {
  const endings = new Endings();
  const sockets = Array.from({ length: 3 * endingsPerTurnMax + 1 }, () => new Socket());
  for (const socket of sockets) endings.add(socket);
  const firstOpen: number[] = [];
  for (let turn = 0; turn < 5; turn++) {
    firstOpen.push(sockets.findIndex(({ writableEnded }) => !writableEnded));
    await setImmediate();
  }
  expect(firstOpen).toEqual([endingsPerTurnMax, 2 * endingsPerTurnMax, 3 * endingsPerTurnMax, -1, -1]);
  const later = new Socket();
  endings.add(later);
  expect(later.writableEnded).toBe(true);
});
