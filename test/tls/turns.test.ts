/** When handshakes begin that all want to at once. */
import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { HandshakeTurns } from '../../src/tls/turns.ts';

/** A socket of that address, by what a handshake's turn looks at. */
const from = (address: string): Socket => Object.defineProperty(new Socket(), 'remoteAddress', { value: address });
const none = (): void => undefined;

test('some begin in a turn of the event loop, fewer if they take long', async () => {
  const turns = new HandshakeTurns();
  let begun = 0;
  for (let n = 0; n < 60; n++)
    turns.add(from(`10.0.0.${n}`), () => {
      begun++;
      for (const endMs = performance.now() + 10; n >= 40 && performance.now() < endMs; );
    });
  const each: number[] = [];
  while (begun < 60) {
    const before = begun;
    await setImmediate();
    each.push(begun - before);
    expect(each.length).toBeLessThan(100);
  }
  expect(Math.max(...each)).toBeLessThanOrEqual(8);
  expect(each.slice(-10)).toEqual(each.slice(-10).map(() => 1));
});

test('of one address some are on their way, and the next follow when they are over or gone', async () => {
  const turns = new HandshakeTurns();
  const ends: (() => void)[] = [];
  const sockets = Array.from({ length: 100 }, () => from('10.0.0.1'));
  for (const socket of sockets) turns.add(socket, (over) => ends.push(over));
  let other = false;
  turns.add(from('10.0.0.2'), () => {
    other = true;
  });
  const settle = async (): Promise<void> => {
    for (let n = 0; n < 50; n++) await setImmediate();
  };
  await settle();
  expect([ends.length, other]).toEqual([16, true]);
  for (const over of ends.slice(0, 10)) over();
  await settle();
  expect(ends).toHaveLength(26);
  // One that waits, and one that is on its way.
  sockets[26]?.destroy();
  sockets[25]?.destroy();
  await settle();
  expect(ends).toHaveLength(27);
  for (const socket of sockets) socket.destroy(undefined).on('error', none);
  await settle();
  expect(ends).toHaveLength(27);
});
