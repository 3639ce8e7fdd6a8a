/**
 * Explains a lease, key, lock or job, for `leasectl why` and the console. The caller supplies the queries, as
 * `Sources`.
 *
 * For a name, it replays the history of the name's keys through a `HolderTracker`, which yields the holders and
 * waiters. For each holder that is shown, it asks all members about the holder's lease, and merges their records into a
 * `LeaseTimeline`. The result has these facts, and the rows of text that describe them.
 *
 * The lock `NAME` is a queue of keys `NAME/LEASE`, of which the oldest hold it. A holder's *token* is its key's create
 * revision. An ordinary key counts as its own holder. Such a holder has `key === name`.
 */

import { type Suggestion, suggest } from '../../base/shell.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import type { JobInfo } from '../../client/listing/job-status.ts';
import { mayBeData, parseLockKey, parseSuffix } from '../../proto/lock-key.ts';
import { inferCause, type TimeFormatter } from './conclusion.ts';
import { addTimes, type TimedHolder, type TimedWaiter, type TimeReaders } from './hold-times.ts';
import { type Holder, type HolderHistory, HolderTracker, type Waiter } from './holders.ts';
import { findJob, jobRows, readJob, type ValueReader } from './job.ts';
import { formatMoment, formatTimestamp, holderRows, type Row, timelineRows } from './rows.ts';
import { buildTimeline, type LeaseTimeline, type MemberReport } from './timeline.ts';

/** The number of former holders that get rows. */
const pastShownMax = 3;
/** The number of current holders whose leases are explained. Each requires a request to every member. */
const explainedMax = 10;
/** The number of waiters to list. */
const waitersMax = 100;
/** A lease ID has up to 16 hexadecimal digits. The client library prints it with `0x`. */
const leaseIdPattern = /^(?:0x)?([0-9a-f]{1,16})$/i;

type Target = Pick<Suggestion, 'name' | 'token'>;
type Suggest = (command: string, target: Target) => string;

/** Implemented over gRPC in tools/cli/why-sources.ts, and over the JSON API in tools/console/why.ts. */
export interface Sources<R extends MemberReport> {
  /** Returns a quoted command of leasectl, with the flags that lead to this cluster and namespace. */
  suggest?(command: string, target: Target): string;
  /** Milliseconds since 1970. */
  nowMs(): number;
  /** Returns one report per member. */
  fetchReports(lease: bigint): Promise<readonly R[]>;
  /** Gives the tracker the available history of the key `name` and of the keys under `name/`. */
  replay(name: string, tracker: HolderTracker): Promise<Replayed>;
}

export interface Replayed extends TimeReaders {
  /** The member had no leader, so its data may be out of date. */
  readonly isLocal: boolean;
  /** Reads at the revision at which the replay ended. */
  readonly readValue: ValueReader;
}

/** All that the history says about one name: its holders, its waiters, and the means to read more. */
type Queue = HolderHistory & Replayed & { readonly name: string };

export interface LeaseExplanation<R extends MemberReport> {
  readonly lease: bigint;
  readonly reports: readonly R[];
  readonly timeline: LeaseTimeline;
  /** The time to which those in the timeline are relative. */
  readonly nowMs: number;
  readonly conclusion: string;
  readonly rows: readonly Row[];
}

interface ExplainedHolder<R extends MemberReport> {
  readonly holder: TimedHolder;
  readonly explanation: LeaseExplanation<R> | undefined;
}

type ExplainResult<R extends MemberReport> = { readonly rows: readonly Row[] } & (
  | { readonly type: 'lease'; readonly explanation: LeaseExplanation<R> }
  | {
      readonly type: 'key';
      /** The lock or key. */
      readonly name: string;
      readonly job: JobInfo | undefined;
      /** Oldest first. */
      readonly holders: readonly ExplainedHolder<R>[];
      readonly waiting: readonly TimedWaiter[];
      readonly isLocal: boolean;
    }
  | { readonly type: 'nothing' }
);

/**
 * Tries the meanings of `name` in turn:
 *
 *     694d77aa9e38260f          a lease ID
 *     invoice/694d77aa9e38260f  one key in the queue of the lock `invoice`
 *     invoice                   a lock or ordinary key, or else a job
 *
 * With `isLock`, it is never read as a lease ID. `pastMax` limits the former holders in the result, of which the
 * latest `pastShownMax` get rows.
 */
