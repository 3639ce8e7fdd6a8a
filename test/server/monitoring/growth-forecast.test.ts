/** Quota forecasts and warnings over days of simulated growth. */
import { expect, test } from 'vitest';
import { formatRoughDuration, GrowthForecast } from '../../../src/server/monitoring/growth-forecast.ts';

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];
const quota = 1_000_000_000;

/** Follows `size(ms)` for `forMs`. Returns the time and forecast of each warning, in hours. */
function simulate(
  size: (ms: number) => number,
  forMs: number,
  retentionMs = 0,
): { readonly at: number; readonly full: number }[] {
  const forecast = new GrowthForecast(retentionMs);
  const warnings: { at: number; full: number }[] = [];
  for (let ms = 0; ms <= forMs; ms += 20_000) {
    forecast.record(ms, size(ms));
    const full = forecast.takeWarning(quota);
    if (full !== undefined) warnings.push({ at: ms / hour, full: full / hour });
  }
  return warnings;
}

test('steady growth causes a few accurate warnings, starting days ahead', () => {
  const fullAt = 10 * day;
  const warnings = simulate((ms) => (quota * ms) / fullAt, fullAt);
  expect(warnings.length).toBe(5);
  expect(warnings[0]?.full).toBeGreaterThan(6.5 * 24);
  for (const { at, full } of warnings) expect(Math.abs(at + full - 240)).toBeLessThan(3);
});

test('growth that fills the quota within hours causes a warning within minutes', () => {
  const [first] = simulate((ms) => (quota * ms) / (5 * hour), 5 * hour);
  expect(first?.at).toBeLessThan(0.25);
  expect(first?.full).toBeGreaterThan(4);
});

test('a constant or regularly compacted state causes no warning', () => {
  expect(simulate((ms) => quota * (0.3 + (0.5 * (ms % hour)) / hour), 5 * day, hour)).toEqual([]);
  // Nothing is old enough to compact in the first eight hours.
  expect(simulate((ms) => quota * Math.min(0.6, (0.6 * ms) / (8 * hour)), 5 * day, 8 * hour)).toEqual([]);
  expect(simulate(() => quota * 0.9, 5 * day)).toEqual([]);
});

test('a one-minute burst causes no warning', () => {
  expect(simulate((ms) => (ms < minute ? (quota * ms) / (100 * minute) : quota / 100), 2 * day)).toEqual([]);
});

test('a rate that fluctuates around a threshold causes one warning', () => {
  const warnings = simulate((ms) => (quota * (ms / day + 0.01 * Math.sin(ms / hour))) / 12, 5 * day);
  expect(warnings.length).toBe(1);
});

test('durations are rounded to days, hours or minutes', () => {
  expect([3.2 * day, 47 * hour, 90 * minute, 1].map(formatRoughDuration)).toEqual([
    '3 days',
    '47 hours',
    '90 minutes',
    '1 minutes',
  ]);
});
