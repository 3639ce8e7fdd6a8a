/**
 * Explains a lease, key, lock or job, for `leasectl why` and the console. The caller supplies the queries, as
 * `Sources`.
 *
 * For a name, it replays the history of the name's keys through a `HolderTracker`, which yields the holders and
 * waiters. For each holder that is shown, it asks all members about the holder's lease, and merges their records into a
 * `LeaseTimeline`. The result has these facts, and the rows of text that describe them.
 *
 * The lock `NAME` is a queue of keys `NAME/LEASE`, of which the oldest hold it. A holder's *token* is its key's create
 * revision. Three kinds of key are not a lock's, or may not be:
 * - An ordinary key `NAME`, which counts as its own holder (`isOrdinaryKey`).
 * - Data that is in the queue because it is named like a lock's key and was put again (`mayBeApplicationData`).
 * - The `others` under `NAME/`, which are not in the queue.
 */

import { type Suggestion, suggest } from '../../base/shell.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import type { JobInfo } from '../../client/listing/job-status.ts';
import { mayBeData, parseLockKey, parseSuffix } from '../../proto/lock-key.ts';
import { inferCause, type TimeFormatter } from './conclusion.ts';
import { addTimes, type TimedHistory, type TimedHolder, type TimedWaiter, type TimeReaders } from './hold-times.ts';
import { holderRows } from './holder-rows.ts';
import { type Holder, type HolderHistory, HolderTracker, type Waiter } from './holders.ts';
import { findJob, jobRows, readJob, type ValueReader } from './job.ts';
import { formatMoment, formatTimestamp, type Row, timelineRows } from './rows.ts';
import { buildTimeline, type LeaseTimeline, type MemberReport } from './timeline.ts';

/** The number of former holders that get rows. */
const pastShownMax = 3;
/** The number of present holders whose leases are explained. Each requires a request to every member. */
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

/** The result of replaying one name. */
interface Queue {
  readonly name: string;
  readonly history: HolderHistory;
  readonly replayed: Replayed;
}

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

/** What a name stands for. `namedKey` is set if it names one key of the queue. */
type Subject<R extends MemberReport> =
  | { readonly type: 'lease'; readonly explanation: LeaseExplanation<R> }
  | { readonly type: 'queue'; readonly queue: Queue; readonly namedKey?: string }
  | { readonly type: 'nothing'; readonly queue: Queue; readonly asLease: LeaseExplanation<R> | undefined };

interface Options {
  /** The name is never read as a lease ID. */
  readonly isLock: boolean;
  /** Limits the former holders in the result, of which the latest `pastShownMax` get rows. */
  readonly pastMax: number;
}

export async function explain<R extends MemberReport>(
  name: string,
  sources: Sources<R>,
  { isLock = false, pastMax = pastShownMax }: Partial<Options> = {},
): Promise<ExplainResult<R>> {
  let subject = await resolveName(name, sources, { isLock, pastMax });
  // The user may have typed a lock's prefix, such as `invoice/`.
  if (subject.type === 'nothing' && /[^/]\/$/.test(name)) {
    subject = await resolveName(name.slice(0, -1), sources, { isLock, pastMax });
  }
  if (subject.type === 'lease') return { ...subject, rows: subject.explanation.rows };
  if (subject.type === 'queue') return await explainQueue(sources, subject.queue, subject.namedKey);
  const command = (sources.suggest?.bind(sources) ?? suggest)('partitions', { name: subject.queue.name });
  const advice: Row = ['  see', `${command} if it is a group of partitions`];
  return { type: 'nothing', rows: [...notFoundRows(subject.queue, subject.asLease), advice] };
}

/** Returns the first meaning of the name that exists. */
async function resolveName<R extends MemberReport>(
  name: string,
  sources: Sources<R>,
  { isLock, pastMax }: Options,
): Promise<Subject<R>> {
  // 1. A lease ID, such as `694d77aa9e38260f`.
  const digits = isLock ? undefined : leaseIdPattern.exec(name)?.[1];
  const asLease = digits === undefined ? undefined : await explainLease(sources, BigInt(`0x${digits}`));
  if (asLease !== undefined && isKnownLease(asLease.timeline)) return { type: 'lease', explanation: asLease };

  // 2. One key of a lock, such as `invoice/694d77aa9e38260f`. It is named after its lease.
  const queue = await readQueue(sources, name, pastMax);
  const holders = [...queue.history.past, ...queue.history.present];
  const namesKeyOfLock = holders.some(({ key, lease }) => key === name && parseLockKey(key, lease) !== undefined);
  if (namesKeyOfLock) {
    const lockName = name.slice(0, name.lastIndexOf('/'));
    return { type: 'queue', queue: await readQueue(sources, lockName, pastMax, name), namedKey: name };
  }

  // 3. A lock or an ordinary key, such as `invoice`.
  if (holders.length > 0) return { type: 'queue', queue };

  // 4. A job, which is explained with its lock.
  const job = await findJob(name, queue.replayed.readValue);
  if (job !== undefined) return { type: 'queue', queue: await readQueue(sources, job.lock, pastMax) };

  // 5. The prefix of other keys, which the rows mention.
  return queue.history.others.length > 0 ? { type: 'queue', queue } : { type: 'nothing', queue, asLease };
}