export async function explain<R extends MemberReport>(
  name: string,
  sources: Sources<R>,
  { isLock = false, pastMax = pastShownMax } = {},
): Promise<ExplainResult<R>> {
  const digits = isLock ? undefined : leaseIdPattern.exec(name)?.[1];
  const asLease = digits === undefined ? undefined : await explainLease(sources, BigInt(`0x${digits}`));
  if (asLease !== undefined && (asLease.timeline.live ?? asLease.timeline.end) !== undefined) {
    return { type: 'lease', explanation: asLease, rows: asLease.rows };
  }
  const queue = await readQueue(sources, name, pastMax);
  // So far the name was read as an ordinary key. If that key is named after its lease, it belongs to a shorter name.
  const holdsOfExactKey = [...queue.past, ...queue.present].filter(({ key }) => key === name);
  const isKeyOfLock = holdsOfExactKey.some(({ lease }) => parseLockKey(name, lease) !== undefined);
  if (isKeyOfLock) {
    const lock = await readQueue(sources, name.slice(0, name.lastIndexOf('/')), pastMax, name);
    return await explainQueue(sources, lock, [[name, describePlace(name, lock)]]);
  }
  if (queue.past.length + queue.present.length > 0) return await explainQueue(sources, queue);
  const job = await findJob(name, queue.readValue);
  if (job !== undefined) return await explainQueue(sources, await readQueue(sources, job.lock, pastMax));
  // The name is no lock, but there are other keys under `NAME/`, which the rows mention.
  if (queue.others.length > 0) return await explainQueue(sources, queue);
  // The user may have typed a lock's prefix, such as `invoice/`.
  if (/[^/]\/$/.test(name)) return await explain(name.slice(0, -1), sources, { pastMax });
  return { type: 'nothing', rows: notFoundRows(queue, asLease) };
}

/** `asLease` is the result of reading the name as a lease ID, if it has that form. */
function notFoundRows(queue: Queue, asLease: LeaseExplanation<MemberReport> | undefined): readonly Row[] {
  // An unreachable or restarted member may have known this lease, so do not claim that it never existed.
  const partialRows = asLease !== undefined && asLease.timeline.missing.length > 0 ? asLease.rows : [];
  const subjects = partialRows.length > 0 ? 'no key of that name' : 'no such lease, and no key of that name';
  const notFound = queue.isLocal ? subjects : `${subjects} since the last compaction`;
  return [...localCopyRows(queue), ...partialRows, [queue.name, notFound]];
}

async function readQueue(
  sources: Sources<MemberReport>,
  name: string,
  pastMax: number,
  onlyKey?: string,
): Promise<Queue> {
  const tracker = new HolderTracker(name, pastMax, onlyKey);
  const replayed = await sources.replay(name, tracker);
  return { name, ...replayed, ...tracker.history };
}

/** Fetches the times and leases of the queue's holders, and the job that uses the lock, if any. */
async function explainQueue<R extends MemberReport>(
  sources: Sources<R>,
  queue: Queue,
  heading: readonly Row[] = [],
): Promise<ExplainResult<R>> {
  const { name, past, present, isLocal } = queue;
  const timeReaders: TimeReaders = queue;
  const timed = await addTimes([...past, ...present], queue.waiting, timeReaders, () => sources.nowMs());
  const { waiting } = timed;
  // The list has the former holders, oldest first, and then the present ones. The leases of the last few former holders
  // and of the first few present ones are explained.
  const firstPresent = past.length;
  const holders = await Promise.all(
    timed.holders.map(async (holder, index) => {
      const isSelected = index >= firstPresent - pastShownMax && index < firstPresent + explainedMax;
      // The console also draws the holders that get no rows. One that waited and then expired may have died before the
      // lock passed to it. Only its lease's renewals can tell (`mayHaveBeenGone`), so that lease is explained too.
      const isExplained = holder.lease !== 0n && (isSelected || (holder.hasWaited && holder.cause === 'expired'));
      return { holder, explanation: isExplained ? await explainLease(sources, holder.lease) : undefined };
    }),
  );
  const tokens = [...present, ...waiting].map(({ token }) => token);
  const job = await readJob(name, queue.readValue, tokens);
  const details = { former: holders.slice(0, firstPresent), current: holders.slice(firstPresent), waiting, job };
  const rows = [...localCopyRows(queue), ...heading, ...queueRows(sources, queue, details)];
  return { type: 'key', name, job: job?.info, holders, waiting, isLocal, rows };
}

interface QueueDetails {
  /** Oldest first. */
  readonly former: readonly ExplainedHolder<MemberReport>[];
  readonly current: readonly ExplainedHolder<MemberReport>[];
  readonly waiting: readonly TimedWaiter[];
  readonly job: Awaited<ReturnType<typeof readJob>>;
}

