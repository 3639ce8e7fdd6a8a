import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { EventBuffer } from '../../../src/client/watch/event-buffer.ts';

test.each([
  ['shift', ['a', 'b']],
  ['drain', [['a'], ['b']]],
])('two readers waiting in %s share the events, and neither sees a false end', async (read, expected) => {
  const buffer = new EventBuffer();
  const reads = Promise.all([buffer[read](), buffer[read]()]);
  buffer.push('a', 1);
  await nextIteration();
  buffer.push('b', 1);
  expect(await reads).toEqual(expected);
});
