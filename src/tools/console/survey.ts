/**
 * Takes a survey: finds the locks, jobs and partitions that the user may read, all at one revision. The cluster has no
 * list of them, so they are recognized by the names of their keys (docs/reference/key-layout.md). A *group* is a number
 * of partitions, together with the processes (*instances*) that divide them among themselves.
 *
 * 1. Read the names of all keys, without values.
 * 2. Read the values of the keys that belong to a lock, job or group, unless the previous survey has them unchanged.
 * 3. Assemble the locks, jobs and groups from these keys.
 *
 * Step 2 reads each *span* of adjacent keys with one range request. If it needs the values of `a`, `b` and `d`, but not
 * that of `c`, the spans are `a b` and `d`. A transaction reads a *batch* of spans.
 *
 * With `isLocal`, the cluster has no quorum, and the reads use one member's own copy. A view of one lock uses the same
 * steps (`readLock`), and adds the times and TTLs of the holders that it shows (`readHolders`).
 */
import { addHeld, type HeldTime } from '../../client/listing/held.ts';
import { listJobs } from '../../client/listing/job-scan.ts';
import { type JobInfo, type JobStatus, jobStatus } from '../../client/listing/job-status.ts';
import { clusterTimeMs, jobLockName, jobRecordKey, parseJobKey } from '../../client/listing/jobs.ts';
import { parsePartitionKey } from '../../client/listing/partition-keys.ts';
import { type PartitionGroup, toPartitionGroups } from '../../client/listing/partitions.ts';
import { type LockParticipant, type LockQueue, QueueBuilder, type StoredKey } from '../../client/listing/queues.ts';
import { addRemaining, type LockHolder } from '../../client/listing/read.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { parseLockKey } from '../../proto/lock-key.ts';
import { ApiError, callUnary } from './api.ts';
import { type Departure, desertedMs, findDepartures } from './deserted-groups.ts';
import { decodeBase64 } from './format.ts';
import { encodeBase64, type JsonKey, parseKeyValue, prefixRange } from './keys.ts';
import { currentScope } from './scope.ts';
import { holdTimesReader } from './why.ts';

/** A survey reads the names of about this many keys at most. */
export const namesMax = 50_000;
const namesPerRequest = 5_000;
const valuesPerRequest = 500;
/** A member rejects a transaction with more ranges than `--max-txn-ops`, which is 128 by default. */
const rangesPerRequest = 64;
/** The time of the oldest holder is read for this many of the locks with waiters. */
const timedLocksMax = 200;
/** A hold of this length is a problem if others wait for the lock. */
export const longHoldMs = 60_000;
/**
 * A run that has lasted `longHoldMs` is a problem if it has also taken this many times as long as any earlier success.
 */
const longRunFactor = 5;
/** After a longer time without a survey, as in a hidden tab, the history shows which groups have gone meanwhile. */
const surveyGapMsMax = 60_000;

export interface Lock extends LockQueue {
  /** How long its first holder has held it. This is read only for a lock with waiters. */
  readonly held?: HeldTime | undefined;
}

export interface Job extends JobInfo {
  /** With its namespace. */
  readonly fullName: string;
  readonly status: JobStatus;
  /** Its run has taken far longer than the earlier ones, or others have long waited for it. */
  readonly isRunningLong: boolean;
  /** The lock under which it runs, if that is held. */
  readonly lock: LockQueue | undefined;
}

export interface Group extends PartitionGroup {
  readonly fullName: string;
  /**
   * The partitions of `unowned` that had no owner in the previous survey either. Only these are a problem, because a
   * partition that moves to another instance is unowned for a moment.
   */
  readonly stillUnowned: readonly number[];
  /** When it last had an instance. */
  readonly seenAtMs: number;
}

export interface Survey {
  /** Omits the locks that jobs and partitions use internally. */
  readonly locks: readonly Lock[];
  readonly jobs: readonly Job[];
  readonly groups: readonly Group[];
  /** The cluster's time. */
  readonly nowMs: number;
  /** False if `namesMax` has cut it short. */
  readonly isComplete: boolean;
  /** All keys that were read, by their names in base64. The next survey reuses the values. */
  readonly entries: ReadonlyMap<string, Entry>;
}

export interface LockState extends Pick<Survey, 'entries'> {
  readonly lock: LockQueue | undefined;
}

interface Entry extends StoredKey {
  readonly text: string;
  readonly kind: 'lock' | 'job' | 'partition' | 'other';
  /** Empty until it has been read. */
  value: Uint8Array;
}