const isKnownLease = ({ live, end }: LeaseTimeline): boolean => live !== undefined || end !== undefined;

/** `asLease` is the result of reading the name as a lease ID, if it has that form. */
function notFoundRows(queue: Queue, asLease: LeaseExplanation<MemberReport> | undefined): readonly Row[] {
  // An unreachable or restarted member may have known this lease, so do not claim that it never existed.
  const partialRows = asLease !== undefined && asLease.timeline.missing.length > 0 ? asLease.rows : [];
  const subjects = partialRows.length > 0 ? 'no key of that name' : 'no such lease, and no key of that name';
  const notFound = queue.replayed.isLocal ? subjects : `${subjects} since the last compaction`;
  return [...localCopyRows(queue.replayed), ...partialRows, [queue.name, notFound]];
}

async function readQueue(
  sources: Sources<MemberReport>,
  name: string,
  pastMax: number,
  onlyKey?: string,
): Promise<Queue> {
  const tracker = new HolderTracker(name, pastMax, onlyKey);
  const replayed = await sources.replay(name, tracker);
  return { name, history: tracker.history, replayed };
}

/** A queue with the times and leases of its holders, and the job that uses the lock, if any. */
interface ExplainedQueue<R extends MemberReport = MemberReport> {
  readonly name: string;
  readonly history: TimedHistory;
  /** The holders of `history`, each with its lease. */
  readonly past: readonly ExplainedHolder<R>[];
  readonly present: readonly ExplainedHolder<R>[];
  readonly job: Awaited<ReturnType<typeof readJob>>;
  readonly isLocal: boolean;
}

/** With `namedKey`, the rows begin with that key's place in the queue. */
async function explainQueue<R extends MemberReport>(
  sources: Sources<R>,
  queue: Queue,
  namedKey: string | undefined,
): Promise<ExplainResult<R>> {
  const explained = await fetchDetails(sources, queue);
  const { name, history, past, present, job, isLocal } = explained;
  const heading: Row[] = namedKey === undefined ? [] : [[namedKey, describePlace(namedKey, queue)]];
  const rows = [...localCopyRows(queue.replayed), ...heading, ...queueRows(sources, explained)];
  return { type: 'key', name, job: job?.info, holders: [...past, ...present], waiting: history.waiting, isLocal, rows };
}

async function fetchDetails<R extends MemberReport>(sources: Sources<R>, queue: Queue): Promise<ExplainedQueue<R>> {
  const { name, replayed } = queue;
  const history = await addTimes(queue.history, replayed, () => sources.nowMs());
  // The console also draws the holders that get no rows. One that waited and then expired may have died before the lock
  // passed to it. Only its lease's renewals can tell (`mayHaveBeenGone`), so that lease is explained too.
  const selected = new Set([
    ...history.past.slice(-pastShownMax),
    ...history.past.filter(({ hasWaited, cause }) => hasWaited && cause === 'expired'),
    ...history.present.slice(0, explainedMax),
  ]);
  const explainHolder = async (holder: TimedHolder): Promise<ExplainedHolder<R>> => ({
    holder,
    explanation: selected.has(holder) && holder.lease !== 0n ? await explainLease(sources, holder.lease) : undefined,
  });
  const [past, present] = await Promise.all([
    Promise.all(history.past.map(explainHolder)),
    Promise.all(history.present.map(explainHolder)),
  ]);
  const tokens = [...history.present, ...history.waiting].map(({ token }) => token);
  const job = await readJob(name, replayed.readValue, tokens);
  return { name, history, past, present, job, isLocal: replayed.isLocal };
}

