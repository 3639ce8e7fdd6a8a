/** The spellings of times and lengths. */
import { expect, test } from 'vitest';
import { explainAmbiguousLength, parseLengthMs } from '../../src/client/lengths.ts';
import { identityOf } from '../../src/client/once/occurrences.ts';
import { parseTimeOrLength, parseWrittenTimeMs } from '../../src/client/times.ts';
import { parsePeriodMs } from '../../src/tools/cli/flags.ts';

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];

test.each([
  ['1d12h', 36 * hour],
  ['1w', 7 * day],
  ['90 minutes', 90 * minute],
  [' 2  Hours\n', 2 * hour],
  ['1 hour and 30 mins', 90 * minute],
  ['1h 30m', 90 * minute],
  ['1.5h', 90 * minute],
  ['.5h', 30 * minute],
  ['+1m0.5s', 60_500],
  ['2000µs', 2],
  ['1 day 02:00:00', 26 * hour],
  ['2 days, 2:00:00.5', 50 * hour + 500],
  ['01:30:00', 90 * minute],
  ['100:00:00', 100 * hour],
  ['@ 1 day 2 hours', 26 * hour],
  ['2.weeks', 14 * day],
  ['1.day.5.hours', 29 * hour],
  ['P1DT1H30M', day + 90 * minute],
  ['PT5M', 5 * minute],
])('%j is a length for the library and for flags, also with "ago"', (text, lengthMs) => {
  expect([parseLengthMs(text), parsePeriodMs(text)]).toEqual([lengthMs, lengthMs]);
  for (const suffix of ['', ' ago']) expect(parseTimeOrLength(text + suffix)).toEqual({ kind: 'length', lengthMs });
});

test('a text that is incomplete, negative or has more than a length is none', () => {
  const texts = ['', ' ', '10', 'h', '1h30', '1h,', '1h and', '1,5h', '1 000 ms', '1.2.3s', '1e3s', '-1h', '1h ago'];
  texts.push('1h.5m', '1 day -02:00:00', '01:60:00', '1:02:03:04', 'P', 'PT', '1 constructor', `${'9'.repeat(400)}s`);
  expect(texts.filter((text) => parseLengthMs(text) !== undefined)).toEqual([]);
});

test.each([
  ['1 month', 'give days'],
  ['1 mon 2 days', 'give days'],
  ['2.years', 'give days'],
  ['1y', 'give days'],
  ['P1M', 'months and years differ'],
  ['3M', 'write m for minutes'],
  ['01:30', 'write 1h30m or 1m30s'],
])('the ambiguous length %j is refused with a remedy', (text, remedy) => {
  expect(parseLengthMs(text)).toBeUndefined();
  expect(explainAmbiguousLength(text)).toContain(remedy);
  expect(() => parseTimeOrLength(`${text} ago`)).toThrow(remedy);
});

const furtherSpellings = [
  '2027-01-03 02:30:00+01',
  '2027-01-03 02:30:00.000456+01',
  '2027-01-03 02:30:00 +0100',
  '2027-01-03 02:30:00 +0100 CET',
  '2027-01-03T02:30:00,000000000+01:00',
  '2027-01-03 01:30 UTC',
  'Sun 2027-01-03 01:30:00 UTC',
  'Sun Jan 3 02:30:00 2027 +0100',
  'Sat Jan 2 22:00:00 2027 -0330',
  'Sun, 03 Jan 2027 02:30:00 +0100',
  '3 Jan 2027 02:30 +0100 (CET)',
  'Sun, 03 Jan 2027 01:30:00 GMT',
  'Sun Jan  3 01:30:00 UTC 2027\n',
  'Sun Jan  3 01:30:00 AM UTC 2027',
  'Sun  3 Jan 04:30:00 +03 2027',
  'Sun 03 Jan 2027 12:30:00 AM -01',
  'Sunday, January 3, 2027, 12:30 pm +11:00',
  'Sun Jan 03 2027 02:30:00 GMT+0100 (Central European Standard Time)',
];

test.each(['2027-01-03T01:30:00Z', '2027-01-03t01:30z', '2027-01-02T24:00-01:30', ...furtherSpellings])(
  '%j is a time',
  (text) => {
    const timeMs = Date.UTC(2027, 0, 3, 1, 30);
    expect(parseWrittenTimeMs(text)).toBe(timeMs);
    expect(parseTimeOrLength(text)).toEqual({ kind: 'time', timeMs });
  },
);

test('digits beyond milliseconds are dropped, and a leap day exists', () => {
  const texts = ['2028-02-29 02:30:00.123999+00', '2028-02-29 02:30:00.5Z'];
  expect(texts.map((text) => parseWrittenTimeMs(text) - Date.UTC(2028, 1, 29, 2, 30))).toEqual([123, 500]);
});

test('F11: an occurrence in a further spelling stays a plain name, so that a stored one does not run again', () => {
  expect(furtherSpellings.map(identityOf)).toEqual(furtherSpellings);
});

test.each([
  ['2027-01-03 02:30:00', 'has no offset; add one, such as +01:00, or UTC'],
  ['Sun Jan 3 02:30:00 2027', 'has no offset'],
  ['Jan 3 2027 2:30 PM', 'has no offset'],
  ['Sun Jan  3 02:30:00 CET 2027', 'unclear zone "CET"; write an offset such as +01:00, or UTC'],
  ['2027-01-03 02:30 America/Chicago', 'unclear zone "America/Chicago"'],
  ['2027-01-03 02:30 UTC+1', 'unclear zone'],
  ['2027-01-03 02:30 GMT+01', 'unclear zone'],
  ['2027-01-03 02:30 +01 PM', 'unclear zone'],
  ['2027-01-03 02:30 +2400', 'unclear zone'],
  ['2027-02-30 02:30:00+01', 'does not exist; February 2027 has the days 1 to 28'],
  ['2027-01-00 02:30:00+01', 'does not exist'],
  ['2027-13-01 02:30:00+01', 'has no month 13'],
  ['2027-01-03 24:00:01Z', 'give a time of day'],
  ['2027-01-03 02:60Z', 'give a time of day'],
  ['2027-01-03 02:30:60Z', 'give a time of day'],
  ['2027-01-03 14:30 AM UTC', 'has no hour from 1 to 12'],
  ['Mon Jan 3 02:30:00 2027 +0100', 'is a Sunday; correct the date, or omit the weekday'],
  ...['2027-01-03', '01/03/2027 02:30 UTC', '3 Jan 27 02:30 +0100', 'yesterday', '1798939800', ''].map((text) => [
    text,
    'a time with an offset, such as 2027-01-03T02:30:00Z',
  ]),
])('the time %j is refused with a remedy', (text, remedy) => {
  const error = expect.objectContaining({ code: 'invalid_argument', message: expect.stringContaining(remedy) });
  expect(() => parseWrittenTimeMs(text)).toThrow(error);
  expect(() => parseTimeOrLength(text)).toThrow(error);
});
