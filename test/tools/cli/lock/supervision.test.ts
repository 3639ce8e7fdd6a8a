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
    signal: (_, signal) => record(signal),
    kill: () => record('SIGKILL'),
    ...overrides,
  };
  const state = { tree: { root: 7 }, deadline: deadlineIn(() => 9_000), graceMs: 5_000, expiryGraceMs: 2_000 };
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
  [{ stop: 'lost' }, 0],
  [{ stop: 'SIGTERM' }, 0],
  [{ stop: 'SIGINT', hasReachedGroup: true }, 5_000],
])('without signals, as on Windows, a job with %j is killed at %d ms', (change, killMs) => {
  const { times, run } = supervise({ terminate: undefined, signal: undefined });
  run(6_000, change);
  expect(times.SIGKILL).toBe(killMs);
});

/** Supervises the command 7, its child 8, its grandchild 9 and the daemon 10. `sent` lists their stop signals. */
function superviseFamily(signalAction = undefined) {
  const parents = new Map(Object.entries({ 7: 1, 8: 7, 9: 8, 10: 1 }).map(([pid, parent]) => [Number(pid), parent]));
  const sent = [];
  const scan = () => [...parents].map(([pid, parent]) => ({ pid, parent, isInOwnerGroup: pid < 9 }));
  const signal = (pid, name) => sent.push(`${name} ${pid}`);
  return { ...supervise({ scan, signal, signalAction }), sent, exit: (pid) => parents.delete(pid) };
}

test.each([
  [{ stop: 'SIGTERM' }, ['SIGTERM 7'], [8, 9, 10]],
  [{ stop: 'SIGINT' }, ['SIGINT 7'], [7, 8, 9, 10]],
  [{ stop: 'SIGINT', hasReachedGroup: true }, [], [7, 8, 9, 10]],
  [{ stop: 'SIGTERM', hasReachedGroup: true }, [], [9, 10]],
])('a stop with %j sends %j, and SIGTERM to %j for the last fifth of the grace period', (change, first, late) => {
  const { times, run, sent } = superviseFamily();
  run(3_999, change);
  expect(sent.splice(0)).toEqual(first);
  run(1, change);
  expect(sent).toEqual(late.map((pid) => `SIGTERM ${pid}`));
  run(1_500, change);
  expect(times).toEqual({ SIGKILL: 5_000, killed: 5_000 });
});

test('after the command has exited, each process gets one SIGTERM when it has no parent', () => {
  const { run, sent, exit } = superviseFamily();
  run(500, { stop: 'SIGINT' });
  exit(7);
  run(500, { stop: 'SIGINT', exited: true });
  expect(sent.splice(0)).toEqual(['SIGINT 7', 'SIGTERM 8', 'SIGTERM 10']);
  exit(8);
  run(5_000, { stop: 'SIGINT', exited: true });
  expect(sent).toEqual(['SIGTERM 9']);
});

test.each([
  [{ stop: 'SIGTERM' }, 'caught', 'default', 4_000],
  [{ stop: 'SIGTERM' }, 'caught', 'ignored', 4_000],
  [{ stop: 'SIGTERM' }, 'caught', 'caught', 500],
  [{ stop: 'SIGTERM' }, 'default', 'default', 500],
  [{ stop: 'SIGINT', hasReachedGroup: true }, 'caught', 'caught', 4_000],
  [{ stop: 'SIGINT', hasReachedGroup: true }, 'default', 'default', 4_000],
  [{ stop: 'SIGINT', hasReachedGroup: true }, 'ignored', 'ignored', 500],
  [{ stop: 'SIGINT', hasReachedGroup: true }, undefined, undefined, 500],
])('after %j, an orphan whose action was %s and is %s gets SIGTERM at %d ms', (change, before, after, termMs) => {
  const action = vi.fn(() => before);
  const { run, sent, exit } = superviseFamily(action);
  run(499, change);
  action.mockReturnValue(after);
  exit(7);
  run(termMs === 500 ? 1 : termMs - 500, { ...change, exited: true });
  expect(sent.includes('SIGTERM 8')).toBe(termMs === 500);
  run(1, { ...change, exited: true });
  expect(sent).toContain('SIGTERM 8');
});

test('a loss during a stop ends the wait for the command, and does not extend the grace period', () => {
  const { times, run, sent } = superviseFamily();
  run(1_000, { stop: 'SIGTERM' });
  run(0, { stop: 'lost' });
  expect(sent).toEqual([7, 8, 9, 10].map((pid) => `SIGTERM ${pid}`));
  run(4_500, { stop: 'lost' });
  expect(times).toEqual({ SIGKILL: 5_000, killed: 5_000 });
});

test('without renewals during a stop, all get SIGTERM before the deadline, and the loss is reported', () => {
  const { times, run, sent } = superviseFamily();
  run(6_000);
  run(999, { stop: 'SIGTERM' });
  expect(sent).toHaveLength(1);
  run(1, { stop: 'SIGTERM' });
  expect(sent).toHaveLength(4);
  run(2_500, { stop: 'SIGTERM' });
  expect(times).toEqual({ expiring: 7_000, SIGKILL: 9_000, killed: 9_000 });
});

test('a process that survives SIGKILL is reported, and the job is not done', () => {
  const { times, run } = supervise({ scan: () => [{ pid: 7, isDaemon: true }] });
  run(60_000, { stop: 'SIGTERM', exited: true });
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
