/**
 * Lists jobs with etcd's ordinary reads, so that it works with any server and within the user's permissions. Any prefix
 * can be a namespace, so finding them takes the names of all keys.
 */

import { type JobInfo, toJobInfo } from './job-status.ts';
import {
  clusterTimeMs,
  decodeJobRecord,
  decodeScheduleValue,
  jobLockName,
  jobRecordKey,
  jobScheduleKey,
  noSchedule,
  parseJobKey,
} from './jobs.ts';
import type { StoredKey } from './queues.ts';
import { decodeUtf8 } from './text.ts';

/** As in a request: an empty `rangeEnd` selects one key, and a zero byte all keys from `key` on. */
export interface ByteRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface PageRequest extends ByteRange {
  readonly keysOnly: boolean;
  readonly limit: bigint;
  /** 0 for the current one. */
  readonly revision: bigint;
}

export interface JobPage {
  readonly kvs: readonly StoredKey[];
  readonly more: boolean;
  readonly revision: bigint;
  /** The members' Unix times. etcd reports none. */
  readonly clocksMs: readonly number[];
}

/** Implemented over gRPC by `leasectl`, and over the JSON API by the console. */
export interface JobSource {
  read(request: PageRequest): Promise<JobPage>;
  /** The ranges to which the server says that the user is limited. With them, no read is refused and logged. */
  readonly limits?: readonly ByteRange[] | undefined;
  isDenied(error: unknown): boolean;
  /** The ranges that the user may read; undefined if the user's name is unknown. */
  readableRanges(): Promise<readonly ByteRange[] | undefined>;
}

const zero = Uint8Array.of(0);
const namesPerPage = 5_000n;
const valuesPerPage = 200n;

/** One listing. Each of its methods reads about `keysMax` keys at most. */
export class JobScan {
  /** False if a limit has cut it short. */
  isComplete = true;
  /** The cluster's time at the last read. */
  nowMs = Date.now();
  readonly #source: JobSource;
  #readable: Promise<readonly ByteRange[] | undefined> | undefined;

  constructor(source: JobSource) {
    this.#source = source;
  }

  /** The empty namespace, and those that have jobs. */
  async findNamespaces(keysMax = Number.POSITIVE_INFINITY): Promise<readonly string[]> {
    const namespaces = new Set(['']);
    for await (const { key } of this.#scan({ key: zero, rangeEnd: zero }, true, keysMax)) {
      namespaces.add(parseJobKey(decodeUtf8(key))?.namespace ?? '');
    }
    return [...namespaces];
  }

  /** The jobs whose name, preceded by their namespace, begins with `prefix`. */
  async readJobs(namespaces: readonly string[], prefix = '', keysMax = Number.POSITIVE_INFINITY): Promise<JobInfo[]> {
    const keys = new Map<string, StoredKey>();
    for (const namespace of namespaces) {
      if (!namespace.startsWith(prefix) && !prefix.startsWith(namespace)) continue;
      const key = new TextEncoder().encode(namespace + jobLockName(prefix.slice(namespace.length)));
      // UTF-8 has no byte 0xff, so the last byte can be incremented.
      const range = { key, rangeEnd: key.with(-1, (key.at(-1) as number) + 1) };
      for await (const kv of this.#scan(range, false, keysMax - keys.size)) keys.set(decodeUtf8(kv.key), kv);
    }
    return listJobs(keys);
  }

  /** Yields the keys of the range that the user may read. */
  async *#scan(range: ByteRange, keysOnly: boolean, keysMax: number): AsyncGenerator<StoredKey, void, undefined> {
    let left = keysMax;
    for (const part of await this.#readableParts(range)) {
      let request = { ...part, keysOnly, limit: keysOnly ? namesPerPage : valuesPerPage, revision: 0n };
      for (let hasMore = true; hasMore;) {
        if (left <= 0) this.isComplete = false;
        if (left <= 0) return;
        const { kvs, more, revision, clocksMs } = await this.#source.read(request);
        this.nowMs = clusterTimeMs(clocksMs, Date.now());
        yield* kvs;
        [left, hasMore] = [left - kvs.length, more];
        // A run must be read together with its lock. Names alone need no fixed revision, which could be compacted.
        request = {
          ...request,
          key: successor(kvs.at(-1)?.key ?? zero),
          revision: keysOnly ? 0n : request.revision || revision,
        };
      }
    }
  }

  async #readableParts(range: ByteRange): Promise<readonly ByteRange[]> {
    const { limits = [] } = this.#source;
    if (limits.length > 0) return limits.flatMap((each) => intersect(range, each) ?? []);
    try {
      await this.#source.read({ ...range, keysOnly: true, limit: 1n, revision: 0n });
      return [range];
    } catch (error) {
      if (!this.#source.isDenied(error)) throw error;
      this.#readable ??= this.#source.readableRanges();
      const readable = await this.#readable;
      if (readable === undefined) throw error;
      return readable.flatMap((each) => intersect(range, each) ?? []);
    }
  }
}

function successor(key: Uint8Array): Uint8Array {
  return Uint8Array.from([...key, 0]);
}

function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  const index = a.findIndex((byte, at) => byte !== b[at]);
  return index < 0 ? a.length < b.length : (a[index] as number) < (b[index] ?? -1);
}

function intersect(a: ByteRange, b: ByteRange): ByteRange | undefined {
  const key = isBefore(a.key, b.key) ? b.key : a.key;
  const [rangeEnd] = [a, b]
    .map((range) => (range.rangeEnd.length === 0 ? successor(range.key) : range.rangeEnd))
    .filter((end) => isBefore(zero, end))
    .sort((one, other) => (isBefore(one, other) ? -1 : 1));
  if (rangeEnd === undefined) return { key, rangeEnd: zero };
  return isBefore(key, rangeEnd) ? { key, rangeEnd } : undefined;
}

/** Finds the jobs among keys, which are given by their text. */
function listJobs(keys: ReadonlyMap<string, StoredKey>): JobInfo[] {
  const byParent = Map.groupBy(keys, ([text]) => text.slice(0, text.lastIndexOf('/') + 1));
  const jobs = new Map<string, JobInfo>();
  const read = (text: string): Uint8Array => keys.get(text)?.value ?? new Uint8Array();
  for (const text of keys.keys()) {
    const parsed = parseJobKey(text);
    if (parsed === undefined || jobs.has(parsed.lock)) continue;
    const { namespace, name, lock } = parsed;
    const lockTokens = byParent.get(`${lock}/`)?.map(([, { createRevision }]) => createRevision) ?? [];
    const record = decodeJobRecord(read(namespace + jobRecordKey(name)), lockTokens);
    const schedule = decodeScheduleValue(read(namespace + jobScheduleKey(name)));
    if (record === undefined && schedule === undefined) continue;
    jobs.set(lock, toJobInfo(parsed, record, schedule ?? noSchedule));
  }
  return [...jobs.values()].sort((a, b) => (a.namespace + a.name < b.namespace + b.name ? -1 : 1));
}
