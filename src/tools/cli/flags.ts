/** Declares, parses and validates the flags of `leasectl`, with etcdctl's error messages. */
import {
  type FlagSpec,
  nearestName,
  type ParsedArgv,
  parseArgv,
  parseBool,
  parseDurationMs,
  type UnknownFlag,
} from '../../base/argv.ts';
import { parseLengthMs } from '../../client/lengths.ts';
import { generalError } from './exit.ts';
import { parseInt64, quoteGo } from './output/go-format.ts';

/** `seconds` accepts a whole number, as in etcdctl, or a duration. `period` also accepts days, as in `1d`. */
type FlagKind = 'text' | 'switch' | 'number' | 'duration' | 'seconds' | 'period' | 'list';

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

export type CommandLine = Omit<ParsedArgv, 'type'>;

/** Flags may come before, between and after arguments. Throws an `Exit` for an unknown flag or a missing value. */
export function parseCommandLine(argv: readonly string[], known: readonly Flag[]): CommandLine {
  const specs = known.map(
    ({ kind, ...flag }): FlagSpec => ({ ...flag, kind: kind === 'switch' || kind === 'list' ? kind : 'value' }),
  );
  const parsed = parseArgv(argv, specs, { joinsShortFlags: true });
  if (parsed.type === 'missingValue') throw generalError(`flag needs an argument: --${parsed.flag}`);
  return parsed.type === 'parsed' ? parsed : rejectFlag(parsed, known);
}

function rejectFlag({ flag: name, dashes, argsBefore }: UnknownFlag, known: readonly Flag[]): never {
  const flag = dashes + name;
  const [command, lockName, ...childArgv] = argsBefore;
  if ((command === 'lock' || command === 'once') && childArgv.length > 0) {
    throw generalError(
      `unknown flag: ${flag} (put -- before the command: ${command} ${lockName} -- ${childArgv.join(' ')} ${flag} ...)`,
    );
  }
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

/** Parses a length as the library does, or in Go's syntax, in which 0 needs no unit. */
export function parsePeriodMs(text: string): number | undefined {
  return parseLengthMs(text) ?? parseDurationMs(text);
}

function describeInvalidValue(kind: FlagKind, text: string): string | undefined {
  if (kind === 'switch' && parseBool(text) === undefined) return 'use true or false';
  if (kind === 'duration' && parseDurationMs(text) === undefined) return 'use a duration such as 5s or 300ms';
  if (kind === 'period' && parsePeriodMs(text) === undefined) {
    return 'use a duration such as 15m or 1h; for days, weeks and months, use --cron';
  }
  const needsNumber = kind === 'number' || (kind === 'seconds' && parseDurationMs(text) === undefined);
  if (!needsNumber) return undefined;
  const parsed = parseInt64(text, 10);
  return parsed.ok ? undefined : parsed.error;
}
