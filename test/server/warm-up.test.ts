/** @module-tag slow */
import protobuf from 'protobufjs';
import { expect, test, vi } from 'vitest';
import { lookupType, precompileCodecs, stepTypeLoading } from '../../src/api/wire/codec.ts';
import { flatTxnRequest } from '../../src/api/wire/txn-decode.ts';
import { postponementsMax, warmUpCodecs, warmUpDuringStartup } from '../../src/server/warm-up.ts';
import { wasLastTurnSlow } from '../../src/transport/socket/long-turn.ts';

vi.mock('node:timers/promises', () => ({ setTimeout: async () => {}, setImmediate: async () => {} }));
vi.mock('../../src/transport/socket/long-turn.ts', { spy: true });
vi.mock('../../src/api/wire/codec.ts', { spy: true });

test('a slow startup loads all types and transaction codecs, unless it is aborted', async () => {
  await warmUpDuringStartup(AbortSignal.abort());
  expect(stepTypeLoading()).toBe(true);
  // An early RPC loads only the types.
  lookupType('etcdserverpb.StatusRequest');
  expect(stepTypeLoading()).toBe(true);

  await warmUpDuringStartup(new AbortController().signal);
  expect(stepTypeLoading()).toBe(false);
  const setup = vi.spyOn(protobuf.Type.prototype, 'setup');
  const [compare, range, put, deletion] = ['0a00', '12020a00', '12021200', '12021a00'];
  expect(flatTxnRequest.decode(Buffer.from(compare + range + put + deletion, 'hex')).success).toHaveLength(3);
  expect(setup).not.toHaveBeenCalled();
});

test.each([
  [5, 0, [6, 7]],
  [0, 5, [6, 7]],
  [Number.POSITIVE_INFINITY, 0, [postponementsMax + 1, 2 * (postponementsMax + 1)]],
])(
  'steps are postponed during %d long and %d busy iterations, up to a limit',
  async (longTurns, busyTurns, expected) => {
    let turns = 0;
    const turnsOfSteps: number[] = [];
    vi.mocked(wasLastTurnSlow).mockImplementation(() => ++turns <= longTurns);
    vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(() => ({
      idle: 0,
      active: 0,
      utilization: turns <= busyTurns ? 0.9 : 0.1,
    }));
    vi.mocked(precompileCodecs).mockImplementation(function* () {
      do yield;
      while (turnsOfSteps.push(turns) < 2);
    });
    await warmUpCodecs(new AbortController().signal);
    expect(turnsOfSteps).toEqual(expected);
  },
);
