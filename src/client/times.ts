/**
 * Parses the times that an operator gives, as ISO 8601, PostgreSQL, git, RFC 2822 and `date` write them. `Date.parse`
 * guesses: it reads a time without an offset in the host's zone, and 30 February as a day in March. So it is not used.
 *
 * The name of an occurrence is not parsed here, but by `parseTimeMs` in listing/jobs.ts. A name is stored as it is
 * unless it is a time, so one that became a time through a further spelling would run again.
 */
import { invalidArgument } from './errors.ts';
import { explainAmbiguousLength, parseLengthMs } from './lengths.ts';

export type TimeOrLength =
  { readonly kind: 'time'; readonly timeMs: number } | { readonly kind: 'length'; readonly lengthMs: number };

type Fields = Readonly<Record<string, string | undefined>>;

const months = 'January February March April May June July August September October November December'.split(' ');
const weekdays = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
const exampleTime = '2027-01-03T02:30:00Z';

const anyOf = (names: readonly string[]): string => names.flatMap((name) => [name, name.slice(0, 3)]).join('|');
const weekday = `(?:(?<weekday>${anyOf(weekdays)}),? )?`;
const year = String.raw`(?<year>\d{4})`;
const monthAndDay = String.raw`(?<month>${anyOf(months)}) (?<day>\d\d?),?`;
const dayAndMonth = String.raw`(?<day>\d\d?) (?<month>${anyOf(months)}),?`;
const seconds = String.raw`(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?`;
const clock = String.raw`(?<hour>\d\d?):(?<minute>\d\d)${seconds}(?: ?(?<half>[ap]m)\b)?`;
/** It matches any zone, and none, so that the error can say what is wrong with it. */
const zone = '(?: ?(?<zone>[a-z+-].*))?';
const layouts = [
  // ISO 8601, PostgreSQL, Go and systemd.
  String.raw`${year}-(?<month>\d\d)-(?<day>\d\d)[T ]${clock}${zone}`,
  ...[monthAndDay, dayAndMonth].flatMap((date) => [
    // RFC 2822 and JavaScript.
    `${date} ${year},? ${clock}${zone}`,
    // git.
    `${date} ${clock} ${year}${zone}`,
    // date.
    `${date} ${clock}${zone} ${year}`,
  ]),
].map((layout) => new RegExp(`^${weekday}${layout}$`, 'i'));

/** JavaScript writes `GMT+0100`. A name after the offset, as in `+0100 CET` or `+0100 (CET)`, is only a comment. */
const offsetPattern = /^(?:GMT(?=.\d{4}))?([+-])([01]\d|2[0-3])(?::?([0-5]\d))?(?: \(.*\)| (?![ap]m$)[a-z]{3,5})?$/i;

/**
 * Returns the milliseconds since 1970, without any finer digits. Throws `invalid_argument` unless the text names
 * exactly one instant. The error shows `example` if the text resembles no time.
 */
export function parseWrittenTimeMs(text: string, example = exampleTime): number {
  const fields = matchLayout(text);
  if (fields !== undefined) return toTimeMs(text, fields);
  throw invalidArgument(`${JSON.stringify(text)} is not a time with an offset, such as ${example}`);
}

/** Parses a time, or a length that may end in "ago". Throws `invalid_argument`. */
export function parseTimeOrLength(text: string): TimeOrLength {
  const fields = matchLayout(text);
  if (fields !== undefined) return { kind: 'time', timeMs: toTimeMs(text, fields) };
  const length = text.trim().replace(/[\s.]ago$/i, '');
  const lengthMs = parseLengthMs(length);
  if (lengthMs !== undefined) return { kind: 'length', lengthMs };
  const ambiguity = explainAmbiguousLength(length);
  throw invalidArgument(
    `${JSON.stringify(text)} is neither a length, such as 6h, nor a time with an offset, such as ${exampleTime}` +
      (ambiguity === undefined ? '' : `; ${ambiguity}`),
  );
}

function matchLayout(text: string): Fields | undefined {
  const plain = text.trim().replace(/\s+/g, ' ');
  return layouts.map((layout) => layout.exec(plain)?.groups).find((fields) => fields !== undefined);
}

function toTimeMs(text: string, fields: Fields): number {
  const reject = (mistake: string): never => {
    throw invalidArgument(`${JSON.stringify(text)} ${mistake}`);
  };
  return toDateMs(fields, reject) + toTimeOfDayMs(fields, reject) - toOffsetMs(fields, reject);
}

type Reject = (mistake: string) => never;

function toDateMs({ year, month = '', day, weekday }: Fields, reject: Reject): number {
  const monthIndex = /^\d/.test(month) ? Number(month) - 1 : indexOfName(months, month);
  const monthName = months[monthIndex] ?? reject(`has no month ${month}; write the year, the month and then the day`);
  const date = new Date(0);
  // Day 0 of the next month is the last of this one.
  date.setUTCFullYear(Number(year), monthIndex + 1, 0);
  const lastDay = date.getUTCDate();
  date.setUTCDate(Number(day));
  if (date.getUTCMonth() !== monthIndex) reject(`does not exist; ${monthName} ${year} has the days 1 to ${lastDay}`);
  if (weekday !== undefined && indexOfName(weekdays, weekday) !== date.getUTCDay()) {
    reject(`has a date that is a ${weekdays[date.getUTCDay()]}; correct the date, or omit the weekday`);
  }
  return date.getTime();
}

function indexOfName(names: readonly string[], start: string): number {
  return names.findIndex((name) => name.toLowerCase().startsWith(start.toLowerCase()));
}

function toTimeOfDayMs({ hour, minute, second = '0', fraction = '', half }: Fields, reject: Reject): number {
  let hours = Number(hour);
  if (half !== undefined) {
    if (hours < 1 || hours > 12) reject(`has no hour from 1 to 12; correct it, or omit ${half}`);
    hours = (hours % 12) + (half.toLowerCase() === 'pm' ? 12 : 0);
  }
  const ms =
    ((hours * 60 + Number(minute)) * 60 + Number(second)) * 1_000 + Number(fraction.padEnd(3, '0').slice(0, 3));
  // ISO 8601 permits 24:00 for the end of a day.
  const exists = Number(minute) < 60 && Number(second) < 60 && ms <= 86_400_000;
  return exists ? ms : reject('does not exist; give a time of day from 00:00:00 to 23:59:59');
}

function toOffsetMs({ zone }: Fields, reject: Reject): number {
  if (zone === undefined) return reject('has no offset; add one, such as +01:00, or UTC');
  if (/^(?:Z|UTC?|GMT)$/i.test(zone)) return 0;
  const [, sign, hours, minutes = '0'] = offsetPattern.exec(zone) ?? [];
  // CST and IST each name several zones, and UTC+1 is west of Greenwich in POSIX and PostgreSQL, but east elsewhere.
  if (sign === undefined) {
    reject(`has the unclear zone ${JSON.stringify(zone)}; write an offset such as +01:00, or UTC`);
  }
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
