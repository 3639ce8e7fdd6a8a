/** A member that is behind leaves room to those who serve; one that the others wait for, or that has all, does not. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Input } from '../../src/node/input.ts';
import type { Node } from '../../src/node/node.ts';
import { CatchingUp } from '../../src/server/catching-up.ts';

const turnMs = 4;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** An append of the entry behind `prevIndex` from a leader that has committed so much. */
const append = (prevIndex: number, commit: number): Input =>
  ({ type: 'message', message: { type: 'append', prevIndex, commit, entries: [{}] } }) as unknown as Input;

/** The rest after a turn of a member that has applied so much. */
function rest(catchingUp: CatchingUp, appliedIndex: number, role = 'follower', tookMs = turnMs): number {
  const beganMs = performance.now();
  vi.advanceTimersByTime(tookMs);
  return catchingUp.restMs({ machine: { appliedIndex }, raft: { role } } as unknown as Node, beganMs);
}

test('it rests as long as a turn took until it has what was committed without it', () => {
  const catchingUp = new CatchingUp();
  catchingUp.heard(append(10, 500));
  expect(rest(catchingUp, 11)).toBe(turnMs);
  expect(rest(catchingUp, 499)).toBe(turnMs);
  expect(rest(catchingUp, 500)).toBe(0);
});

test('short turns share a rest of whole milliseconds, which a timer can keep', () => {
  const catchingUp = new CatchingUp();
  catchingUp.heard(append(10, 500));
  const rests = Array.from({ length: 48 }, () => rest(catchingUp, 11, 'follower', 0.25));
  expect(rests.filter((ms) => ms > 0)).toEqual([4, 4, 4]);
});

test('so it does while it makes a state of an image', () => {
  const catchingUp = new CatchingUp();
  catchingUp.heard({ type: 'snapshotStaged', head: { meta: { index: 900 } }, records: [] } as unknown as Input);
  expect(rest(catchingUp, 11)).toBe(turnMs);
  expect(rest(catchingUp, 900)).toBe(0);
});

test('not for what its own log holds, as after a start of all, nor when it leads', () => {
  const catchingUp = new CatchingUp();
  catchingUp.heard(append(500, 501));
  expect(rest(catchingUp, 11)).toBe(0);
  catchingUp.heard(append(501, 900));
  expect(rest(catchingUp, 11, 'leader')).toBe(0);
});

test('not for ever, until it has caught up for once', () => {
  const catchingUp = new CatchingUp();
  catchingUp.heard(append(10, 500));
  let restedMs = 0;
  for (let turns = 0; turns < 5_000; turns++) restedMs += rest(catchingUp, 11);
  expect(restedMs).toBe(5_000);
  rest(catchingUp, 500);
  catchingUp.heard(append(600, 900));
  expect(rest(catchingUp, 601)).toBe(turnMs);
});