/** Lists the job, the present holders, the waiters, the latest former holders, and then other keys under `NAME/`. */
function queueRows(sources: Sources<MemberReport>, queue: ExplainedQueue): readonly Row[] {
  const { name, history, past, present, job, isLocal } = queue;
  const nowMs = sources.nowMs();
  const advise: Suggest = sources.suggest?.bind(sources) ?? suggest;
  const describe = ({ holder, explanation }: ExplainedHolder<MemberReport>): readonly Row[] =>
    holderRows({ ...holder, isLocal }, explanation?.nowMs ?? nowMs, explanation?.timeline, explanation?.rows);
  const rows: Row[] = [];
  if (job !== undefined) {
    rows.push(...jobRows(job, nowMs, (command) => advise(command, { name: job.info.namespace + job.info.name })));
  }
  rows.push(...modeRows(name, history.present));
  for (const each of present) rows.push(...describe(each), ...unlockRows(name, each.holder, job !== undefined, advise));
  rows.push(...waiterRows(name, history.waiting, nowMs, advise), ...dataRows(name, history, advise));
  if (present.length === 0 && job === undefined) {
    rows.push([name, isLocal || past.length > 0 ? 'no holder' : 'no holder since the last compaction']);
  }
  const shown = past.slice(-pastShownMax).reverse();
  rows.push(...shown.flatMap(describe));
  const hiddenCount = history.pastCount - shown.length;
  const hidden = hiddenCount === 1 ? '1 earlier holder is' : `${hiddenCount} earlier holders are`;
  if (hiddenCount > 0) rows.push([name, `${hidden} not shown`]);
  rows.push(...otherKeyRows(name, history, advise));
  return rows;
}

/**
 * Returns the command that ends a holder. It names the holder's token, so that it cannot end another holder, or a
 * successor if it is run late or twice. A key that is no lock's gets no such advice.
 */
function unlockRows(name: string, holder: Holder, isJob: boolean, advise: Suggest): readonly Row[] {
  if (isOrdinaryKey(name, holder) || mayBeApplicationData(name, holder)) return [];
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
function describePlace(key: string, { name, history: { past, present, waiting } }: Queue): string {
  const position = waiting.findIndex((each) => each.key === key);
  if (position >= 0) return `waits for the lock ${name}, at position ${position + 1} of ${waiting.length}`;
  const hasHeld = [...past, ...present].some((each) => each.key === key);
  return hasHeld ? `belongs to the lock ${name}` : `waited for the lock ${name}, and left without holding it`;
}

/** Summarizes a read lock or a semaphore. */
function modeRows(name: string, present: readonly Holder[]): readonly Row[] {
  const holders = present.filter((each) => !isOrdinaryKey(name, each));
  const { kind, capacity } = parseSuffix(holders[0]?.key.slice(name.length + 1) ?? '')?.mode ?? {};
  if (kind === 'semaphore') return [[name, `semaphore, ${holders.length} of ${capacity} permits held`]];
  return kind === 'shared'
    ? [[name, `read lock, ${holders.length} ${holders.length === 1 ? 'reader' : 'readers'}`]]
    : [];
}

const isOrdinaryKey = (name: string, { key }: Waiter): boolean => key === name;
const mayBeApplicationData = (name: string, entry: Waiter): boolean =>
  !isOrdinaryKey(name, entry) && mayBeData(entry.key, entry.lease);

/**
 * Names the first key of the queue that may be data. The advice to delete it needs a holder, because `unlock` ends no
 * waiter.
 */
function dataRows(name: string, { present, waiting }: HolderHistory, advise: Suggest): readonly Row[] {
  const doubt = 'but may be data or a resumed election: it is not named after its lease';
  const holder = present.find((each) => mayBeApplicationData(name, each));
  if (holder !== undefined) {
    return [
      [holder.key, `blocks the lock, ${doubt}`],
      ['  to delete it', advise('unlock', { name, token: holder.token })],
    ];
  }
  const waiter = waiting.find((each) => mayBeApplicationData(name, each));
  return waiter === undefined ? [] : [[waiter.key, `blocks later requests for the lock, ${doubt}`]];
}

/** Our locks ignore these keys, but those of etcd's Go client wait for every older key under `NAME/`. */
function otherKeyRows(name: string, { others, present }: HolderHistory, advise: Suggest): readonly Row[] {
  const [oldest] = others;
  if (oldest === undefined) return [];
  const keys = `${oldest}${others.length === 1 ? '' : ` and ${others.length - 1} more`}`;
  const warning = present.length > 0 ? "; only the locks and elections of etcd's Go client wait for these" : '';
  return [
    [`${name}/`, `has other keys, such as a service's instances, data or other locks: ${keys}${warning}`],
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
  // A dead member delays the reports by seconds, in which a holder renews unseen. Its last renewal would then look
  // overdue, so the lease is described as of the last response.
  const nowMs = Math.max(0, ...reports.map(({ receivedAtMs = 0 }) => receivedAtMs)) || sources.nowMs();
  const formatTime: TimeFormatter = (agoMs) => formatTimestamp(nowMs - agoMs, nowMs);
  const timeline = buildTimeline(reports, nowMs);
  const conclusion = timeline.live === undefined ? inferCause(timeline, formatTime) : '';
  return { lease, reports, timeline, nowMs, conclusion, rows: timelineRows(lease, timeline, conclusion, formatTime) };
}