/** Lists the job, the current holders, the waiters, the latest former holders, and then other keys under `NAME/`. */
function queueRows(sources: Sources<MemberReport>, queue: Queue, details: QueueDetails): readonly Row[] {
  const { name, pastCount, isLocal } = queue;
  const { former, current, waiting, job } = details;
  const nowMs = sources.nowMs();
  const advise: Suggest = sources.suggest?.bind(sources) ?? suggest;
  const describe = ({ holder, explanation }: ExplainedHolder<MemberReport>): readonly Row[] =>
    holderRows({ ...holder, isLocal }, explanation?.nowMs ?? nowMs, explanation?.timeline, explanation?.rows);
  const rows: Row[] = [];
  if (job !== undefined) {
    rows.push(...jobRows(job, nowMs, (command) => advise(command, { name: job.info.namespace + job.info.name })));
  }
  rows.push(...modeRows(name, queue.present));
  for (const each of current) rows.push(...describe(each), ...unlockRows(name, each.holder, job !== undefined, advise));
  rows.push(...waiterRows(name, waiting, nowMs, advise), ...dataRows(queue, advise));
  if (current.length === 0 && job === undefined) {
    rows.push([name, isLocal || former.length > 0 ? 'no holder' : 'no holder since the last compaction']);
  }
  const shown = former.slice(-pastShownMax).reverse();
  rows.push(...shown.flatMap(describe));
  if (pastCount > shown.length) rows.push([name, `${pastCount - shown.length} earlier holders are not shown`]);
  rows.push(...otherKeyRows(name, queue.others, advise));
  return rows;
}

/**
 * Returns the command that ends a holder. It names the holder's token, so that it cannot end another holder, or a
 * successor if it is run late or twice. A key that is no lock's gets no such advice.
 */
function unlockRows(name: string, holder: Holder, isJob: boolean, advise: Suggest): readonly Row[] {
  if (holder.key === name || isDoubtful(name, holder)) return [];
  // A process starts no further run of a job while its callback is still running, even if that run has lost the lock.
  const effect = isJob
    ? 'ends this run, so that other instances go on; restart this one, which starts no run while it hangs'
    : 'ends this hold, but does not stop its process';
  return [['  if stuck', `${advise('unlock', { name, token: holder.token })} ${effect}`]];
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

/**
 * Whether a key counts as part of the queue, although it may be an application's data. A lock's key is named after its
 * lease. But a leader may *resume* its election with a new session, and put its key again with that session's lease. So
 * a key that was put again stays in the queue if it is named like any lease ID. Data such as `session/9f86d081884c7d65`
 * meets that rule too, once it has been updated.
 */
function isDoubtful(name: string, { key, lease }: Waiter): boolean {
  return key !== name && mayBeData(key, lease);
}

/**
 * Names the first key of the queue that may be data. The advice to delete it needs a holder, because `unlock` ends no
 * waiter.
 */
function dataRows({ name, present, waiting }: Queue, advise: Suggest): readonly Row[] {
  const doubt = 'but may be data or a resumed election: it is not named after its lease';
  const holder = present.find((each) => isDoubtful(name, each));
  if (holder !== undefined) {
    return [
      [holder.key, `blocks the lock, ${doubt}`],
      ['  to delete it', advise('unlock', { name, token: holder.token })],
    ];
  }
  const waiter = waiting.find((each) => isDoubtful(name, each));
  return waiter === undefined ? [] : [[waiter.key, `blocks later requests for the lock, ${doubt}`]];
}

/** Our locks ignore these keys, but those of etcd's Go client wait for every older key under `NAME/`. */
function otherKeyRows(name: string, others: readonly string[], advise: Suggest): readonly Row[] {
  const [oldest] = others;
  if (oldest === undefined) return [];
  const keys = `${oldest}${others.length === 1 ? '' : ` and ${others.length - 1} more`}`;
  return [
    [`${name}/`, `has other keys, for which only Go's mutex and election would wait: ${keys}`],
    ['  see', `${advise('locks', { name: `${name}/` })} for the locks among them`],
  ];
}

function waiterRows(name: string, waiting: readonly TimedWaiter[], nowMs: number, advise: Suggest): readonly Row[] {
  const rows = waiting.slice(0, waitersMax).map(({ key, identity = {}, enteredAt }, index): Row => {
    const waiter = [key, formatIdentity(identity)].filter((part) => part !== '').join(': ');
    const text = enteredAt === undefined ? waiter : `${waiter}, since ${formatMoment(enteredAt, nowMs)}`;
    return index === 0 ? ['  waiting', `${waiting.length}, next ${text}`] : ['  then', text];
  });
  if (waiting.length <= waitersMax) return rows;
  return [...rows, ['  then', `${waiting.length - waitersMax} more; ${advise('why -w json', { name })} lists all`]];
}

async function explainLease<R extends MemberReport>(sources: Sources<R>, lease: bigint): Promise<LeaseExplanation<R>> {
  const reports = await sources.fetchReports(lease);
  const nowMs = sources.nowMs();
  const formatTime: TimeFormatter = (agoMs) => formatTimestamp(nowMs - agoMs, nowMs);
  const timeline = buildTimeline(reports, nowMs);
  const conclusion = timeline.live === undefined ? inferCause(timeline, formatTime) : '';
  return { lease, reports, timeline, nowMs, conclusion, rows: timelineRows(lease, timeline, conclusion, formatTime) };
}
