/** Implements `nextTimes`. */
import { checkCall } from '../arguments/check.ts';
import { invalidArgument } from '../errors.ts';
import { parseCron } from './cron.ts';
import { occurrenceAt } from './occurrences.ts';

/** Options of `nextTimes`. */
export interface NextTimesOptions {
  /** A name such as `'Europe/Berlin'`; UTC by default. */
  readonly timeZone?: string | undefined;
  /** How many times it returns, up to 1,000; 5 by default. */
  readonly count?: number | undefined;
}

const countMax = 1_000;

/**
 * Returns the next times of a cron expression by this host's clock, such as `2027-01-05T01:30:00.000Z`. It accepts
 * exactly what `client.schedule` does, and otherwise throws `invalid_argument` with a message for the expression's
 * author. It needs no cluster.
 * @example
 * const [first] = nextTimes(form.cron, { timeZone: form.timeZone });
 */
export function nextTimes(cron: string, options: NextTimesOptions = {}): string[] {
  checkCall('nextTimes(cron, { timeZone, count }?)', [cron, options]);
  const { timeZone = 'UTC', count = 5 } = options ?? {};
  if (!Number.isInteger(count) || count < 1 || count > countMax) {
    throw invalidArgument(`count is ${count}, not a whole number from 1 to ${countMax}`);
  }
  const parsed = parseCron(cron, timeZone, (mistake) => {
    throw invalidArgument(mistake);
  });
  let timeMs = Date.now();
  return Array.from({ length: count }, () => {
    timeMs = parsed.next(timeMs);
    return occurrenceAt(timeMs).name;
  });
}
