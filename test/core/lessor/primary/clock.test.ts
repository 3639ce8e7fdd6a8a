import { expect, test } from 'vitest';
import { lessorClockStepMsMax } from '../../../../src/base/limits.ts';
import { LessorClock } from '../../../../src/core/lessor/primary/clock.ts';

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

test.each([
  { pauseMs: 2_000, graceMs: 500 },
  { pauseMs: 60_000, graceMs: 1_000 },
])('L12, L4: a pause of $pauseMs ms counts towards expiry $graceMs ms after its end', ({ pauseMs, graceMs }) => {
  const clock = new LessorClock();
  clock.advance(0);
  for (let ms = 0; ms < graceMs; ms += 10) {
    clock.advance(pauseMs + ms);
    expect([clock.leaseMs, clock.dueMs]).toEqual([pauseMs + ms, lessorClockStepMsMax + ms]);
  }
  clock.advance(pauseMs + graceMs);
  expect(clock.dueMs).toBe(pauseMs + graceMs);
});

test.each([
  { pauseMs: 900, pauses: 1 },
  { pauseMs: 60_000, pauses: 4 },
])('L4: if every turn takes $pauseMs ms, the expiry clock lags by $pauses of them', ({ pauseMs, pauses }) => {
  const clock = new LessorClock();
  for (let turn = 0; turn < 100; turn++) {
    clock.advance(turn * pauseMs);
    expect(clock.leaseMs - clock.dueMs).toBe(Math.min(turn, pauses) * (pauseMs - lessorClockStepMsMax));
  }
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
