/**
 * Parses command lines as etcd's programs do: `--flag value`, `--flag=value`, `-f value` and boolean flags without a
 * value. `--` ends the flags. The parser prints nothing and returns errors as values.
 */

export interface FlagSpec {
  readonly name: string;
  /** One letter, for `-w json`. */
  readonly short?: string;
  /** A switch is a boolean flag. It takes a value only in the form `--flag=value`. */
  readonly kind: 'value' | 'switch' | 'list';
}

/** If a flag is given twice, the last value wins, except that the values of a list are joined with commas. */
export interface ParsedArgv {
  readonly type: 'parsed';
  readonly flags: ReadonlyMap<string, string>;
  readonly args: readonly string[];
  /** How many of `args` came after `--`. */
  readonly argsAfterDashes: number;
}

export interface UnknownFlag {
  readonly type: 'unknownFlag';
  /** The name as typed, without its dashes. */
  readonly flag: string;
  readonly dashes: string;
  readonly nearest: string | undefined;
  readonly argsBefore: readonly string[];
}

export type ArgvError = UnknownFlag | { readonly type: 'missingValue'; readonly flag: string };

/**
 * Parses `argv` (without the program name). Flags and arguments may be mixed in any order. With `joinsShortFlags`, as
 * in etcdctl, `-wjson` means `-w json` and `-il` means `-i -l`.
 */
export function parseArgv(
  argv: readonly string[],
  specs: readonly FlagSpec[],
  { joinsShortFlags = false } = {},
): ParsedArgv | ArgvError {
  const flags = new Map<string, string>();
  const args: string[] = [];
  const words = [...argv];
  for (let word = words.shift(); word !== undefined && word !== '--'; word = words.shift()) {
    if (!word.startsWith('-') || word === '-') {
      args.push(word);
      continue;
    }
    for (const { spec, dashes, flag, value } of splitFlags(word, specs, joinsShortFlags)) {
      if (spec === undefined) {
        const names = specs.map(({ name }) => name);
        return { type: 'unknownFlag', flag, dashes, nearest: nearestName(flag, names), argsBefore: args };
      }
      const text = value ?? (spec.kind === 'switch' ? 'true' : words.shift());
      if (text === undefined) return { type: 'missingValue', flag: spec.name };
      const previous = spec.kind === 'list' ? flags.get(spec.name) : undefined;
      flags.set(spec.name, previous === undefined ? text : `${previous},${text}`);
    }
  }
  return { type: 'parsed', flags, args: [...args, ...words], argsAfterDashes: words.length };
}

interface FlagToken extends Pick<UnknownFlag, 'flag' | 'dashes'> {
  readonly spec: FlagSpec | undefined;
  readonly value: string | undefined;
}

/** The flags in one word. `-name` is accepted like `--name`, as in Go's flag package; `-n` is a short name. */
function splitFlags(word: string, specs: readonly FlagSpec[], joinsShortFlags: boolean): readonly FlagToken[] {
  const tokens: FlagToken[] = [];
  for (let rest = word; ; rest = `-${rest.slice(2)}`) {
    const [, dashes = '', flag = '', value] = /^(--?)([^=]*)(?:=(.*))?$/s.exec(rest) ?? [];
    const first = dashes === '-' ? specs.find(({ short }) => short === flag.charAt(0)) : undefined;
    const spec = dashes === '-' && flag.length === 1 ? first : specs.find(({ name }) => name === flag);
    if (spec !== undefined || first === undefined || !joinsShortFlags) {
      return [...tokens, { spec, dashes, flag, value }];
    }
    tokens.push({ spec: first, dashes, flag, value: first.kind === 'switch' ? undefined : rest.slice(2) });
    if (first.kind !== 'switch') return tokens;
  }
}

/** The name closest to a mistyped one, or undefined if none is close. */
export function nearestName(input: string, names: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestDistance = Math.max(2, Math.floor(input.length / 3)) + 1;
  for (const name of names) {
    const distance = name.startsWith(input) && input.length >= 4 ? 1 : editDistance(input, name);
    if (distance < bestDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  return best;
}

function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const substituted = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(substituted, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}

/** Go accepts both the micro sign and the Greek letter mu. */
const unitMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1e3,
  m: 60e3,
  h: 3600e3,
};

/** Parses a Go duration ("5s", "300ms", "1m30s") to milliseconds, or returns undefined. Only "0" needs no unit. */
export function parseDurationMs(text: string): number | undefined {
  const unsigned = text.replace(/^\+/, '');
  if (unsigned === '0') return 0;
  const parts = [...unsigned.matchAll(/(\d+\.?\d*|\.\d+)(ns|us|µs|μs|ms|s|m|h)/g)];
  if (parts.length === 0 || parts.map((part) => part[0]).join('') !== unsigned) return undefined;
  return parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitMs[unit] ?? 0), 0);
}

/** Parses an integer as Go's flag package does (`0x…`, `0o…`, `0b…`, `_`, a sign), or returns undefined. */
export function parseInteger(text: string): number | undefined {
  const [, sign, digits = ''] =
    /^([+-]?)(0[xX][\da-fA-F]+|0[oO][0-7]+|0[bB][01]+|\d+)$/.exec(text.replace(/(\w)_(?=\w)/g, '$1')) ?? [];
  if (digits === '') return undefined;
  // A leading zero means octal.
  const number = /^0[0-7]+$/.test(digits) ? Number.parseInt(digits, 8) : Number(digits);
  return sign === '-' ? -number : number;
}

/** Like Go's `strconv.ParseBool`. Returns undefined if invalid. */
export function parseBool(text: string): boolean | undefined {
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(text)) return true;
  if (['0', 'f', 'F', 'false', 'FALSE', 'False'].includes(text)) return false;
  return undefined;
}
