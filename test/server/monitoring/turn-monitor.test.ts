/** Counting and rate-limited logging of slow turns and late heartbeats. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { TurnMonitor } from '../../../src/server/monitoring/turn-monitor.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function setUp(): {
  readonly monitor: TurnMonitor;
  readonly lines: string[];
  turn(isLeader: boolean, tookMs: number): void;
} {
  const lines: string[] = [];
  const monitor = new TurnMonitor({ heartbeatMs: 100, slowTurnMs: 100 }, { warn: (line) => lines.push(line) });
  const turn = (isLeader: boolean, tookMs: number): void => {
    const startMs = performance.now();
    vi.advanceTimersByTime(tookMs);
    monitor.recordTurn(isLeader, startMs);
  };
  return { monitor, lines, turn };
}

test('a turn of over 100 ms is slow', () => {
  const { monitor, lines, turn } = setUp();
  turn(false, 100);
  expect(monitor.slowTurns).toBe(0);
  turn(false, 101);
  turn(false, 150);
  expect(monitor.slowTurns).toBe(2);
  expect(lines).toEqual(['apply request took too long']);
});

test('a pause of over two heartbeat intervals counts as a late heartbeat only on the leader', () => {
  const { monitor, lines, turn } = setUp();
  turn(true, 1);
  vi.advanceTimersByTime(198);
  turn(true, 1);
  expect(monitor.lateHeartbeats).toBe(0);
  vi.advanceTimersByTime(200);
  turn(false, 1);
  expect(monitor.lateHeartbeats).toBe(0);
  vi.advanceTimersByTime(200);
  turn(true, 1);
  expect(monitor.lateHeartbeats).toBe(1);
  expect(lines).toHaveLength(1);
  vi.advanceTimersByTime(10_000);
  turn(true, 1);
  expect(lines).toHaveLength(2);
});