/** Adjacent keys whose values are needed. It is never empty. */
type Span = readonly Entry[];

interface JsonTxn {
  readonly header: { readonly revision: string };
  readonly responses: readonly {
    readonly response_range: { readonly kvs?: readonly JsonKey[]; readonly more?: boolean };
  }[];
  /** The Unix times of the member and of its peers, whose median is the cluster's time. `with_clocks` asks for them. */
  readonly clocks_ms?: readonly string[];
}

/** Surveys the keys under the prefix or, if it is empty, all that the user may read. */
export async function takeSurvey(prefix: string, isLocal: boolean, previous: Survey | undefined): Promise<Survey> {
  const { entries, revision, nowMs, isComplete } = await readEntries(prefix, isLocal, previous?.entries);
  const all = [...entries.values()];
  // The locks of partitions are shown as groups. Keys that are not a lock's stay in, because an older key under a
  // lock's name can block that lock (`blockedBy`).
  const withoutPartitions = all.filter(({ kind }) => kind !== 'partition');
  const allQueues = findQueues(withoutPartitions, isComplete);
  const queues = new Map(allQueues.map((queue) => [queue.name, queue]));
  const jobs = findJobs(all, queues, nowMs);
  // A job's lock is shown with its job, and not among the locks.
  for (const { lock } of jobs) if (lock !== undefined) queues.delete(lock.name);
  const completeJobs = isComplete ? jobs : jobs.filter((job) => !isCutOff(job, all.at(-1)?.text ?? ''));
  const locks = await addTimes([...queues.values()], isLocal);
  // A group that has lost its last instance has no keys. If no recent survey saw it, only the history still shows it.
  const needsHistory = prefix === '' && isComplete && nowMs - (previous?.nowMs ?? 0) > surveyGapMsMax;
  // The rest of the survey is of use without the history.
  const departures = needsHistory ? await findDepartures(Number(revision)).catch(() => []) : [];
  const groups = findGroups(all, previous, departures, nowMs, isComplete);
  return { locks, jobs: completeJobs, groups, nowMs, isComplete, entries };
}

/** Reads one lock, which may be that of a job or a partition. `lock` is undefined if it has no holder. */
export async function readLock(name: string, isLocal: boolean, previous?: LockState): Promise<LockState> {
  const { entries, isComplete } = await readEntries(`${name}/`, isLocal, previous?.entries);
  return { lock: findQueues([...entries.values()], isComplete).find((each) => each.name === name), entries };
}

async function readEntries(
  prefix: string,
  isLocal: boolean,
  previous: Survey['entries'] | undefined,
): Promise<Pick<Survey, 'entries'> & Omit<Names, 'pages'>> {
  const { pages, revision, nowMs, isComplete } = await readNames(prefix, isLocal);
  const entries = new Map<string, Entry>();
  const spans: Span[] = [];
  for (const page of pages) {
    // A span ends with its page, because the user may lack the permission for the keys between two pages.
    let openSpan: Entry[] | undefined;
    for (const json of page) {
      const known = previous?.get(json.key as string);
      const entry = known?.modRevision === BigInt(json.mod_revision ?? 0) ? known : toEntry(json);
      entries.set(json.key as string, entry);
      const needsValue = entry !== known && entry.kind !== 'other';
      if (!needsValue) {
        openSpan = undefined;
      } else if (openSpan !== undefined && openSpan.length < valuesPerRequest) {
        openSpan.push(entry);
      } else {
        openSpan = [entry];
        spans.push(openSpan);
      }
    }
  }
  await readValues(spans, entries, revision, isLocal);
  return { entries, revision, nowMs, isComplete };
}

interface Names extends Pick<Survey, 'nowMs' | 'isComplete'> {
  readonly pages: readonly (readonly JsonKey[])[];
  readonly revision: string;
}

