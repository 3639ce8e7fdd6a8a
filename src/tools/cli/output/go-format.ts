/** Formats numbers, durations, quoted strings and JSON as Go does, because scripts parse etcdctl's output. */
import { escapeGoRune } from '../../../base/go-quote.ts';

/** A parsed number, or Go's error text. */
export type ParsedInt = { readonly ok: true; readonly value: bigint } | { readonly ok: false; readonly error: string };

/** Like `strconv.ParseInt(text, base, 64)`, or like `ParseUint` for the type `Uint`. */
export function parseInt64(text: string, base: 10 | 16, type: 'Int' | 'Uint' = 'Int'): ParsedInt {
  const fail = (reason: string): ParsedInt => ({
    ok: false,
    error: `strconv.Parse${type}: parsing ${quoteGo(text)}: ${reason}`,
  });
  const [, sign, digits] = (base === 16 ? /^([+-]?)([0-9a-fA-F]+)$/ : /^([+-]?)([0-9]+)$/).exec(text) ?? [];
  if (digits === undefined || (type === 'Uint' && sign !== '')) return fail('invalid syntax');
  const magnitude = BigInt(base === 16 ? `0x${digits}` : digits);
  const value = sign === '-' ? -magnitude : magnitude;
  const truncated = type === 'Int' ? BigInt.asIntN(64, value) : BigInt.asUintN(64, value);
  return value === truncated ? { ok: true, value } : fail('value out of range');
}

/** Like `%016x` of an int64. */
export function hex16(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
}

/** Like `time.Duration.String()`, from milliseconds, precise to the nanosecond. */
export function formatDuration(ms: number): string {
  const ns = Math.round(ms * 1e6);
  if (ns === 0) return '0s';
  if (ns < 1e3) return `${ns}ns`;
  if (ns < 1e6) return `${formatDecimal(ns, 1e3)}µs`;
  if (ns < 1e9) return `${formatDecimal(ns, 1e6)}ms`;
  const minutes = Math.floor(ns / 60e9);
  const seconds = `${formatDecimal(ns - minutes * 60e9, 1e9)}s`;
  if (minutes === 0) return seconds;
  const hours = Math.floor(minutes / 60);
  return hours === 0 ? `${minutes}m${seconds}` : `${hours}h${minutes % 60}m${seconds}`;
}

/** `ns / unit` with all decimals, but no trailing zeros. */
function formatDecimal(ns: number, unit: number): string {
  const fraction = String(ns % unit)
    .padStart(String(unit).length - 1, '0')
    .replace(/0+$/, '');
  return `${Math.floor(ns / unit)}${fraction === '' ? '' : `.${fraction}`}`;
}

/** Like `%q`. */
export function quoteGo(text: string | Uint8Array): string {
  return `"${escapeGo(text)}"`;
}

/** Like `%q` without the quotes: keeps printable UTF-8 and escapes the rest. */
export function escapeGo(text: string | Uint8Array): string {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  let out = '';
  for (let i = 0; i < bytes.length;) {
    const rune = runeAt(bytes, i);
    out += rune === undefined ? escapeBytes(bytes.subarray(i, i + 1)) : escapeGoRune(rune, '"');
    i += rune === undefined ? 1 : Buffer.byteLength(String.fromCodePoint(rune));
  }
  return out;
}

export function escapeBytes(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
}

/** The code point whose UTF-8 form begins at `at`; undefined if the bytes are not UTF-8. */
function runeAt(bytes: Uint8Array, at: number): number | undefined {
  const first = bytes[at] ?? 0;
  const length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  const slice = bytes.subarray(at, at + length);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(slice).codePointAt(0);
  } catch {
    return undefined;
  }
}

/** Like humanize.Bytes: decimal units, one decimal below ten. */
export function formatBytes(count: bigint): string {
  const size = Number(count);
  if (size < 10) return `${size} B`;
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'];
  const exponent = Math.min(Math.floor(Math.log(size) / Math.log(1000)), units.length - 1);
  const value = Math.floor((size / 1000 ** exponent) * 10 + 0.5) / 10;
  return `${value < 10 ? value.toFixed(1) : roundHalfToEven(value)} ${units[exponent]}`;
}

/** Go rounds halves to even, `toFixed` rounds them up: 20.5 kB is "20 kB". */
function roundHalfToEven(value: number): number {
  const floor = Math.floor(value);
  if (value - floor !== 0.5) return Math.round(value);
  return floor % 2 === 0 ? floor : floor + 1;
}

/** A value for Go's `encoding/json`; undefined members are left out, bytes become base64. */
export type JsonValue = string | number | bigint | boolean | null | Uint8Array | readonly JsonValue[] | JsonObject;
export type JsonObject = { readonly [name: string]: JsonValue | undefined };

/** Like `json.Marshal`: no spaces, bigints as numbers, `<`, `>` and `&` escaped. */
export function formatJson(value: JsonValue): string {
  if (value instanceof Uint8Array) return `"${Buffer.from(value).toString('base64')}"`;
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'string') return jsonString(value);
  if (value === null || typeof value !== 'object') return String(value);
  if (Array.isArray(value)) return `[${value.map(formatJson).join(',')}]`;
  const members = Object.entries(value).flatMap(([name, member]) =>
    member === undefined ? [] : [`${jsonString(name)}:${formatJson(member)}`],
  );
  return `{${members.join(',')}}`;
}

/**
 * Writes the IDs of leases, members and clusters in hexadecimal, as commands take them. JavaScript and jq would round
 * them as numbers. Only the commands that etcdctl also has keep its numbers.
 */
export function withTextIds(value: JsonValue): JsonValue {
  if (value === null || typeof value !== 'object' || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map(withTextIds);
  const convert = (name: string, field: JsonValue | undefined): JsonValue | undefined =>
    typeof field === 'bigint' && /(^id|_id|ID|Id|[lL]ease|[mM]ember|[lL]eader)$/.test(name)
      ? BigInt.asUintN(64, field).toString(16)
      : field && withTextIds(field);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, convert(name, field)]));
}

function jsonString(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
