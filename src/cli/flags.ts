/**
 * Parses flags as etcdctl's library does: `--flag value`, `--flag=value`, `-f value`, `-fvalue`, `-f=value`, switches without a value,
 * repeated list flags, and `--` before arguments that are not flags. Also validates flag values.
 */
import { nearestName, parseBool, parseDurationMs } from '../base/argv.ts';
import { generalError } from './exit.ts';
import { parseInt64, quoteGo } from './output/go-format.ts';

/** `seconds` accepts a whole number, as in etcdctl, or a duration. */
type FlagKind = 'text' | 'switch' | 'number' | 'duration' | 'seconds' | 'list';

export interface Flag {
  readonly name: string;
  readonly short?: string;
  readonly kind: FlagKind;
  readonly defaultValue: string;
  /** Empty for a hidden flag. */
  readonly summary: string;
  /** Possible values, for completion. */
  readonly choices?: readonly string[];
}

/** A switch that is off by default. */
export function switchFlag(name: string, summary: string, short?: string): Flag {
  return { name, kind: 'switch', defaultValue: 'false', summary, ...(short === undefined ? {} : { short }) };
}

export function valueFlag(name: string, defaultValue: string, summary: string, kind: FlagKind = 'text'): Flag {
  return { name, kind, defaultValue, summary };
}

/** A parsed command line. If a flag is repeated, the last value wins, except that lists are concatenated. */
export interface CommandLine {
  readonly flags: ReadonlyMap<string, string>;
  readonly args: readonly string[];
  /** Number of `args` after `--`. */
  readonly argsAfterDashes: number;
}

/** Parses `argv`. Flags may come before, between and after arguments. Throws an `Exit` for an unknown flag or a missing value. */
export function parseCommandLine(argv: readonly string[], known: readonly Flag[]): CommandLine {
  const flags = new Map<string, string>();
  const args: string[] = [];
  let argsAfterDashes = 0;
  const set = ({ name, kind }: Flag, value: string): void => {
    const previous = flags.get(name);
    flags.set(name, kind === 'list' && previous !== undefined ? `${previous},${value}` : value);
  };
  for (let i = 0; i < argv.length; i++) {
    const word = argv[i] ?? '';
    if (word === '--') {
      argsAfterDashes = argv.length - i - 1;
      args.push(...argv.slice(i + 1));
      break;
    }
    if (!word.startsWith('-') || word === '-') {
      args.push(word);
      continue;
    }
    for (let rest: string | undefined = word; rest !== undefined; ) {
      const { flag, value, remainder }: FlagMatch = matchFlag(rest, known) ?? rejectFlag(rest, known, args);
      rest = remainder;
      if (value !== undefined) set(flag, value);
      else if (flag.kind === 'switch') set(flag, 'true');
      else {
        const next = argv[++i];
        if (next === undefined) throw generalError(`flag needs an argument: --${flag.name}`);
        set(flag, next);
      }
    }
  }
  return { flags, args, argsAfterDashes };
}

interface FlagMatch {
  readonly flag: Flag;
  readonly value?: string | undefined;
  /** Further switches in the same word: `-il` means `-i -l`. */
  readonly remainder?: string | undefined;
}

function matchFlag(word: string, known: readonly Flag[]): FlagMatch | undefined {
  const equals = word.indexOf('=');
  const name = word.slice(word.startsWith('--') ? 2 : 1, equals < 0 ? undefined : equals);
  const value = equals < 0 ? undefined : word.slice(equals + 1);
  const isShort = !word.startsWith('--');
  const exact = known.find((flag) => (isShort && name.length === 1 ? flag.short === name : flag.name === name));
  if (exact !== undefined) return { flag: exact, value };
  const first = isShort ? known.find(({ short }) => short !== undefined && name.startsWith(short)) : undefined;
  if (first === undefined) return undefined;
  return first.kind === 'switch'
    ? { flag: first, remainder: `-${word.slice(2)}` }
    : { flag: first, value: word.slice(2) };
}

/** `args` are the arguments before the unknown flag. */
function rejectFlag(word: string, known: readonly Flag[], args: readonly string[]): never {
  const [flag = ''] = word.split('=');
  const [command, lockName, ...childArgv] = args;
  if (command === 'lock' && childArgv.length > 0)
    throw generalError(
      `unknown flag: ${flag} (put -- before the command: lock ${lockName} -- ${childArgv.join(' ')} ${flag} ...)`,
    );
  const name = flag.replace(/^--?/, '');
  const visibleNames = known.filter(({ summary }) => summary !== '').map((each) => each.name);
  const nearest = nearestName(name, visibleNames);
  throw generalError(`unknown flag: --${name}${nearest === undefined ? '' : ` (did you mean --${nearest}?)`}`);
}

/** Throws an `Exit` if the flag does not accept the text. */
export function checkFlag({ name, kind }: Flag, text: string): void {
  const error = describeInvalidValue(kind, text);
  if (error === undefined) return;
  throw generalError(`invalid argument ${quoteGo(text)} for "--${name}" flag: ${error}`);
}

/** The value of a checked `seconds` flag. A duration is rounded up. */
export function parseSeconds(text: string): bigint {
  const ms = parseDurationMs(text);
  return BigInt(ms === undefined ? text : Math.ceil(ms / 1_000));
}

function describeInvalidValue(kind: FlagKind, text: string): string | undefined {
  if (kind === 'switch' && parseBool(text) === undefined) return 'use true or false';
  if (kind === 'duration' && parseDurationMs(text) === undefined) return 'use a duration such as 5s or 300ms';
  const needsNumber = kind === 'number' || (kind === 'seconds' && parseDurationMs(text) === undefined);
  if (!needsNumber) return undefined;
  const parsed = parseInt64(text, 10);
  return parsed.ok ? undefined : parsed.error;
}
