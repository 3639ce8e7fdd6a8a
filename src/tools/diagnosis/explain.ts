/** Explains a lease, key, lock or job, for `leasectl why` and the console. The caller supplies the queries. */

import { suggest } from '../../base/shell.ts';
import type { HeldTime, HoldTimesReader } from '../../client/listing/held.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import { mayBeData, parseLockKey, parseSuffix } from '../../proto/lock-key.ts';
import { inferCause, type TimeFormatter } from './conclusion.ts';
import { type Holder, type HolderHistory, HolderTracker, type Waiter } from './holders.ts';
import { findJobLock, jobRows, type ValueReader } from './job.ts';
import { formatTimestamp, holderRows, type Row, timelineRows } from './rows.ts';
import { buildTimeline, type LeaseTimeline, type MemberReport } from './timeline.ts';

/** The number of former holders to show. */
const pastMax = 3;
/** The number of current holders whose leases are explained. Each requires a request to every member. */
const explainedMax = 10;
/** The number of waiters to list. */
const waitersMax = 10;
/** A lease ID has up to 16 hexadecimal digits. The client library prints it with `0x`. */
const leaseIdPattern = /^(?:0x)?([0-9a-f]{1,16})$/i;

/** Implemented over gRPC in tools/cli/why-sources.ts, and over the JSON API in tools/console/why.ts. */
export interface Sources<R extends MemberReport> {
  /** The `--namespace` for suggested commands. */
  readonly givenNamespace?: string | undefined;
  /** Milliseconds since 1970. */
  nowMs(): number;
  /** Returns one report per member. */
  fetchReports(lease: bigint): Promise<readonly R[]>;
  /** Gives the tracker the available history of the key `name` and of the keys under `name/`. */
  replay(name: string, tracker: HolderTracker): Promise<Replayed>;
}

export interface Replayed {
  /** The member had no leader, so its data may be out of date. */
  readonly isLocal: boolean;
  /** Reads at the revision at which the replay ended. */
  readonly readValue: ValueReader;
  readonly readHoldTimes: HoldTimesReader;
}

type Queue = HolderHistory & Replayed & { readonly name: string };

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
      readonly holders: readonly {
        readonly holder: Holder & HeldTime;
        readonly explanation: LeaseExplanation<R> | undefined;
      }[];
      readonly waiting: readonly Waiter[];
      readonly isLocal: boolean;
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
  const queue = await readQueue(sources, name);
  const own = [...queue.past, ...queue.present].filter(({ key }) => key === name);
  if (own.some(({ lease }) => parseLockKey(name, lease) !== undefined)) {
    const lock = await readQueue(sources, name.slice(0, name.lastIndexOf('/')), name);
    return await explainQueue(sources, lock, [[name, describePlace(name, lock)]]);
  }
  if (queue.past.length + queue.present.length + queue.others.length > 0) return await explainQueue(sources, queue);
  const jobLock = await findJobLock(name, queue.readValue);
  if (jobLock !== undefined) return await explainQueue(sources, await readQueue(sources, jobLock));
  if (/[^/]\/$/.test(name)) return await explain(name.slice(0, -1), sources);
  // An unreachable or restarted member may have known this lease, so do not claim that it never existed.
  const partialRows = asLease !== undefined && asLease.timeline.missing.length > 0 ? asLease.rows : [];
  const subjects = `no ${partialRows.length > 0 ? '' : 'such lease, and no '}key of that name`;
  const notFound = queue.isLocal ? subjects : `${subjects} since the last compaction`;
  return { type: 'nothing', rows: [...localCopyRows(queue), ...partialRows, [name, notFound]] };
}

async function readQueue(sources: Sources<MemberReport>, name: string, onlyKey?: string): Promise<Queue> {
  const tracker = new HolderTracker(name, pastMax, onlyKey);
  const replayed = await sources.replay(name, tracker);
  return { name, ...replayed, ...tracker.history };
}

