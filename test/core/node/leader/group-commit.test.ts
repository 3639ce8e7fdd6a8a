/** Tests how long commands wait to share a log entry. */
import { beforeEach, expect, test } from 'vitest';
import { gatherCommandsMax, gatherFreshMsMax, gatherMsMax, gatherTurnsMax } from '../../../../src/base/limits.ts';
import { GroupCommit } from '../../../../src/core/node/leader/group-commit.ts';

let wakeDelays: number[] = [];
let groupCommit = new GroupCommit({ wakeIn: () => {} });

beforeEach(() => {
  wakeDelays = [];
  groupCommit = new GroupCommit({ wakeIn: (delayMs) => void wakeDelays.push(delayMs) });
});

test('commands do not wait before the first response or long after one', () => {
  expect(groupCommit.shouldPropose(1, 0)).toBe(true);
  groupCommit.onResponded(10, 0, 5);
  expect(groupCommit.shouldPropose(1, 5 + gatherFreshMsMax + 0.1)).toBe(true);
  expect(wakeDelays).toEqual([]);
});

test('a single client does not wait', () => {
  for (let nowMs = 0; nowMs < 100; nowMs++) {
    groupCommit.onResponded(1, 0, nowMs);
    expect(groupCommit.shouldPropose(1, nowMs)).toBe(true);
  }
  expect(wakeDelays).toEqual([]);
});

test('after a response, commands wait for as many as were completed or queued', () => {
  groupCommit.onResponded(6, 4, 10);
  expect(groupCommit.shouldPropose(4, 10)).toBe(false);
  expect(groupCommit.shouldPropose(9, 10.25)).toBe(false);
  expect(groupCommit.shouldPropose(10, 10.5)).toBe(true);
  expect(wakeDelays).toEqual([gatherMsMax, gatherMsMax - 0.25]);
});

test('the wait ends at the time limit, counted from the first command', () => {
  groupCommit.onResponded(10, 0, 10);
  expect(groupCommit.shouldPropose(1, 12)).toBe(false);
  expect(groupCommit.shouldPropose(2, 12 + gatherMsMax - 0.1)).toBe(false);
  expect(groupCommit.shouldPropose(2, 12 + gatherMsMax)).toBe(true);
});

test('the wait ends even if the clock has stopped', () => {
  groupCommit.onResponded(10, 0, 10);
  let turns = 1;
  while (!groupCommit.shouldPropose(1, 10)) turns++;
  expect(turns).toBe(gatherTurnsMax);
});

test('the wait ends when the batch is large enough', () => {
  groupCommit.onResponded(10 * gatherCommandsMax, 0, 10);
  expect(groupCommit.shouldPropose(gatherCommandsMax - 1, 10)).toBe(false);
  expect(groupCommit.shouldPropose(gatherCommandsMax, 10.5)).toBe(true);
});

/** Completes ten commands, then lets `arrivals` new ones arrive within the time limit. Returns whether they waited. */
function didWait(arrivals: number, nowMs: number): boolean {
  groupCommit.onResponded(10, 0, nowMs);
  if (groupCommit.shouldPropose(1, nowMs)) return false;
  if (!groupCommit.shouldPropose(arrivals, nowMs + gatherMsMax / 2)) {
    expect(groupCommit.shouldPropose(arrivals, nowMs + gatherMsMax)).toBe(true);
  }
  return true;
}

test('waiting stops if clients do not return, is probed occasionally, and resumes when they do', () => {
  const waitRatio = (arrivals: number, rounds: number): number => {
    let waits = 0;
    for (let round = 0; round < rounds; round++) if (didWait(arrivals, round * 10)) waits++;
    return waits / rounds;
  };
  expect(waitRatio(10, 100)).toBe(1);
  waitRatio(2, 20);
  expect(waitRatio(2, 640)).toBeCloseTo(1 / 32, 3);
  waitRatio(10, 640);
  expect(waitRatio(10, 100)).toBe(1);
});
