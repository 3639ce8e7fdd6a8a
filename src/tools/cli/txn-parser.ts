/**
 * Parses etcdctl's txn language: one comparison per line, such as `mod("key") > "0"`, or one request, such as
 * `put key "a value"`.
 */

import type { Sparse } from '../../client/wire/codec.ts';
import { CompareTarget } from '../../proto/generated/enums.ts';
import type { Compare, RequestOp } from '../../proto/generated/messages.ts';
import { badInput, type Exit } from './exit.ts';
import { type Flag, parseCommandLine } from './flags.ts';
import { FlagValues } from './global-flags.ts';
import { deleteFlags, deleteRequest, getFlags, getRequest, putFlags, putRequest } from './kv-requests.ts';
import { parseInt64 } from './output/go-format.ts';

/** Indexed by etcd's CompareResult enum. */
const operators: readonly string[] = ['=', '>', '<', '!='];

/** Maps a target name to its CompareTarget value, its field, and the radix of its operand. */
const targets: ReadonlyMap<string, readonly [number, keyof Compare, 10 | 16]> = new Map([
  ['ver', [CompareTarget.VERSION, 'version', 10]],
  ['version', [CompareTarget.VERSION, 'version', 10]],
  ['c', [CompareTarget.CREATE, 'createRevision', 10]],
  ['create', [CompareTarget.CREATE, 'createRevision', 10]],
  ['m', [CompareTarget.MOD, 'modRevision', 10]],
  ['mod', [CompareTarget.MOD, 'modRevision', 10]],
  ['lease', [CompareTarget.LEASE, 'lease', 16]],
]);

/** Parses a line such as `mod("key") > "0"`. Throws an `Exit`. */
export function parseCompare(line: string): Sparse<Compare> {
  const malformed = (reason: string): Exit =>
    badInput(`malformed comparison: ${line} (${reason}); write it as mod("key") > "0"`);
  const [, target = '', key, operator = '', value] =
    /^(\w+)\s*\(\s*("(?:[^"\\]|\\.)*"|`[^`]*`)\s*\)\s*([=!<>]+)\s*("(?:[^"\\]|\\.)*"|`[^`]*`)$/.exec(line) ?? [];
  if (key === undefined || value === undefined) throw malformed('expected TARGET("key") OP "value"');
  const result = operators.indexOf(operator);
  if (result < 0) throw malformed(`unknown operator ${operator}`);
  const shared = { result, key: unquote(key, line) };
  // VALUE is the only target whose operand is not a number.
  if (target === 'val' || target === 'value') {
    return { ...shared, target: CompareTarget.VALUE, value: unquote(value, line) };
  }
  const [targetValue, field, base] = targets.get(target) ?? [];
  if (targetValue === undefined || field === undefined || base === undefined) {
    throw malformed(`unknown target ${target}`);
  }
  const parsed = parseInt64(Buffer.from(unquote(value, line)).toString(), base);
  if (!parsed.ok) throw badInput(`invalid txn compare request: ${line}`);
  return { ...shared, target: targetValue, [field]: parsed.value };
}

/** Parses `put key value`, `get key --prefix` or `del key`, with the flags of these commands. Throws an `Exit`. */
export async function parseRequest(line: string): Promise<Sparse<RequestOp>> {
  const [verb = '', ...words] = splitWords(line);
  if (words.length === 0) throw badInput(`invalid txn request: ${line} (missing key)`);
  const flags = flagsByVerb.get(verb);
  if (flags === undefined) throw badInput(`invalid txn request: ${line} (expected get, put or del)`);
  const { args, flags: given } = parseCommandLine(words, flags);
  const values = new FlagValues(flags, given, {});
  if (verb === 'get') return { requestRange: getRequest(args, values) };
  if (verb === 'del') return { requestDeleteRange: deleteRequest(args, values) };
  return { requestPut: await putRequest(args, values, async () => new Uint8Array()) };
}

const flagsByVerb: ReadonlyMap<string, readonly Flag[]> = new Map([
  ['get', getFlags],
  ['put', putFlags],
  ['del', deleteFlags],
]);

/** Splits a line into words: plain, single-quoted without escapes, or double-quoted with escapes. */
export function splitWords(line: string): readonly string[] {
  const words = line.match(/"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?/g) ?? [];
  return words.map((word) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    if (!word.startsWith('"')) return word;
    const bytes = unquote(word, line);
    const text = Buffer.from(bytes).toString();
    if (!Buffer.from(text).equals(bytes)) throw badInput(`${word} is not valid UTF-8`);
    return text;
  });
}

const escapes: Readonly<Record<string, number>> = {
  a: 7,
  b: 8,
  t: 9,
  n: 10,
  v: 11,
  f: 12,
  r: 13,
  '"': 34,
  '\\': 92,
  "'": 39,
};

/** Decodes a Go string literal. */
function unquote(literal: string, line: string): Uint8Array {
  if (literal.startsWith('`')) return Buffer.from(literal.slice(1, -1));
  const parts = literal
    .slice(1, -1)
    .match(/\\x[0-9a-fA-F]{2}|\\[0-7]{3}|\\u[0-9a-fA-F]{4}|\\U[0-9a-fA-F]{8}|\\.|[^\\]+/gsu);
  return Buffer.concat(
    (parts ?? []).map((part) => {
      if (!part.startsWith('\\')) return Buffer.from(part);
      const [, kind = '', digits] = /^\\([xuU]?)(.+)$/s.exec(part) ?? [];
      const byte = escapes[part.slice(1)];
      if (byte !== undefined) return Buffer.of(byte);
      if (/^[0-7]{3}$/.test(part.slice(1))) return Buffer.of(Number.parseInt(part.slice(1), 8) & 0xff);
      if (digits === undefined || kind === '') throw badInput(`${line}: unknown escape ${part}`);
      const code = Number.parseInt(digits, 16);
      return kind === 'x' ? Buffer.of(code) : Buffer.from(String.fromCodePoint(Math.min(code, 0x10ffff)));
    }),
  );
}
