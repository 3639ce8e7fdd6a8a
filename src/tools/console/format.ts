/** Formats numbers, durations, IDs and keys for display. */
import { escapeControls } from '../../client/listing/escape.ts';
import { parseTimeMs } from '../../client/listing/jobs.ts';
import { parseTeamUser } from '../../proto/team.ts';

const nameLengthMax = 64;

/** Formats a duration in at most two units: `0.4 s`, `12 s`, `3 min 20 s`, `2 h 5 min`, `4 d 3 h`. */
export function formatDuration(ms: number): string {
  if (ms < 0) return '0 s';
  // From 9.95 s, one decimal would round to `10.0 s`. The 0.05 below makes those values `10 s` instead of `9 s`.
  if (ms < 9_950) return `${(ms / 1000).toFixed(1)} s`;
  const seconds = Math.floor(ms / 1000 + 0.05);
  if (seconds < 60) return `${seconds} s`;
  const [unit, name, smaller, smallerName] =
    seconds < 3_600 ? [60, 'min', 1, 's'] : seconds < 86_400 ? [3_600, 'h', 60, 'min'] : [86_400, 'd', 3_600, 'h'];
  const rest = Math.floor((seconds % unit) / smaller);
  return `${Math.floor(seconds / unit)} ${name}${rest === 0 ? '' : ` ${rest} ${smallerName}`}`;
}

/** Like `formatDuration`, but with millisecond precision below one second. */
export function formatDelay(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : formatDuration(ms);
}

/** Like `formatDuration`, but without a decimal for whole seconds. */
export function formatTtl(ms: number): string {
  return formatDuration(ms).replace('.0', '');
}

/** Formats Unix milliseconds in the browser's zone, with the date unless it is today. */
export function formatTime(atMs: number): string {
  const at = new Date(atMs);
  // Swedish dates are those of ISO 8601.
  const [day, time] = [at.toLocaleDateString('sv'), at.toLocaleTimeString('en-GB')];
  return day === new Date().toLocaleDateString('sv') ? time : `${day} ${time}`;
}

/** The browser's zone, as in `Europe/Berlin (UTC+1)`. */
export function formatZone(): string {
  const format = new Intl.DateTimeFormat('en', { timeZoneName: 'shortOffset' });
  const offset = format.formatToParts().find(({ type }) => type === 'timeZoneName')?.value ?? '';
  const { timeZone } = format.resolvedOptions();
  return timeZone === 'UTC' ? timeZone : `${timeZone} (${offset.replace('GMT', 'UTC')})`;
}

/** As in `in 3 min 20 s` or `12 s ago`. */
export function formatRelative(atMs: number, nowMs: number): string {
  const length = formatTtl(Math.round(Math.abs(atMs - nowMs) / 1_000) * 1_000);
  return atMs > nowMs ? `in ${length}` : `${length} ago`;
}

/** An occurrence that stands for a time is shown like any other time. */
export function formatOccurrence(occurrence: string): string {
  const timeMs = parseTimeMs(occurrence);
  return timeMs === undefined ? occurrence : formatTime(timeMs);
}

/** Converts the first occurrence in a message of the library or the diagnosis. Commands and errors keep their times. */
export function withLocalOccurrence(text: string): string {
  return text.replace(/(?<=^| for )\d{4}-[\d-]{5}T[\d:.]+Z/, formatOccurrence);
}

/** As in `1 lock` or `2 locks`. */
export function formatQuantity(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Sorts names and joins them: `n1, n2 and n3`. */
export function formatList(names: readonly string[], conjunction = 'and'): string {
  const sorted = names.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  return [sorted.slice(0, -1).join(', '), sorted.at(-1)].filter(Boolean).join(` ${conjunction} `);
}

/** Formats an integer with narrow spaces as thousands separators. */
export function formatCount(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, '\u202f');
}

export function formatBytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB'];
  let [size, unit] = [value, 0];
  for (; size >= 1024 && unit < units.length - 1; unit++) size /= 1024;
  return `${unit === 0 || size >= 100 ? Math.round(size) : size.toFixed(1)} ${units[unit]}`;
}

/** An id as etcd's tools print it. */
export function formatId(id: string): string {
  return BigInt.asUintN(64, BigInt(id)).toString(16);
}

/** Returns the member's name, or its ID if it has no name yet. */
export function memberName({ id, name = '' }: { readonly id: string; readonly name?: string }): string {
  return name === '' ? formatId(id) : name;
}

/** Replaces the middle of a long name, and adds a checksum, so that different names do not look the same. */
export function shorten(name: string): string {
  const characters = [...name];
  if (characters.length <= nameLengthMax) return name;
  const checksum = characters.reduce((sum, each) => (sum * 257 + (each.codePointAt(0) as number)) % 65_521, 0);
  const [start, end] = [characters.slice(0, 32).join(''), characters.slice(-16).join('')];
  return `${start}…${end} #${checksum.toString(16).padStart(4, '0')}`;
}

/** Omits the end of a long text. */
export function truncate(text: string, lengthMax: number): string {
  const characters = [...text];
  return characters.length > lengthMax ? `${characters.slice(0, lengthMax).join('')}…` : text;
}

/** A team has a user for each of its files. */
export function formatUser(user: string): string {
  const team = parseTeamUser(user)?.team;
  return team === undefined ? shorten(user) : `team ${team}`;
}

export function formatError(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function decodeBase64(base64 = ''): Uint8Array {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

export function formatKey(base64: string): string {
  return escapeControls(decodeBase64(base64));
}