/** The first request reads at the present revision, written as 0. The later ones use the revision that it reports. */
async function readNames(prefix: string, serializable: boolean): Promise<Names> {
  const pages: (readonly JsonKey[])[] = [];
  let [count, revision, nowMs] = [0, '0', Date.now()];
  const ranges = (prefix === '' ? currentScope().readable : undefined) ?? [prefixRange(prefix)];
  for (const { key, rangeEnd } of ranges) {
    let from = key;
    let hasMore = true;
    while (hasMore) {
      if (count >= namesMax) return { pages, revision, nowMs, isComplete: false };
      const range = { key: encodeBase64(from), range_end: encodeBase64(rangeEnd), limit: namesPerRequest };
      const { header, responses, clocks_ms = [] } = await read([{ ...range, keys_only: true, revision, serializable }]);
      const { kvs = [], more = false } = responses[0]?.response_range ?? {};
      if (revision === '0') [revision, nowMs] = [header.revision, clusterTimeMs(clocks_ms.map(Number), Date.now())];
      pages.push(kvs);
      count += kvs.length;
      from = successor(decodeBase64(kvs.at(-1)?.key));
      hasMore = more;
    }
  }
  return { pages, revision, nowMs, isComplete: true };
}

/** Fills in the values of `entries`. */
async function readValues(
  spans: readonly Span[],
  entries: ReadonlyMap<string, Entry>,
  revision: string,
  serializable: boolean,
): Promise<void> {
  for (const batch of toBatches(spans)) {
    const ranges = batch.map((span) => {
      const [first, last] = [span[0], span.at(-1)] as [Entry, Entry];
      return { key: encodeBase64(first.key), range_end: encodeBase64(successor(last.key)), revision, serializable };
    });
    for (const { key = '', value } of (await read(ranges)).responses.flatMap((each) => each.response_range.kvs ?? [])) {
      const entry = entries.get(key);
      if (entry !== undefined) entry.value = decodeBase64(value);
    }
  }
}

/** A batch takes spans until it has at least `valuesPerRequest` keys, or `rangesPerRequest` spans. */
function toBatches(spans: readonly Span[]): readonly (readonly Span[])[] {
  const batches: Span[][] = [];
  let keysInBatch = 0;
  for (const span of spans) {
    const batch = batches.at(-1);
    if (batch !== undefined && keysInBatch < valuesPerRequest && batch.length < rangesPerRequest) {
      batch.push(span);
      keysInBatch += span.length;
    } else {
      batches.push([span]);
      keysInBatch = span.length;
    }
  }
  return batches;
}

function read(ranges: readonly object[]): Promise<JsonTxn> {
  return callUnary('/v3/kv/txn', { success: ranges.map((request_range) => ({ request_range })), with_clocks: true });
}

/** The next possible key after `key`. */
function successor(key: Uint8Array): Uint8Array {
  return Uint8Array.from([...key, 0]);
}

function toEntry(json: JsonKey): Entry {
  const stored = parseKeyValue(json);
  const text = decodeUtf8(stored.key);
  if (parsePartitionKey(text) !== undefined) return { ...stored, text, kind: 'partition' };
  if (parseJobKey(text) !== undefined) return { ...stored, text, kind: 'job' };
  // A lock's key is named after its lease. One that was put again stays in its queue even if it has another lease now.
  const isRewritten = stored.modRevision > stored.createRevision;
  const isLock = parseLockKey(text, stored.lease, isRewritten) !== undefined;
  return { ...stored, text, kind: isLock ? 'lock' : 'other' };
}

/** Unless the survey is complete, the last locks may lack keys, and are left out. */
function findQueues(entries: readonly Entry[], isComplete: boolean): readonly LockQueue[] {
  const commonPrefixLength = 0;
  const builder = new QueueBuilder(commonPrefixLength);
  const queues = entries.flatMap((entry) => builder.add(entry));
  return [...queues, ...(isComplete ? builder.finish() : [])];
}

function findJobs(entries: readonly Entry[], queues: ReadonlyMap<string, LockQueue>, nowMs: number): readonly Job[] {
  // A process that crashes leaves its run recorded as running. `listJobs` reports such a run as lost if its key in the
  // job's lock is gone, so it needs the keys of locks too.
  const keys = entries.filter(({ kind }) => kind === 'job' || kind === 'lock');
  return listJobs(new Map(keys.map((entry) => [entry.text, entry]))).map((job) => {
    const lock = queues.get(job.namespace + jobLockName(job.name));
    const [last, ...earlier] = job.runs;
    const runningMs = last?.result === 'running' ? nowMs - last.startedAt : 0;
    const successesMs = earlier.flatMap(({ result, duration = 0 }) => (result === 'succeeded' ? [duration] : []));
    const isUnusual = successesMs.length > 0 && runningMs > longRunFactor * Math.max(...successesMs);
    const isRunningLong = runningMs >= longHoldMs && (isUnusual || (lock !== undefined && isContended(lock)));
    return { ...job, fullName: job.namespace + job.name, status: jobStatus(job, nowMs), isRunningLong, lock };
  });
}

