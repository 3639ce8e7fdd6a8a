import { expect, test, vi } from 'vitest';
import { prepareDuringLongStart } from '../../src/server/preparing.ts';
import { loadsTypes } from '../../src/wire/codec.ts';

vi.mock('node:timers/promises', () => ({ setTimeout: () => Promise.resolve() }));

test('a long start leaves no loading of types to the first call, unless it is stopped', async () => {
  await prepareDuringLongStart(AbortSignal.abort());
  expect(loadsTypes()).toBe(true);
  await prepareDuringLongStart(new AbortController().signal);
  expect(loadsTypes()).toBe(false);
});
