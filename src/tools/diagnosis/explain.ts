/** Explains a lease, key or lock, for `leasectl why` and the console. The caller supplies the queries. */

import { parseSuffix } from '../../proto/lock-key.ts';
import { inferCause, type TimeFormatter } from './conclusion.ts';
import type { Holder, HolderHistory } from './holders.ts';
import { formatTimestamp, holderRows, type Row, timelineRows } from './rows.ts';
import { buildTimeline, type LeaseTimeline, type MemberReport } from './timeline.ts';

/** The number of former holders to show. */
const pastMax = 3;
/** The number of current holders whose leases are explained. Each requires a request to every member. */
const explainedMax = 10;
/** The number of waiters to list by key. */
const waitersMax = 10;
/** A lease ID has up to 16 hexadecimal digits. The client library prints it with `0x`. */
const leaseIdPattern = /^(?:0x)?([0-9a-f]{1,16})$/i;

/** Implemented over gRPC in tools/cli/commands/why.ts, and over the JSON API in tools/console/why.ts. */
export interface Sources<R extends MemberReport> {
  /** Returns one report per member. */
  fetchReports(lease: bigint): Promise<readonly R[]>;
  readHolderHistory(name: string, pastMax: number): Promise<HolderHistory>;
}

export interface LeaseExplanation<R extends MemberReport> {
  readonly lease: bigint;
  readonly reports: readonly R[];
  readonly timeline: LeaseTimeline;
  readonly conclusion: string;
  readonly rows: readonly Row[];
}

type ExplainResult<R extends MemberReport> = { readonly rows: readonly Row[] } & (
  | { readonly type: 'lease'; readonly explanation: LeaseExplanation<R> }
  | {
      readonly type: 'key';
      readonly holders: readonly { readonly holder: Holder; readonly explanation: LeaseExplanation<R> | undefined }[];
      readonly waiting: readonly string[];
    }
  | { readonly type: 'nothing' }
);

/** With `isLock`, the name is never read as a lease ID. */
export async function explain<R extends MemberReport>(
  name: string,
  sources: Sources<R>,
  { isLock = false } = {},
): Promise<ExplainResult<R>> {
  const digits = isLock ? undefined : leaseIdPattern.exec(name)?.[1];
  const asLease = digits === undefined ? undefined : await explainLease(sources, BigInt(`0x${digits}`));
  if (asLease !== undefined && (asLease.timeline.live ?? asLease.timeline.end) !== undefined) {
    return { type: 'lease', explanation: asLease, rows: asLease.rows };
  }
  const { past, pastCount, present, waiting, others } = await sources.readHolderHistory(name, pastMax);
  const holders = await Promise.all(
    [...past, ...present].map(async (holder, index) => {
      const isExplained = holder.lease !== 0n && index < past.length + explainedMax;
      return { holder, explanation: isExplained ? await explainLease(sources, holder.lease) : undefined };
    }),
  );
  if (holders.length === 0 && others.length === 0) {
    if (/[^/]\/$/.test(name)) return await explain(name.slice(0, -1), sources);
    // An unreachable or restarted member may have known this lease, so do not claim that it never existed.
    const partialRows = asLease !== undefined && asLease.timeline.missing.length > 0 ? asLease.rows : [];
    const notFound = `no ${partialRows.length > 0 ? '' : 'such lease, and no '}key of that name since the last compaction`;
    return { type: 'nothing', rows: [...partialRows, [name, notFound]] };
  }
  const rows = holders.flatMap(({ holder, explanation }) =>
    holderRows(holder, explanation?.timeline, explanation?.rows),
  );
  if (pastCount > past.length) rows.unshift([name, `${pastCount - past.length} earlier holders are not shown`]);
  if (holders.length === 0) rows.push([name, 'no holder since the last compaction']);
  rows.push(...modeRows(name, present), ...otherKeyRows(name, others), ...waiterRows(waiting));
  return { type: 'key', holders, waiting, rows };
}

/** Summarizes a read lock or a semaphore. */
function modeRows(name: string, present: readonly Holder[]): readonly Row[] {
  const holders = present.filter(({ key }) => key !== name);
  const { kind, capacity } = parseSuffix(holders[0]?.key.slice(name.length + 1) ?? '')?.mode ?? {};
  if (kind === 'semaphore') return [[name, `semaphore, ${holders.length} of ${capacity} permits held`]];
  return kind === 'shared'
    ? [[name, `read lock, ${holders.length} ${holders.length === 1 ? 'reader' : 'readers'}`]]
    : [];
}

function otherKeyRows(name: string, others: readonly string[]): readonly Row[] {
  const [oldest] = others;
  if (oldest === undefined) return [];
  const keys = `${oldest}${others.length === 1 ? '' : ` and ${others.length - 1} more`}`;
  return [
    [`${name}/`, `has other keys, for which only Go's mutex and election would wait: ${keys}`],
    ['  see', `"leasectl locks ${name}/" for the locks among them`],
  ];
}

function waiterRows(waiting: readonly string[]): readonly Row[] {
  return waiting
    .slice(0, waitersMax)
    .map((key, index) => (index === 0 ? ['  waiting', `${waiting.length}, next ${key}`] : ['  then', key]));
}

async function explainLease<R extends MemberReport>(sources: Sources<R>, lease: bigint): Promise<LeaseExplanation<R>> {
  const reports = await sources.fetchReports(lease);
  const nowMs = Date.now();
  const formatTime: TimeFormatter = (agoMs) => formatTimestamp(nowMs - agoMs, nowMs);
  const timeline = buildTimeline(reports, nowMs);
  const conclusion = timeline.live === undefined ? inferCause(timeline, formatTime) : '';
  return { lease, reports, timeline, conclusion, rows: timelineRows(lease, timeline, conclusion, formatTime) };
}
