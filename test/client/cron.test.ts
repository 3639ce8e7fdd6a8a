/** The times of cron expressions, compared with readings of each zone's clock. */
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { nextTimes } from '../../src/client/client.ts';
import { Cron, parseCron } from '../../src/client/once/cron.ts';
import { scheduledTimes } from '../sim/once/calendar.ts';

// Some builds of Node.js lack it.
beforeAll(() => {
  vi.stubGlobal('Temporal', undefined);
  return () => vi.unstubAllGlobals();
});

const parse = (expression, zone) => parseCron(expression, zone, expect.fail);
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

function expectEachTimeOnce(zone, ...days) {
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
}

const title = 'F14, V18: %s has each time once around %s and %s, from wherever the search starts';

test.each([['Europe/Berlin', '2027-03-28', '2027-10-31']])(title, expectEachTimeOnce);

test.each([
  ['America/New_York', '2027-03-14', '2027-11-07'],
  // The changes are half an hour, at midnight, just before midnight, two hours, and a whole day.
  ['Australia/Lord_Howe', '2027-04-04', '2027-10-03'],
  ['America/Santiago', '2027-04-04', '2027-09-05'],
  ['America/Nuuk', '2027-03-28', '2027-10-31'],
  ['Antarctica/Troll', '2027-03-28', '2027-10-31'],
  ['Pacific/Apia', '2011-09-24', '2011-12-30'],
])(title, { tags: ['slow'] }, expectEachTimeOnce);

test.each([
  ['30 2 * * *', 'Europe/Berlin', '2027-03-27T12:00Z', ['2027-03-28T01:00', '2027-03-29T00:30']],
  ['30 2 * * *', 'Europe/Berlin', '2027-10-30T12:00Z', ['2027-10-31T00:30', '2027-11-01T01:30']],
  ['0 0 L * *', 'UTC', '2028-01-31T00:00Z', ['2028-02-29T00:00', '2028-03-31T00:00']],
  ['0 0 29 2 *', 'Europe/Berlin', '2026-01-01T00:00Z', ['2028-02-28T23:00', '2032-02-28T23:00']],
  ['0 9 13 * FRI', 'Asia/Kolkata', '2027-01-08T12:00Z', ['2027-01-13T03:30', '2027-01-15T03:30']],
  // The search passes two changes of the clocks, or begins in an hour that is about to be repeated.
  ['30 2 28 3 *', 'Europe/Berlin', '2026-04-01T00:00Z', ['2027-03-28T01:00', '2028-03-28T00:30']],
  ['0 * * * SAT', 'America/Santiago', '2027-04-04T02:30Z', ['2027-04-04T03:00', '2027-04-10T04:00']],
  ['0 9 * * *', 'America/St_Johns', '2027-01-08T00:00Z', ['2027-01-08T12:30', '2027-01-09T12:30']],
  ['0 9 * * *', 'GMT', '2027-07-08T00:00Z', ['2027-07-08T09:00', '2027-07-09T09:00']],
  ['0 9 * * *', 'Egypt', '2027-01-08T00:00Z', ['2027-01-08T07:00', '2027-01-09T07:00']],
  ['0 0 9 ? * MON-FRI', 'UTC', '2027-01-08T00:00Z', ['2027-01-08T09:00', '2027-01-11T09:00']],
  ['0 0 9 */10 * ?', 'UTC', '2027-01-08T00:00Z', ['2027-01-11T09:00', '2027-01-21T09:00']],
  ['0 9 * * */3', 'UTC', '2027-01-08T00:00Z', ['2027-01-09T09:00', '2027-01-10T09:00']],
  ['0 9 * * FRI-SUN', 'UTC', '2027-01-09T12:00Z', ['2027-01-10T09:00', '2027-01-15T09:00']],
  ['@monthly', 'utc', '2027-01-08T12:00Z', ['2027-02-01T00:00', '2027-03-01T00:00']],
])('%s in %s after %s', (expression, zone, after, expected) => {
  const cron = parse(expression, zone);
  const first = cron.next(Date.parse(after));
  expect([first, cron.next(first)].map(iso)).toEqual(expected);
  expect(cron.latest(cron.next(first) - 1)).toBe(first);
});

/** The mistake that `parseCron` reports. */
function refusal(expression, zone = 'UTC') {
  const reject = vi.fn(expect.fail);
  expect(() => parseCron(expression, zone, reject)).toThrow();
  return reject.mock.calls[0][0];
}

