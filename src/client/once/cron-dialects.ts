/**
 * Recognizes the cron expressions of other schedulers. croner accepts many of them with another meaning, so that a
 * daily job of AWS would run every hour. Such an expression is refused, with the spelling that keeps its times.
 */

const weekdayNames = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
/** The last value of each field, from the second to the weekday. */
const lastValues = [59, 59, 23, 31, 12, 'SAT'];
/** A weekday's number, but not a step or the ordinal after `#`. */
const weekdayNumber = /(?<![/#\d])[1-7](?!\d)/g;

/** Completes a sentence about an expression with single spaces, if it belongs to another scheduler. */
export function describeDialect(expression: string): string | undefined {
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

function adviseWithoutYear(fields: readonly string[]): string {
  const spelling = `write ${quote(respell(fields.slice(0, -1)))}`;
  return fields.at(-1) === '*' ? spelling : `${spelling}, and let the job check the year`;
}

/** Writes five or six fields with weekday names, ranges before steps, and `*` for `?`. `sunday` is its number. */
function respell(fields: readonly string[], sunday: 0 | 1 = 1): readonly string[] {
  const weekday = (fields.at(-1) as string)
    .replace(/^L$/i, 'SAT')
    .replace(weekdayNumber, (number) => weekdayNames[(Number(number) - sunday) % 7] as string)
    .replace(/(?<![/#\d])0/g, 'SUN');
  return fields.with(-1, weekday).map((field, index) => {
    const last = lastValues.at(index - fields.length);
    return field.replace('?', '*').replace(/(?<=^|,)\w+(?=\/)/g, (first) => `${first}-${last}`);
  });
}

function quote(fields: readonly string[]): string {
  return JSON.stringify(fields.join(' '));
}
