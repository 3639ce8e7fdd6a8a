/** @module-tag slow */
import protobuf from 'protobufjs';
import { expect, test, vi } from 'vitest';
import { longTurnsPassedMax, prepareDuringLongStart, prepareMessages } from '../../src/server/preparing.ts';
import { isLongTurn } from '../../src/socket/long-turn.ts';
import { loadsTypes, preparing, reflected } from '../../src/wire/codec.ts';
import { flatTxnRequest } from '../../src/wire/txn-steps.ts';

vi.mock('node:timers/promises', () => ({ setTimeout: async () => {}, setImmediate: async () => {} }));
vi.mock('../../src/socket/long-turn.ts', { spy: true });
vi.mock('../../src/wire/codec.ts', { spy: true });

test('a long start leaves neither types nor code to the first txn, unless it is stopped', async () => {
  await prepareDuringLongStart(AbortSignal.abort());
  expect(loadsTypes()).toBe(true);
  // A call that comes early waits for the types alone.
  reflected('etcdserverpb.StatusRequest');
  expect(loadsTypes()).toBe(true);

  await prepareDuringLongStart(new AbortController().signal);
  expect(loadsTypes()).toBe(false);
  const setup = vi.spyOn(protobuf.Type.prototype, 'setup');
  const [compare, range, put, deletion] = ['0a00', '12020a00', '12021200', '12021a00'];
  expect(flatTxnRequest.decode(Buffer.from(compare + range + put + deletion, 'hex')).success).toHaveLength(3);
  expect(setup).not.toHaveBeenCalled();
});

test.each([
  [5, 0, [6, 7]],
  [0, 5, [6, 7]],
  [Number.POSITIVE_INFINITY, 0, [longTurnsPassedMax + 1, 2 * (longTurnsPassedMax + 1)]],
])('steps pass over some of %d long turns and %d busy ones', async (longTurns, busyTurns, wanted) => {
  let turns = 0;
  const turnsOfSteps: number[] = [];
  vi.mocked(isLongTurn).mockImplementation(() => ++turns <= longTurns);
  vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(() => ({
    idle: 0,
    active: 0,
    utilization: turns <= busyTurns ? 0.9 : 0.1,
  }));
  vi.mocked(preparing).mockImplementation(function* () {
    do yield false;
    while (turnsOfSteps.push(turns) < 2);
  });
  await prepareMessages(new AbortController().signal);
  expect(turnsOfSteps).toEqual(wanted);
});
