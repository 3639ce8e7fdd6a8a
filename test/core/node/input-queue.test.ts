import { expect, test } from 'vitest';
import { inputsPerTurnMax } from '../../../src/base/limits.ts';
import type { Input } from '../../../src/core/node/input.ts';
import { InputQueue } from '../../../src/core/node/input-queue.ts';
import { put } from '../state/support/commands.ts';

const tick: Input = { type: 'tick' };

function renewals(count: number): Input[] {
  return Array.from({ length: count }, (_, id) => {
    return { type: 'leaseQuery', kind: 'keepAlive', id: BigInt(id), timeoutMs: 1_000, reply: () => {} };
  });
}

test('a turn takes inputs in order, up to its limit', () => {
  const queue = new InputQueue();
  expect(queue.take()).toEqual([]);
  for (let i = 0; i < inputsPerTurnMax; i++) queue.push(tick);
  queue.push({ type: 'stop' });
  expect(queue.take()).toHaveLength(inputsPerTurnMax);
  expect(queue.length).toBe(1);
  expect(queue.take()).toEqual([{ type: 'stop' }]);
  expect(queue.length).toBe(0);
});

test('lease queries have their own limit in a turn', () => {
  const queue = new InputQueue(10);
  const inputs = renewals(21);
  for (const input of inputs) queue.push(input);
  expect(queue.take()).toEqual(inputs.slice(0, 10));
  queue.push(tick);
  expect(queue.take()).toEqual([...inputs.slice(10, 20), tick]);
  expect(queue.take()).toEqual(inputs.slice(20));
});

test('ticks overtake the requests that a long command has left, and no others', () => {
  const queue = new InputQueue(60);
  const read: Input = { type: 'barrier', timeoutMs: 5_000, reply: () => {} };
  const pushReadsAndTick = (): void => {
    for (let n = 0; n < 15; n++) queue.push(read);
    queue.push(tick);
  };
  pushReadsAndTick();
  expect([queue.take().indexOf(tick), queue.take().indexOf(tick)]).toEqual([-1, 5]);
  pushReadsAndTick();
  expect(queue.takeStateless()).toEqual([tick]);
  queue.push(tick);
  expect(queue.take().indexOf(tick)).toBe(0);
});

test('forwarded commands count like a member’s own', () => {
  const queue = new InputQueue(300);
  const commands = Array.from({ length: 25 }, () => new Uint8Array(1));
  for (let batch = 1; batch <= 3; batch++) {
    queue.push({
      type: 'message',
      message: { type: 'forwardCommands', from: 2n, to: 1n, term: 1, boot: 1, batch, commands },
    });
  }
  expect([queue.take().length, queue.take().length]).toEqual([2, 1]);
});

test('L19: renewals overtake queued writes, also during a long command', () => {
  const queue = new InputQueue(10);
  for (let n = 0; n < 50; n++) {
    queue.push({ type: 'propose', command: put('a', 'v'), timeoutMs: 1_000, reply: () => {} });
  }
  const inputs = renewals(20);
  for (const input of inputs) queue.push(input);
  expect(queue.takeStateless()).toEqual(inputs.slice(0, 10));
  expect(queue.take().slice(0, 10)).toEqual(inputs.slice(10));
});

test('V6: large puts of many connections leave no backlog before a renewal', () => {
  const queue = new InputQueue();
  const command = put('a', 'v'.repeat(60_000));
  for (let n = 0; n < 200; n++) queue.push({ type: 'propose', command, timeoutMs: 1_000, reply: () => {} });
  queue.push(renewals(1)[0]);
  expect(queue.take()).toHaveLength(201);
});