// The times follow Saturday, 27 February 2027, at 04:00. A second list belongs to the message's second spelling.
test.each([
  ['AWS, daily', '0 12 * * ? *', ['02-27T12:00', '02-28T12:00']],
  ['AWS, monthly', 'cron(0 8 1 * ? *)', ['03-01T08:00', '04-01T08:00']],
  ['AWS, every quarter of an hour', '5/15 * * * ? *', ['02-27T04:05', '02-27T04:20']],
  ['AWS, Monday to Friday', '0 18 ? * 2-6 *', ['03-01T18:00', '03-02T18:00']],
  ['AWS, third Friday', '0 10 ? * 6#3 2027', ['03-19T10:00', '04-16T10:00']],
  ['AWS, Saturday', '0 10 ? * L *', ['02-27T10:00', '03-06T10:00']],
  ['Quartz, daily', '0 0 12 1/1 * ? *', ['02-27T12:00', '02-28T12:00']],
  ['Quartz, quarterly', '0 0 0 1 JAN/3 ?', ['04-01T00:00', '07-01T00:00']],
  ['Quartz, Monday to Friday', '0 0 9 ? * 2-6', ['03-01T09:00', '03-02T09:00'], ['02-27T09:00', '03-02T09:00']],
  ['Quartz, weekends', '0 0 9 ? * 1,7', ['02-27T09:00', '02-28T09:00'], ['02-28T09:00', '03-01T09:00']],
  ['Quartz, last Friday', '0 15 10 ? * 6L', ['03-26T10:15', '04-30T10:15'], ['02-27T10:15', '03-27T10:15']],
  ['crontab, first Sunday', '0 3 1-7 * */7', ['03-07T03:00', '04-04T03:00'], ['02-28T03:00', '03-01T03:00']],
  ['crontab, odd Mondays', '0 3 */2 * 1', ['03-01T03:00', '03-15T03:00'], ['03-01T03:00', '03-03T03:00']],
  ['hours over midnight', '0 22-4 * * *', ['02-27T22:00', '02-27T23:00']],
  ['hours over midnight, with a step', '0 23-5/3 * * *', ['02-27T05:00', '02-27T23:00']],
  ['a long weekend', '0 3 * * FRI-MON', ['02-28T03:00', '03-01T03:00']],
  ['a weekend in numbers', '0 3 * * 6-0', ['02-28T03:00', '03-06T03:00']],
  ['winter', '0 3 1 nov-feb *', ['11-01T03:00', '12-01T03:00']],
  ['full names', '0 9 * April Monday-Tuesday', ['04-05T09:00', '04-06T09:00']],
  ['AWS, a rate', 'rate(5 minutes)', ['02-27T04:05', '02-27T04:10']],
  ['AWS, a daily rate', 'rate(1 day)', ['02-28T00:00', '03-01T00:00']],
  ['Go, an interval', '@every 6h', ['02-27T06:00', '02-27T12:00']],
])('%s: %s is refused with a spelling that has its times', (_, expression, ...expected) => {
  const spellings = [...refusal(expression).matchAll(/(?:write|or) "(.*?)"/g)].map(([, text]) => parse(text, 'UTC'));
  const times = spellings.map((cron) => {
    const first = cron.next(Date.parse('2027-02-27T04:00Z'));
    return [first, cron.next(first)].map((ms) => iso(ms).slice(5));
  });
  expect(times).toEqual(expected);
});

test.each([
  ['? ? * * * *', 'has ? outside the day and the weekday'],
  ['0 ? * * *', 'has ? outside the day and the weekday'],
  ['0 10 1 * ? 2027', 'write "0 10 1 * *", and let the job check the year'],
  ['0 0 9 ? * 6L', 'write "0 0 9 * * FRI#L"'],
  ['0 0 L-2 * *', 'write "0 0 26-29 * *", and let the job check the date'],
  ['@every 7m', 'divides a minute, an hour or a day'],
  ['CRON_TZ=Asia/Tokyo 0 9 * * *', 'write "0 9 * * *", and give "Asia/Tokyo" as timeZone'],
  ['30 2 * * * root /bin/backup', 'it needs five or six fields'],
])('%s is refused', (expression, text) => {
  expect(refusal(expression)).toContain(text);
});

test.each([
  ['BST', 'Europe/London'],
  ['ist', 'Asia/Kolkata'],
  ['CST', 'America/Chicago'],
  ['EST', 'America/New_York'],
  ['PDT', 'America/Los_Angeles'],
  ['AEST', 'Australia/Sydney'],
  ['CET', 'Europe/Berlin'],
  ['CEST', 'Europe/Berlin'],
  ['WAT', 'Europe/London'],
])('the abbreviation %s is refused, with %s as an example', (zone, place) => {
  expect(refusal('0 9 * * *', zone)).toMatch(new RegExp(`is an abbreviation.*give a name such as ${place}`));
});

test('a stored expression that is now refused keeps the times that it had', () => {
  const cron = new Cron('0 12 * * ? *', 'UTC', expect.fail);
  expect(iso(cron.next(Date.parse('2027-02-27T04:00Z')))).toBe('2027-02-27T04:12');
});

test('nextTimes returns the times of a schedule in its zone', () => {
  vi.useFakeTimers({ now: Date.UTC(2027, 2, 26, 12) });
  onTestFinished(() => vi.useRealTimers());
  expect(nextTimes('30 2 * * *', { timeZone: 'Europe/Berlin', count: 3 })).toEqual([
    '2027-03-27T01:30:00.000Z',
    '2027-03-28T01:00:00.000Z',
    '2027-03-29T00:30:00.000Z',
  ]);
  expect(nextTimes(' @yearly\n').map((time) => time.slice(0, 4))).toEqual(['2028', '2029', '2030', '2031', '2032']);
});

test.each([
  ['0 0 30 2 *', {}, /^the cron expression "0 0 30 2 \*" matches no date$/],
  ['0 12 * * ? *', {}, /0 12 \* \* \*/],
  ['', {}, /is not a cron expression/],
  ['@daily', { timeZone: 'BST' }, /Europe\/London/],
  ['@daily', { count: 1e9 }, /from 1 to 1000/],
  [undefined, {}, /Usage: nextTimes/],
])('nextTimes refuses %j with %j', (cron, options, message) => {
  const expected = { code: 'invalid_argument', message: expect.stringMatching(message) };
  expect(() => nextTimes(cron, options)).toThrow(expect.objectContaining(expected));
});
