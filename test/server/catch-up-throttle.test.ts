/** A lagging follower pauses between turns. A leader or an up-to-date member does not. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Input } from '../../src/node/input.ts';
import type { Node } from '../../src/node/node.ts';
import { CatchUpThrottle } from '../../src/server/catch-up-throttle.ts';

const turnMs = 4;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** An append with one entry after `prevIndex`. */
const append = (prevIndex: number, commit: number): Input =>
  ({ type: 'message', message: { type: 'append', prevIndex, commit, entries: [{}] } }) as unknown as Input;

/** Simulates a turn and returns the pause after it. */
function pauseAfterTurn(throttle: CatchUpThrottle, appliedIndex: number, role = 'follower', tookMs = turnMs): number {
  const startMs = performance.now();
  vi.advanceTimersByTime(tookMs);
  return throttle.recordTurn({ machine: { appliedIndex }, raft: { role } } as unknown as Node, startMs);
}

test('pauses as long as each turn took, until it reaches the commit index', () => {
  const throttle = new CatchUpThrottle();
  throttle.observe(append(10, 500));
  expect(pauseAfterTurn(throttle, 11)).toBe(turnMs);
  expect(pauseAfterTurn(throttle, 499)).toBe(turnMs);
  expect(pauseAfterTurn(throttle, 500)).toBe(0);
});

test('short turns share one pause of whole milliseconds', () => {
  const throttle = new CatchUpThrottle();
  throttle.observe(append(10, 500));
  const pauses = Array.from({ length: 48 }, () => pauseAfterTurn(throttle, 11, 'follower', 0.25));
  expect(pauses.filter((ms) => ms > 0)).toEqual([4, 4, 4]);
});

test('pauses while loading a snapshot', () => {
  const throttle = new CatchUpThrottle();
  throttle.observe({ type: 'snapshotStaged', header: { meta: { index: 900 } }, records: [] } as unknown as Input);
  expect(pauseAfterTurn(throttle, 11)).toBe(turnMs);
  expect(pauseAfterTurn(throttle, 900)).toBe(0);
});

test('does not pause while replaying its own log, or as the leader', () => {
  const throttle = new CatchUpThrottle();
  throttle.observe(append(500, 501));
  expect(pauseAfterTurn(throttle, 11)).toBe(0);
  throttle.observe(append(501, 900));
  expect(pauseAfterTurn(throttle, 11, 'leader')).toBe(0);
});

test('the total pause is limited until the member has caught up', () => {
  const throttle = new CatchUpThrottle();
  throttle.observe(append(10, 500));
  let pausedMs = 0;
  for (let turns = 0; turns < 5_000; turns++) pausedMs += pauseAfterTurn(throttle, 11);
  expect(pausedMs).toBe(5_000);
  pauseAfterTurn(throttle, 500);
  throttle.observe(append(600, 900));
  expect(pauseAfterTurn(throttle, 601)).toBe(turnMs);
});
