/**
 * The member's logger. Writes one JSON object per line in etcd's format (`level`, `ts`, `caller`, `msg` and fields), or
 * a human-readable console format. Call `flush` before the process exits.
 */
import { escapeControls } from '../../client/listing/escape.ts';
import type { DropReportFormatter } from './output.ts';

/** The values of etcd's --log-level. Nothing is logged at `panic`. */
export type LogLevel = LineLevel | 'panic';
type LineLevel = (typeof lineLevels)[number];
const lineLevels = ['debug', 'info', 'warn', 'error', 'fatal'] as const;
/** The values of etcd's --log-format. */
export type LogFormat = 'json' | 'console';
/** Extra fields of a line; bigints are printed in hex, as ids are. */
export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  fatal(message: string, fields?: LogFields): void;
  /** Returns a logger for a component. `caller` is the component's name, where etcd has a file and line. */
  child(caller: string): Logger;
  /** Blocks briefly, until all earlier lines are written or have failed. */
  flush(): void;
}

export interface LogSink {
  write(line: string): void;
  flushSync(): void;
}

export function createLogger(
  level: LogLevel,
  format: LogFormat,
  openSink: (formatReport: DropReportFormatter) => LogSink,
): Logger {
  // A gap (dropped lines) is reported regardless of the log level, because those lines had passed that filter.
  const gapMessage = 'dropped log lines that could not be written';
  const sink = openSink((lines, error) => formatLine(format, 'warn', 'log', gapMessage, { lines, error }));
  const minLevel = lineLevels.indexOf(level === 'panic' ? 'fatal' : level);
  const emit = (lineLevel: LineLevel, caller: string, msg: string, fields?: LogFields): void => {
    if (lineLevels.indexOf(lineLevel) < minLevel) return;
    sink.write(formatLine(format, lineLevel, caller, msg, fields));
    // The process ends soon after a fatal line.
    if (lineLevel === 'fatal') sink.flushSync();
  };
  const loggerFor = (caller: string): Logger => ({
    debug: (message, fields) => emit('debug', caller, message, fields),
    info: (message, fields) => emit('info', caller, message, fields),
    warn: (message, fields) => emit('warn', caller, message, fields),
    error: (message, fields) => emit('error', caller, message, fields),
    fatal: (message, fields) => emit('fatal', caller, message, fields),
    child: loggerFor,
    flush: () => sink.flushSync(),
  });
  return loggerFor('member');
}

function formatLine(format: LogFormat, level: LineLevel, caller: string, msg: string, fields?: LogFields): string {
  const line = formatJson({ level, ts: new Date().toISOString(), caller, ...fields, msg });
  const parts = format === 'json' ? [line] : toConsoleParts(line);
  return `${parts.map((part) => escapeControls(part)).join('\t')}\n`;
}

/** JSON has no bigint, and would print an Error as `{}`. */
function formatJson(fields: LogFields): string {
  const replacer = (_name: string, value: unknown): unknown => {
    if (typeof value === 'bigint') return BigInt.asUintN(64, value).toString(16);
    return value instanceof Error ? value.message : value;
  };
  return JSON.stringify(fields, replacer);
}

/** zap's console encoding: time, level, caller, message and the remaining fields, separated by tabs. */
function toConsoleParts(json: string): readonly string[] {
  const { level, ts, caller, msg, ...fields } = JSON.parse(json) as Record<string, unknown>;
  const parts = [String(ts), String(level).toUpperCase(), String(caller), String(msg)];
  if (Object.keys(fields).length > 0) parts.push(JSON.stringify(fields));
  return parts;
}