async function explainQueue<R extends MemberReport>(
  sources: Sources<R>,
  queue: Queue,
  heading: readonly Row[] = [],
): Promise<ExplainResult<R>> {
  const { name, past, pastCount, present, waiting, others, isLocal } = queue;
  const timed = await addHeldTimes([...past, ...present], queue.readHoldTimes);
  const holders = await Promise.all(
    timed.map(async (holder, index) => {
      const isExplained = holder.lease !== 0n && index < past.length + explainedMax;
      return { holder, explanation: isExplained ? await explainLease(sources, holder.lease) : undefined };
    }),
  );
  const tokens = [...present, ...waiting].map(({ token }) => token);
  const rows = [
    ...localCopyRows(queue),
    ...heading,
    ...(await jobRows(name, tokens, queue.readValue, sources.nowMs())),
  ];
  if (pastCount > past.length) rows.push([name, `${pastCount - past.length} earlier holders are not shown`]);
  for (const { holder, explanation } of holders) {
    rows.push(...holderRows({ ...holder, isLocal }, explanation?.timeline, explanation?.rows));
  }
  if (holders.length === 0) rows.push([name, isLocal ? 'no holder' : 'no holder since the last compaction']);
  const namespace = sources.givenNamespace;
  const doubts = dataRows(queue, namespace);
  rows.push(...modeRows(name, present), ...doubts, ...otherKeyRows(name, others, namespace), ...waiterRows(waiting));
  if (waiting.length > 0 && !present.some((holder) => isDoubtful(name, holder))) {
    rows.push([
      '  if stuck',
      `${suggest('unlock', { name, namespace })} releases this lock, and no other of its holder`,
    ]);
  }
  return { type: 'key', holders, waiting, isLocal, rows };
}

async function addHeldTimes(
  holders: readonly Holder[],
  read: HoldTimesReader,
): Promise<readonly (Holder & HeldTime)[]> {
  const times = await read(holders.map(({ key, token }) => ({ key: new TextEncoder().encode(key), token })));
  return holders.map((holder, index) => {
    const { isKnown = false, heldMs = 0n, isLowerBound = false } = times[index] ?? {};
    return isKnown ? { ...holder, heldMs: Number(heldMs), isHeldLowerBound: isLowerBound } : holder;
  });
}

function localCopyRows({ isLocal }: Replayed): readonly Row[] {
  return isLocal ? [['local copy', 'no leader confirmed this, so it may be out of date']] : [];
}

/** Says what one key of a lock's queue is doing. */
function describePlace(key: string, { name, past, present, waiting }: Queue): string {
  const position = waiting.findIndex((each) => each.key === key);
  if (position >= 0) return `waits for the lock ${name}, at position ${position + 1} of ${waiting.length}`;
  const hasHeld = [...past, ...present].some((each) => each.key === key);
  return hasHeld ? `belongs to the lock ${name}` : `waited for the lock ${name}, and left without holding it`;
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

function isDoubtful(name: string, { key, lease }: Waiter): boolean {
  return key !== name && mayBeData(key, lease);
}

/** Names the first key of the queue that may be data. `unlock` can delete it only if it is a holder. */
function dataRows({ name, present, waiting }: Queue, namespace: string | undefined): readonly Row[] {
  const doubt = 'but may be data or a resumed election: it is not named after its lease';
  const holder = present.find((each) => isDoubtful(name, each));
  if (holder !== undefined) {
    return [
      [holder.key, `blocks the lock, ${doubt}`],
      ['  to delete it', suggest('unlock', { name, namespace, token: holder.token })],
    ];
  }
  const waiter = waiting.find((each) => isDoubtful(name, each));
  return waiter === undefined ? [] : [[waiter.key, `blocks later requests for the lock, ${doubt}`]];
}

function otherKeyRows(name: string, others: readonly string[], namespace: string | undefined): readonly Row[] {
  const [oldest] = others;
  if (oldest === undefined) return [];
  const keys = `${oldest}${others.length === 1 ? '' : ` and ${others.length - 1} more`}`;
  return [
    [`${name}/`, `has other keys, for which only Go's mutex and election would wait: ${keys}`],
    ['  see', `${suggest('locks', { name: `${name}/`, namespace })} for the locks among them`],
  ];
}

function waiterRows(waiting: readonly Waiter[]): readonly Row[] {
  return waiting.slice(0, waitersMax).map(({ key, identity = {} }, index) => {
    const text = [key, formatIdentity(identity)].filter((part) => part !== '').join(': ');
    return index === 0 ? ['  waiting', `${waiting.length}, next ${text}`] : ['  then', text];
  });
}

async function explainLease<R extends MemberReport>(sources: Sources<R>, lease: bigint): Promise<LeaseExplanation<R>> {
  const reports = await sources.fetchReports(lease);
  const nowMs = sources.nowMs();
  const formatTime: TimeFormatter = (agoMs) => formatTimestamp(nowMs - agoMs, nowMs);
  const timeline = buildTimeline(reports, nowMs);
  const conclusion = timeline.live === undefined ? inferCause(timeline, formatTime) : '';
  return { lease, reports, timeline, conclusion, rows: timelineRows(lease, timeline, conclusion, formatTime) };
}
