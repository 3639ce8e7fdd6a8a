/** The share of a member's time that a repeated read of the console may take. */
import { expect, test } from 'vitest';
import { Pace } from '../../../src/tools/console/pace.ts';

/** Returns the reads of an hour. `durations` repeat. */
function readForAnHour(durations: readonly number[]) {
  const [pace, reads] = [new Pace(1_500), []];
  for (let nowMs = 0; nowMs < 3_600_000;) {
    const tookMs = durations[reads.length % durations.length];
    reads.push({ startMs: nowMs, tookMs });
    nowMs = pace.next(nowMs + tookMs, tookMs);
  }
  return reads;
}

test.each([[[200]], [[1_000]], [[1, 900]]])('reads that take %j ms use about a twentieth of the time', (durations) => {
  const share = readForAnHour(durations).reduce((sum, { tookMs }) => sum + tookMs, 0) / 3_600_000;
  expect(share).toBeGreaterThan(0.04);
  expect(share).toBeLessThan(0.055);
});

test('reads that wait for a member that is down still start every 20 s', () => {
  expect(readForAnHour([8_000]).length).toBeGreaterThanOrEqual(180);
});

test('quick reads keep their interval, also after a single slow one', () => {
  const [first, second, third] = readForAnHour([2_000, ...Array(1_000).fill(10)]);
  expect([first.startMs, second.startMs, third.startMs]).toEqual([0, 3_500, 5_010]);
});
