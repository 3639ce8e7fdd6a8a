/**
 * Parses lengths of time as people, Go, git, PostgreSQL and ISO 8601 write them. The library's durations and the flags
 * of jobs use it. Flags that etcd has too keep Go's syntax (base/argv.ts).
 */

const units: readonly (readonly [names: string, ms: number])[] = [
  ['ns nanosecond nanoseconds', 1e-6],
  ['us µs μs microsecond microseconds', 1e-3],
  ['ms msec msecs millisecond milliseconds', 1],
  ['s sec secs second seconds', 1_000],
  ['m min mins minute minutes', 60_000],
  ['h hr hrs hour hours', 3_600_000],
  ['d day days', 86_400_000],
  ['w wk wks week weeks', 7 * 86_400_000],
];
const unitMs = new Map(units.flatMap(([names, ms]) => names.split(' ').map((name) => [name, ms] as const)));

/**
 * A number with its unit, and what may separate it from the next. git separates with points, as in `1.day.5.hours`, so
 * only the first number may begin with a decimal point.
 */
const partPattern = /(\d+(?:\.\d+)?|^\.\d+)[ .]?(\p{L}+)(?:(?:,? and |, ?| )(?=\d)|\.(?=\d+\.\p{L}))?/guy;
/** PostgreSQL and Python end a length with hours, minutes and seconds. */
const clockPattern = /(?<=^| )(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$/;
const isoPattern = /^P(?=.)((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$/;
/** `M` means months in some programs, and minutes in others. */
const capitalMPattern = /\d[ .]?M(?!\p{L})/u;
const calendarUnitPattern = /\d[ .]?(?:mo|mos|mons?|months?|y|yrs?|years?)(?!\p{L})/iu;

/**
 * Returns the milliseconds of a text such as `90s`, `1d12h`, `2 hours`, `2.weeks`, `1 day 02:00:00` or `PT1H30M`. A day
 * has 24 hours. Returns undefined for anything else, also if it has several meanings; see `explainAmbiguousLength`.
 */
export function parseLengthMs(text: string): number | undefined {
  const parts = toParts(text);
  if (parts === '' || capitalMPattern.test(parts)) return undefined;
  let [totalMs, parsedLength] = [0, 0];
  for (const [part, amount, unit = ''] of parts.matchAll(partPattern)) {
    totalMs += Number(amount) * (unitMs.get(unit.toLowerCase()) ?? Number.NaN);
    parsedLength += part.length;
  }
  return parsedLength === parts.length && Number.isFinite(totalMs) ? totalMs : undefined;
}

/** Rewrites every notation as numbers with units. Go permits a leading `+`, and PostgreSQL's verbose style has `@`. */
function toParts(text: string): string {
  const plain = text.trim().replace(/\s+/g, ' ');
  const iso = isoPattern.exec(plain);
  if (iso !== null) return `${iso[1]}${iso[2] ?? ''}`.toLowerCase();
  return plain.replace(/^(?:\+|@ )/, '').replace(clockPattern, '$1h$2m$3s');
}

/** If `parseLengthMs` has refused the text because it has several meanings, returns the cause and the remedy. */
export function explainAmbiguousLength(text: string): string | undefined {
  const parts = toParts(text);
  if (calendarUnitPattern.test(parts) || /^P[^T]*\dM/.test(parts)) {
    return 'months and years differ in length, so give days, such as 30d';
  }
  if (capitalMPattern.test(parts)) return 'M can mean minutes or months, so write m for minutes, or give days';
  const [, first, second] = /(?:^| )(\d+):(\d\d)$/.exec(parts) ?? [];
  if (first === undefined) return undefined;
  const [larger, smaller] = [Number(first), Number(second)];
  return `${first}:${second} can begin with hours or minutes, so write ${larger}h${smaller}m or ${larger}m${smaller}s`;
}
