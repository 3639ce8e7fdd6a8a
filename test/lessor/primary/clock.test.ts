import { expect, test } from 'vitest';
import { lessorClockStepMsMax } from '../../../src/base/limits.ts';
import { LessorClock } from '../../../src/lessor/primary/clock.ts';

test('the first reading sets the base; fractions are kept', () => {
  const clock = new LessorClock();
  expect(clock.advance(987_654.25)).toBe(0);
  expect(clock.advance(987_654.75)).toBe(0.5);
  expect(clock.advance(987_755)).toBe(100.75);
  expect(clock.nowMs).toBe(100.75);
  expect(clock.stalledMs).toBe(0);
});

test('a stall is measured and excluded from timeouts', () => {
  const clock = new LessorClock();
  clock.advance(0);
  clock.advance(60_000);
  expect(clock.nowMs).toBe(lessorClockStepMsMax);
  expect(clock.stalledMs).toBe(60_000 - lessorClockStepMsMax);
  clock.advance(60_010);
  expect(clock.nowMs).toBe(lessorClockStepMsMax + 10);
});

test('a clock that goes back adds nothing, then or later', () => {
  const clock = new LessorClock();
  clock.advance(1_000);
  clock.advance(400);
  expect(clock.nowMs).toBe(0);
  clock.advance(410);
  expect(clock.nowMs).toBe(10);
});

test('L12, L4: the expiry clock pauses in a stall and catches up within a quarter of its length', () => {
  const clock = new LessorClock();
  clock.advance(0);
  clock.advance(10_000);
  expect([clock.leaseMs, clock.dueMs]).toEqual([10_000, lessorClockStepMsMax]);
  let turns = 0;
  while (clock.dueMs < clock.leaseMs) {
    const before = clock.dueMs;
    clock.advance(10_000 + ++turns * 10);
    expect(clock.dueMs - before).toBeLessThanOrEqual(50);
  }
  expect(turns * 10).toBeLessThanOrEqual(10_000 / 4);
  clock.advance(20_000);
  expect(clock.dueMs).toBeLessThan(clock.leaseMs);
});

test('a host that stalls for 0.9 s of every 1.2 s keeps up', () => {
  const clock = new LessorClock();
  let monoMs = 0;
  clock.advance(monoMs);
  for (let cycle = 0; cycle < 100; cycle++) {
    monoMs += 900;
    clock.advance(monoMs);
    for (let turn = 1; turn <= 30; turn++) clock.advance(monoMs + turn * 10);
    monoMs += 300;
    expect(clock.leaseMs - clock.dueMs).toBe(0);
  }
});
