/**
 * Recognizes the cron expressions of other schedulers. croner accepts many of them with another meaning, so that a
 * daily job of AWS would run every hour. Such an expression is refused, with the spelling that keeps its times.
 */

const weekdayNames = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
const monthNames = ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'];
/** The last value of each field, from the second to the weekday. */
const lastValues = [59, 59, 23, 31, 12, 'SAT'];
/** A weekday's number, but not a step or the ordinal after `#`. */
const weekdayNumber = /(?<![/#\d])[1-7](?!\d)/g;
const fullName = /\b(?:[a-z]{3,6}day|january|february|march|april|june|july|august|october|[a-z]{3,6}ber)\b/gi;
/** For seconds, minutes, hours and days: the number in the next larger unit, and the expression with a step. */
const intervals: Readonly<Record<string, readonly [number, string]>> = {
  s: [60, '*/N * * * * *'],
  m: [60, '*/N * * * *'],
  h: [24, '0 */N * * *'],
  d: [1, '0 0 * * *'],
};
/** The most likely place of common abbreviations. */
const places = {
  'America/New_York': /^E[SD]T$/i,
  'America/Chicago': /^C[SD]T$/i,
  'America/Denver': /^M[SD]T$/i,
  'America/Los_Angeles': /^P[SD]T$/i,
  'Asia/Kolkata': /^IST$/i,
  'Asia/Tokyo': /^JST$/i,
  'Australia/Sydney': /^AE[SD]?T$/i,
  'Europe/Berlin': /^[CM]ES?T$/i,
};

/** An example for the user who has given this abbreviation as a time zone. */
export function placeOf(abbreviation: string): string {
  return Object.entries(places).find(([, pattern]) => pattern.test(abbreviation))?.[0] ?? 'Europe/London';
}

/** Completes a sentence about an expression with single spaces, if it belongs to another scheduler. */
export function describeDialect(expression: string): string | undefined {
  if (/^(rate\(|@every\b)/.test(expression)) return `is an interval; ${adviseForInterval(expression)}`;
  const [, zone, rest] = /^(?:CRON_)?TZ=(\S+) (.+)/.exec(expression) ?? [];
  if (zone !== undefined) {
    return `begins with a zone; write ${JSON.stringify(rest)}, and give ${JSON.stringify(zone)} as timeZone or --time-zone`;
  }
  const fields = expression.replace(/^cron\((.*)\)$/, '$1').split(' ');
  // AWS and Quartz require `?` in one of their two day fields.
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?')) {
    return `has the fields of AWS, which begin with the minute and end with the year; ${adviseWithoutYear(fields)}`;
  }
  if (fields.length === 7 && (fields[3] === '?' || fields[5] === '?')) {
    return `ends with a year, as in Quartz; ${adviseWithoutYear(fields)}`;
  }
  if (fields.length !== 5 && fields.length !== 6) return undefined;
  const [day = '', month = '', weekday = ''] = fields.slice(-3);
  if ([...fields.slice(0, -3), month].some((field) => field.includes('?'))) {
    return 'has ? outside the day and the weekday, where schedulers read it differently; write * or a number';
  }
  if (day === '?' && weekday.match(weekdayNumber) !== null) {
    return (
      'has weekday numbers beside ?, and schedulers count them differently; ' +
      `write ${quote(respell(fields))} if 1 is Sunday, as in Quartz and AWS, or ${quote(respell(fields, 0))} if 1 is Monday`
    );
  }
  if (fields.some((field) => /(^|,)\w+\//.test(field))) {
    return `has a step without a range; write ${quote(respell(fields, 0))}`;
  }
  const beforeLast = Number(/^L-(\d+)$/i.exec(day)?.[1]);
  if (beforeLast < 28) {
    const days = fields.with(-3, `${28 - beforeLast}-${31 - beforeLast}`);
    return `counts days from the month's end; write ${quote(respell(days, 0))}, and let the job check the date`;
  }
  if (expression.match(fullName) !== null) return `has a full name; write ${quote(respell(fields, 0))}`;
  if (fields.some((field, index) => unwrap(field, index - fields.length) !== field)) {
    return `has a range that ends before its start; write ${quote(respell(fields, 0))}`;
  }
  const areBothRestricted = [day, weekday].every((field) => field !== '*' && field !== '?');
  if (areBothRestricted && !weekday.startsWith('+') && [day, weekday].some((field) => /^[*?]/.test(field))) {
    const both = fields.with(-1, `+${weekday}`);
    const either = fields.with(-3, day.replace(/^[*?]/, '1-31')).with(-1, weekday.replace(/^[*?]/, '0-6'));
    return (
      'restricts both the day and the weekday, one of them with *, which schedulers read differently; ' +
      `write ${quote(both)} if both must match, as in a crontab, or ${quote(either)} if either may`
    );
  }
  return undefined;
}

function adviseForInterval(expression: string): string {
  const [, count = '', unit = ''] =
    /^(?:rate\(|@every )(\d+) ?([smhd])(?:(?:econd|inute|our|ay)s?\))?$/.exec(expression) ?? [];
  const [whole = Number.NaN, spelling = ''] = intervals[unit] ?? [];
  return whole % Number(count) === 0
    ? `write "${spelling.replace('N', count)}", which follows the clock`
    : 'give times of the clock, with a step that divides a minute, an hour or a day, as in */5 * * * *';
}

/** Lists the values of each range that passes the end of its field, as `22-2` does. `index` counts from the end. */
function unwrap(field: string, index: number): string {
  const names = [monthNames, weekdayNames][index + 2] ?? [];
  const [first, count] = [index === -3 || index === -2 ? 1 : 0, [60, 60, 24, 31, 12, 7].at(index) as number];
  const toNumber = (text: string): number =>
    names.includes(text.toUpperCase()) ? names.indexOf(text.toUpperCase()) + first : Number(text);
  return field.replace(/(\w+)-(\w+)(?:\/([1-9]\d*))?/g, (range, fromText, toText, step = '1') => {
    // croner reads SUN at the end of a range as 7.
    const [from, to] = [toNumber(fromText), /^SUN$/i.test(toText) ? 7 : toNumber(toText)];
    if (!(from > to && to >= first && from <= count - Number(index < -3))) return range;
    const length = Math.floor((to + count - from) / step) + 1;
    const offsets = Array.from({ length }, (_, each) => (from - first + each * step) % count);
    return offsets.map((offset) => names[offset] ?? offset + first).join(',');
  });
}

function adviseWithoutYear(fields: readonly string[]): string {
  const spelling = `write ${quote(respell(fields.slice(0, -1)))}`;
  return fields.at(-1) === '*' ? spelling : `${spelling}, and let the job check the year`;
}

/** Writes the fields with short names, ascending ranges before steps, and `*` for `?`. `sunday` is its number. */
function respell(fields: readonly string[], sunday: 0 | 1 = 1): readonly string[] {
  const weekday = (fields.at(-1) as string)
    .replace(/^L$/i, 'SAT')
    .replace(/(?<=\d)L/i, '#L')
    .replace(weekdayNumber, (number) => weekdayNames[(Number(number) - sunday) % 7] as string)
    .replace(/(?<![/#\d])0/g, 'SUN');
  return fields.with(-1, weekday).map((field, index) => {
    const last = lastValues.at(index - fields.length);
    const short = field.replace('?', '*').replace(fullName, (name) => name.slice(0, 3).toUpperCase());
    const ranged = short.replace(/(?<=^|,)\w+(?=\/)/g, (first) => `${first}-${last}`);
    return unwrap(ranged, index - fields.length);
  });
}

function quote(fields: readonly string[]): string {
  return JSON.stringify(fields.join(' '));
}