/** Whether the survey ended before the job's record, which is the last of its keys. Its status could then be wrong. */
function isCutOff({ namespace, name }: Job, lastKey: string): boolean {
  return lastKey.startsWith(namespace + jobLockName(name)) && lastKey < namespace + jobRecordKey(name);
}

/**
 * A group without instances is *deserted*, and has no keys. It is known from the previous survey, or from a departure:
 * the deletion of an instance's key in the history. It is listed for `desertedMs`, with all its partitions unowned.
 */
function findGroups(
  entries: readonly Entry[],
  previous: Survey | undefined,
  departures: readonly Departure[],
  nowMs: number,
  isComplete: boolean,
): readonly Group[] {
  const lastKnown = new Map<string, Omit<Group, 'stillUnowned'>>(
    previous?.groups.map((group) => [group.fullName, group]),
  );
  const present = toPartitionGroups(entries.filter(({ kind }) => kind === 'partition')).map((group) => ({
    ...group,
    fullName: group.namespace + group.name,
    seenAtMs: nowMs,
  }));
  const presentNames = new Set(present.map(({ fullName }) => fullName));
  // A group that is known from a departure is treated as if the previous survey had already found it deserted. Its
  // partitions thus count as `stillUnowned` at once.
  for (const { agoMs, ...group } of departures) {
    const fullName = group.namespace + group.name;
    if (presentNames.has(fullName)) continue;
    lastKnown.set(fullName, { ...group, ...desertedFields(group.count), fullName, seenAtMs: nowMs - agoMs });
  }
  // An incomplete survey may have ended before a group's keys, so it cannot tell that the group has none.
  const deserted = [...lastKnown.values()]
    .filter(({ fullName, seenAtMs }) => isComplete && !presentNames.has(fullName) && nowMs - seenAtMs < desertedMs)
    .map((group) => ({ ...group, ...desertedFields(group.count) }));
  return [...present, ...deserted].map((group) => {
    const wasUnowned = new Set(lastKnown.get(group.fullName)?.unowned);
    return { ...group, stillUnowned: group.unowned.filter((partition) => wasUnowned.has(partition)) };
  });
}

function desertedFields(partitionCount: number): Pick<Group, 'instances' | 'failing' | 'unowned'> {
  return { instances: [], failing: [], unowned: [...Array(partitionCount).keys()] };
}

/** Whether others wait for the lock. An election does not count, because its other candidates always wait. */
export function isContended({ kind, waiters }: LockQueue): boolean {
  return kind !== 'election' && waiters.length > 0;
}

/** Sets `held` for the contended locks. If there are too many, those whose holders have the lowest tokens get it. */
async function addTimes(queues: readonly LockQueue[], isLocal: boolean): Promise<readonly Lock[]> {
  const oldest = queues
    .filter(isContended)
    .map((queue) => ({ ...queue, holders: queue.holders.slice(0, 1) }))
    .sort((a, b) => Number((a.holders[0]?.token ?? 0n) - (b.holders[0]?.token ?? 0n)));
  const timed = await addHeld(oldest.slice(0, timedLocksMax), holdTimesReader(isLocal));
  const times = new Map(timed.map(({ name, holders }) => [name, holders[0]]));
  return queues.map((queue) => (times.has(queue.name) ? { ...queue, held: times.get(queue.name) } : queue));
}

export const holderId = ({ key, token }: LockParticipant): string => `${token} ${decodeUtf8(key)}`;

/** Reads the times and TTLs of these locks' holders, by `holderId`. A member's own copy has no TTLs. */
export async function readHolders(
  queues: readonly LockQueue[],
  isLocal: boolean,
): Promise<ReadonlyMap<string, LockHolder>> {
  const withTtls = await addRemaining(queues, async (lease) => (isLocal ? undefined : await readRemainingMs(lease)));
  const holders = (await addHeld(withTtls, holdTimesReader(isLocal))).flatMap((queue) => queue.holders);
  return new Map(holders.map((holder) => [holderId(holder), holder]));
}

async function readRemainingMs(lease: bigint): Promise<number | undefined> {
  try {
    const { TTL = '0' } = await callUnary<{ readonly TTL?: string }>('/v3/lease/timetolive', { ID: String(lease) });
    return Math.max(0, Number(TTL) * 1_000);
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return undefined;
    throw error;
  }
}
