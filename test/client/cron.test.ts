/** The times of cron expressions, compared with readings of each zone's clock. */
import { expect, test } from 'vitest';
import { Cron } from '../../src/client/once/cron.ts';
import { scheduledTimes } from '../sim/once/calendar.ts';

const parse = (expression, zone) => new Cron(expression, zone, expect.fail);
const iso = (ms) => new Date(ms).toISOString().slice(0, 16);
const dayMs = 86_400_000;

const expressions = [
  ['30 2 * * *', ({ hour, minute }) => hour === 2 && minute === 30],
  ['0 0 * * *', ({ hour, minute }) => hour === 0 && minute === 0],
  ['30 23 * * *', ({ hour, minute }) => hour === 23 && minute === 30],
  ['15,45 1,2,14 * * *', ({ hour, minute }) => [1, 2, 14].includes(hour) && minute % 30 === 15],
  ['0 */2 * * *', ({ hour, minute }) => hour % 2 === 0 && minute === 0],
  ['*/15 1-3 * * *', ({ hour }) => hour >= 1 && hour <= 3],
  ['30 * * * *', ({ minute }) => minute === 30, true],
  ['0 */15 * * * *', () => true, true],
];

test.each([
  ['Europe/Berlin', '2027-03-28', '2027-10-31'],
  ['America/New_York', '2027-03-14', '2027-11-07'],
  // The changes are half an hour, at midnight, just before midnight, two hours, and a whole day.
  ['Australia/Lord_Howe', '2027-04-04', '2027-10-03'],
  ['America/Santiago', '2027-04-04', '2027-09-05'],
  ['America/Nuuk', '2027-03-28', '2027-10-31'],
  ['Antarctica/Troll', '2027-03-28', '2027-10-31'],
  ['Pacific/Apia', '2011-09-24', '2011-12-30'],
])('F14, V18: %s has each time once around %s and %s, from wherever the search starts', (zone, ...days) => {
  for (const [expression, matches, followsClocks] of expressions) {
    const cron = parse(expression, zone);
    for (const dateMs of days.map(Date.parse)) {
      const times = scheduledTimes(zone, matches, [dateMs - 3 * dayMs, dateMs + 3 * dayMs], followsClocks);
      const [found, expected] = [[], []];
      for (let quarterMs = dateMs - dayMs / 2; quarterMs < dateMs + dayMs / 2; quarterMs += 900_000) {
        for (const ms of [quarterMs - 1, quarterMs]) {
          found.push(`${expression} at ${iso(ms)}: ${iso(cron.latest(ms))} ${iso(cron.next(ms))}`);
          const [latest, next] = [times.findLast((each) => each <= ms), times.find((each) => each > ms)];
          expected.push(`${expression} at ${iso(ms)}: ${iso(latest)} ${iso(next)}`);
        }
      }
      expect(found).toEqual(expected);
    }
  }
});

test.each([
  ['30 2 * * *', 'Europe/Berlin', '2027-03-27T12:00Z', ['2027-03-28T01:00', '2027-03-29T00:30']],
  ['30 2 * * *', 'Europe/Berlin', '2027-10-30T12:00Z', ['2027-10-31T00:30', '2027-11-01T01:30']],
  ['0 0 L * *', 'UTC', '2028-01-31T00:00Z', ['2028-02-29T00:00', '2028-03-31T00:00']],
  ['0 0 29 2 *', 'Europe/Berlin', '2026-01-01T00:00Z', ['2028-02-28T23:00', '2032-02-28T23:00']],
  ['0 9 13 * FRI', 'Asia/Kolkata', '2027-01-08T12:00Z', ['2027-01-13T03:30', '2027-01-15T03:30']],
  ['@monthly', 'utc', '2027-01-08T12:00Z', ['2027-02-01T00:00', '2027-03-01T00:00']],
])('%s in %s after %s', (expression, zone, after, expected) => {
  const cron = parse(expression, zone);
  const first = cron.next(Date.parse(after));
  expect([first, cron.next(first)].map(iso)).toEqual(expected);
  expect(cron.latest(cron.next(first) - 1)).toBe(first);
});
