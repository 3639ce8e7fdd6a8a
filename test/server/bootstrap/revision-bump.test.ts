/** The revision that a restored member proposes, with correct and incorrect clocks (S8). */
import { afterEach, expect, test, vi } from 'vitest';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { bumpRevision } from '../../../src/server/bootstrap/revision-bump.ts';
import { MachineDriver } from '../../core/state/support/commands.ts';

afterEach(() => vi.restoreAllMocks());

function restoredMember(revision) {
  const driver = new MachineDriver(new StateMachine());
  driver.do({ type: 'bump', revision, onlyIfPending: false });
  driver.machine.scalars.set('bumpPending', 1);
  const member = { state: driver.machine, barrier: vi.fn(), propose: vi.fn(async (command) => driver.do(command)) };
  const log = { info: vi.fn(), warn: vi.fn() };
  const start = (isStopping = () => false) => bumpRevision({ bumpRevisionOnStart: false }, member, log, isStopping);
  return { driver, member, log, start };
}

test.each([
  ['correct', 1.9e12, 1.9e15, 0],
  ['behind the restored revision', 1.7e12, 1.8e15 + 1e9, 1],
  ['centuries ahead', 9e12, 1.8e15 + 1e9, 1],
])('a revision of 16 digits rises with a clock that is %s', async (_, nowMs, revision, warnings) => {
  vi.spyOn(Date, 'now').mockReturnValue(nowMs);
  const { member, log, start } = restoredMember(1.8e15);
  await start();
  expect(member.state.revision).toBe(revision);
  expect(log.warn).toHaveBeenCalledTimes(warnings);
});

test.each([
  ['2030-01-01', 3_653 * 86_400 * 50_000, 0],
  ['2083-01-01', 23_011 * 86_400 * 50_000, 0],
  ['1970-01-01', 2e9, 1],
  ['2090-01-01', 2e9, 1],
])('a shorter revision stays within 14 digits on %s', async (date, revision, warnings) => {
  vi.spyOn(Date, 'now').mockReturnValue(Date.parse(date));
  const { member, log, start } = restoredMember(1e9);
  await start();
  expect(member.state.revision).toBe(revision);
  expect(String(revision).length).toBeLessThanOrEqual(14);
  expect(log.warn).toHaveBeenCalledTimes(warnings);
});

test('a bump that timed out but took effect is not repeated', async () => {
  const { driver, member, start } = restoredMember(5);
  member.propose.mockImplementationOnce(async (command) => {
    driver.do(command);
    throw new Error('timed out');
  });
  await start();
  expect(member.propose).toHaveBeenCalledOnce();
});

test('without a leader the member logs the remedy once and retries until it is stopped', async () => {
  const { member, log, start } = restoredMember(5);
  member.barrier.mockRejectedValue(new Error('no leader'));
  await start(() => member.barrier.mock.calls.length === 2);
  expect(member.state.revision).toBe(5);
  expect(log.info.mock.calls).toEqual([[expect.stringContaining('start a majority'), expect.anything()]]);
});
