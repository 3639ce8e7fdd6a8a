/** Parses numeric and duration flags with special values or bounds. `warnings` gets a line per clamped value. */
import { parseDurationMs, parseInteger } from '../../base/argv.ts';
import {
  grpcKeepaliveDefaults,
  requestBytesLargest,
  watchProgressMsDefault,
  watchProgressMsMin,
} from '../../base/limits.ts';
import type { Keepalive } from '../../transport/grpc/server.ts';
import { ConfigError } from './error.ts';
import type { MemberFlag } from './flags/definition.ts';
import { findFlag } from './flags/flags.ts';
import type { FlagValues } from './values.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const heartbeatMsMin = 10;
/** The default of --grpc-keepalive-min-time. */
const clientPingMsDefault = 5_000;
const txnOpsLargest = 100_000;
/** A larger --max-request-bytes causes the same warning as in etcd. */
const recommendedRequestBytes = 10 * 1024 * 1024;
/** Shorter periods are raised to this, because the auto-compactor polls the current revision ten times per period. */
const compactionPeriodMsMin = 1_000;
const compactionPeriodMsMax = 10 * 365 * dayMs;

/** An election timeout must be at least five heartbeats. */
export function readRaftTimings(values: FlagValues, warnings: string[]): { heartbeatMs: number; electionMs: number } {
  const heartbeatMs = values.integer('heartbeat-interval', 1, 10_000);
  const electionMs = values.integer('election-timeout', 1, 50_000);
  if (electionMs < 5 * heartbeatMs) {
    const min = `--election-timeout=${5 * heartbeatMs}`;
    const reason = `${electionMs} ms is less than five heartbeats of ${heartbeatMs} ms; use ${min} or more`;
    throw new ConfigError('election-timeout', reason);
  }
  if (heartbeatMs >= heartbeatMsMin) return { heartbeatMs, electionMs };
  const source = values.sourceOf('heartbeat-interval');
  warnings.push(`${source}: ${heartbeatMs} is adjusted to ${heartbeatMsMin}, the minimum`);
  return { heartbeatMs: heartbeatMsMin, electionMs: Math.max(electionMs, 5 * heartbeatMsMin) };
}

/** As in etcd, 0 means the default and a negative number means no quota. */
export function readQuota(values: FlagValues): number {
  const flag = 'quota-backend-bytes';
  const bytes = parseInteger(values.text(flag));
  const hint = '0 selects the default, and -1 disables the quota';
  if (bytes === undefined) throw values.invalid(flag, `is not a whole number of bytes (2147483648 is 2 GiB); ${hint}`);
  if (bytes === 0) return Number(findFlag(flag)?.defaultValue);
  return bytes < 0 ? Number.POSITIVE_INFINITY : values.integer(flag, 1, 2 ** 40);
}

export function readTxnOpsMax(values: FlagValues, warnings: string[]): number {
  const count = values.integer('max-txn-ops', 1, 2 ** 32 - 1);
  if (count <= txnOpsLargest) return count;
  warnings.push(`${values.sourceOf('max-txn-ops')}: ${count} is adjusted to ${txnOpsLargest}, the maximum`);
  return txnOpsLargest;
}

export function readRequestBytesMax(values: FlagValues, warnings: string[]): number {
  const flag = 'max-request-bytes';
  const bytes = values.integer(flag, 1024, requestBytesLargest);
  if (bytes > recommendedRequestBytes) {
    const advice = `the recommended maximum is ${recommendedRequestBytes}`;
    warnings.push(`exceeded recommended request limit: ${values.sourceOf(flag)} is ${bytes}, ${advice}`);
  }
  return bytes;
}

/** How much history auto-compaction keeps. */
export type AutoCompactionRule =
  { readonly mode: 'periodic'; readonly periodMs: number } | { readonly mode: 'revision'; readonly revisions: number };

/** As in etcd, the retention is hours, a duration, or a number of revisions. 0 disables it, giving undefined. */
export function readAutoCompaction(values: FlagValues): AutoCompactionRule | undefined {
  const mode = values.choice('auto-compaction-mode', ['periodic', 'revision']);
  const flag = 'auto-compaction-retention';
  const text = values.text(flag);
  const number = text === '' ? 0 : /^\+?\d+$/.test(text) ? Number(text) : undefined;
  if (mode === 'revision') {
    if (number === undefined || !Number.isSafeInteger(number)) {
      throw values.invalid(flag, 'is not a number of revisions, such as 1000');
    }
    return number === 0 ? undefined : { mode, revisions: number };
  }
  const periodMs = number === undefined ? parseDurationMs(text) : number * hourMs;
  if (periodMs === 0) return undefined;
  if (periodMs === undefined || periodMs > compactionPeriodMsMax) {
    throw values.invalid(flag, 'is not a valid retention; use a duration such as 30m, or a number of hours');
  }
  return { mode, periodMs: Math.max(compactionPeriodMsMin, periodMs) };
}

/** An explicit retention of 0 asks for no automatic compaction at all, unless the switch is set too. */
export function readLimitsHistory(values: FlagValues): boolean {
  const flag = 'auto-compaction-when-full';
  if (values.explicit(flag) !== undefined) return values.boolean(flag);
  return (values.explicit('auto-compaction-retention') ?? '') === '' || readAutoCompaction(values) !== undefined;
}

/** As in etcd, 0 means the default, and values below the minimum are raised to it. */
export function readWatchProgressInterval(values: FlagValues): number {
  const flag = 'watch-progress-notify-interval';
  if (parseDurationMs(values.text(flag)) === 0) return watchProgressMsDefault;
  return Math.max(watchProgressMsMin, readDuration(values, flag) ?? watchProgressMsDefault);
}

/** As in etcd, an interval or timeout of 0 or less turns the check off, and the interval is at least a second. */
export function readGrpcKeepalive(values: FlagValues, warnings: string[]): Keepalive {
  const read = (flag: string): number => {
    const text = values.text(flag) || (findFlag(flag) as MemberFlag).defaultValue;
    const ms = parseDurationMs(text.replace(/^-/, ''));
    if (ms === undefined) throw values.invalid(flag, 'is not a duration; write it as 30s or 2h');
    return text.startsWith('-') ? 0 : ms;
  };
  const minTimeFlag = 'grpc-keepalive-min-time';
  if (read(minTimeFlag) > clientPingMsDefault) {
    warnings.push(`${values.sourceOf(minTimeFlag)}: clients that ping more often are served too`);
  }
  const intervalMs = read('grpc-keepalive-interval');
  const timeoutMs = read('grpc-keepalive-timeout');
  if (intervalMs === 0 || timeoutMs === 0) return { ...grpcKeepaliveDefaults, intervalMs: Number.POSITIVE_INFINITY };
  return { intervalMs: Math.max(1_000, intervalMs), timeoutMs };
}

/** 0 turns off the periodic check for damaged data files. */
export function readScrubInterval(values: FlagValues): number {
  const flag = 'scrub-interval';
  return parseDurationMs(values.text(flag)) === 0 ? 0 : (readDuration(values, flag, 21 * dayMs) ?? dayMs);
}

/** Returns a positive whole number of milliseconds, or undefined if the flag is not set. */
export function readDuration(values: FlagValues, flag: string, maxMs = dayMs): number | undefined {
  const text = values.text(flag);
  if (text === '') return undefined;
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= 1 && ms <= maxMs) return Math.ceil(ms);
  throw values.invalid(flag, `is not a duration from 1ms to ${maxMs / 60_000}m; write it as 7s or 500ms`);
}
