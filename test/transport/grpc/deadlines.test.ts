/** Tests the RPC deadlines in simulated time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Deadlines } from '../../../src/transport/grpc/deadlines.ts';

test('every deadline fires once, never early and at most 5 ms late, and then the timer stops', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const deadlines = new Deadlines();
  const timeoutsMs = [1, 7, 40, 120, 300, 4_999, 70_001];
  const lateMs: number[] = [];
  for (const timeoutMs of timeoutsMs) {
    const dueMs = performance.now() + timeoutMs;
    deadlines.add({ onDeadline: () => lateMs.push(performance.now() - dueMs) }, dueMs);
  }
  vi.advanceTimersByTime(80_000);
  expect(lateMs).toHaveLength(timeoutsMs.length);
  expect(lateMs.filter((ms) => ms < 0 || ms > 5)).toEqual([]);
  expect(vi.getTimerCount()).toBe(0);
});
