/** Tests the timing of the supervisor's signals, with fake timers. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { deadlineIn } from '../../../../src/tools/cli/lock/deadline.ts';
import { Supervision } from '../../../../src/tools/cli/lock/supervision.ts';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

/** Supervises a process that ignores SIGTERM. `times` records when each signal and event first occurred. */
function supervise(overrides = {}) {
  const times = {};
  const record = (name) => (times[name] ??= Date.now());
  const tree = {
    scan: () => ('SIGKILL' in times ? [] : [{ pid: 7, isDaemon: false }]),
    terminate: () => record('SIGTERM'),
    kill: () => record('SIGKILL'),
    ...overrides,
  };
  const state = { deadline: deadlineIn(() => 9_000), graceMs: 5_000, expiryGraceMs: 2_000 };
  const supervision = new Supervision(state, ({ type }) => record(type), tree);
  const run = (ms, change = {}) => {
    supervision.update({ ...state, ...change });
    vi.advanceTimersByTime(ms);
  };
  return { times, run };
}

test('without renewals, SIGTERM precedes the deadline and SIGKILL meets it', () => {
  const { times, run } = supervise();
  run(20_000);
  expect(times).toEqual({ SIGTERM: 7_000, expiring: 7_000, SIGKILL: 9_000, killed: 9_000 });
});

test('a renewal postpones both signals', () => {
  const { times, run } = supervise();
  run(6_999);
  run(20_000, { deadline: deadlineIn(() => 9_001) });
  expect(times).toMatchObject({ SIGTERM: 14_000, SIGKILL: 16_000 });
});

test.each([
  [1_000, 6_000],
  [6_000, 9_000],
])('a stop at %d ms kills at %d ms, after the grace period or at the deadline', (stopMs, killMs) => {
  const { times, run } = supervise();
  run(stopMs);
  run(20_000, { stop: 'lost' });
  expect(times).toEqual({ SIGTERM: stopMs, SIGKILL: killMs, killed: killMs });
});

test('a host that was suspended past the deadline kills without a grace period', () => {
  const { times, run } = supervise();
  run(3_000);
  vi.setSystemTime(60_000);
  run(1_000);
  expect(Object.keys(times)).toEqual(['expiring', 'SIGKILL', 'killed']);
});

test.each([
  ['lost', 0],
  ['interrupted', 5_000],
])('without SIGTERM, as on Windows, a job that is %s is killed at %d ms', (stop, killMs) => {
  const { times, run } = supervise({ terminate: undefined });
  run(6_000, { stop });
  expect(times.SIGKILL).toBe(killMs);
});

test('a process that survives SIGKILL is reported, and the job is not done', () => {
  const { times, run } = supervise({ scan: () => [{ pid: 7, isDaemon: true }] });
  run(60_000, { stop: 'interrupted', exited: true });
  expect(Object.keys(times)).toEqual(['SIGTERM', 'SIGKILL', 'killed', 'unkillable']);
});

test('one empty scan does not end the job', () => {
  const { times, run } = supervise({ scan: vi.fn(() => [{ pid: 8, isDaemon: false }]).mockReturnValueOnce([]) });
  run(3_000, { exited: true });
  expect(Object.keys(times)).toEqual(['background']);
});

test('a daemon outlives a command that exits by itself', () => {
  const { times, run } = supervise({ scan: () => [{ pid: 8, isDaemon: true }] });
  run(60_000, { exited: true });
  expect(Object.keys(times)).toEqual(['done']);
});

test('a renewal that arrives during a slow scan keeps the job running', () => {
  const scan = vi
    .fn(() => [{ pid: 7, isDaemon: false }])
    .mockImplementationOnce(() => {
      vi.setSystemTime(10_000);
      return [{ pid: 7, isDaemon: false }];
    });
  const { times, run } = supervise({ scan });
  run(0);
  expect(scan).toHaveBeenCalledOnce();
  run(3_000, { deadline: deadlineIn(() => 9_000) });
  expect(times).toEqual({});
});

test('at the deadline, known processes are killed before the scan, and others after it', () => {
  const calls = [];
  const scan = () => {
    calls.push('scan');
    return [{ pid: 7, isDaemon: false }];
  };
  const { run } = supervise({ scan, kill: () => calls.push('kill') });
  run(8_999);
  calls.length = 0;
  run(1);
  expect(calls).toEqual(['kill', 'scan', 'kill']);
});

test('a process that a slow scan finds at the deadline is not reported as unkillable', () => {
  const scan = vi.fn(() => [{ pid: 7, isDaemon: false }]);
  const { times, run } = supervise({ scan });
  run(8_999);
  scan.mockReturnValue([]).mockImplementationOnce(() => {
    vi.advanceTimersByTime(2_000);
    return [{ pid: 8, isDaemon: false }];
  });
  run(5_000);
  expect(Object.keys(times)).toEqual(['SIGTERM', 'expiring', 'SIGKILL', 'killed']);
});

test('the exit of the command does not postpone the report of an unkillable process', () => {
  const { times, run } = supervise({ scan: () => [{ pid: 8, isDaemon: false }] });
  run(9_500);
  run(900, { exited: true });
  expect(times.unkillable).toBeGreaterThanOrEqual(10_000);
});
