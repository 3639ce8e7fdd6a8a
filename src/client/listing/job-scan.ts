/**
 * Lists jobs with etcd's ordinary reads, so that it works with any server and within the user's permissions. Any prefix
 * can be a namespace, so finding them takes the names of all keys.
 */

import { type JobInfo, toJobInfo } from './job-status.ts';
import {
  decodeJobRecord,
  decodeScheduleValue,
  jobLockName,
  jobRecordKey,
  jobScheduleKey,
  noSchedule,
  parseJobKey,
} from './jobs.ts';
import { KeyScan } from './key-scan.ts';
import type { StoredKey } from './queues.ts';
import { decodeUtf8 } from './text.ts';

/** Each method reads about `keysMax` keys at most. */
export class JobScan extends KeyScan {
  /** The empty namespace, and those that have jobs. */
  async findNamespaces(keysMax = Number.POSITIVE_INFINITY): Promise<readonly string[]> {
    const namespaces = new Set(['']);
    for await (const { key } of this.scanPrefix('', true, keysMax)) {
      namespaces.add(parseJobKey(decodeUtf8(key))?.namespace ?? '');
    }
    return [...namespaces];
  }

  /** The jobs whose name, preceded by their namespace, begins with `prefix`. */
  async readJobs(namespaces: readonly string[], prefix = '', keysMax = Number.POSITIVE_INFINITY): Promise<JobInfo[]> {
    return listJobs(await this.#readKeys(namespaces, prefix, keysMax));
  }

  async #readKeys(namespaces: readonly string[], prefix: string, keysMax: number): Promise<Map<string, StoredKey>> {
    const keys = new Map<string, StoredKey>();
    for (const namespace of namespaces) {
      if (!namespace.startsWith(prefix) && !prefix.startsWith(namespace)) continue;
      const start = namespace + jobLockName(prefix.slice(namespace.length));
      for await (const kv of this.scanPrefix(start, false, keysMax - keys.size)) keys.set(decodeUtf8(kv.key), kv);
    }
    return keys;
  }

  /**
   * The jobs whose namespace and name together spell `fullName`. The namespace is then a prefix of that, so trying each
   * prefix finds them without reading the names of all keys, of which there may be millions. Only namespaces that
   * begin with `outer` are tried. It also finds a job that was removed.
   */
  async readJobsNamed(fullName: string, outer: string): Promise<JobInfo[]> {
    const characters = [...fullName];
    const prefixes = characters.map((_, length) => characters.slice(0, length).join(''));
    const namespaces = prefixes.filter((prefix) => prefix.startsWith(outer));
    const keys = await Promise.all(
      namespaces.map((each) => this.#readKeys([each], fullName, Number.POSITIVE_INFINITY)),
    );
    return keys.flatMap(findJobs).filter(({ namespace, name }) => namespace + name === fullName);
  }
}

type JobKeyValue = Pick<StoredKey, 'value' | 'createRevision'>;

/** Finds the jobs among keys, which are given by their text, except those that were removed. */
export function listJobs(keys: ReadonlyMap<string, JobKeyValue>): JobInfo[] {
  return findJobs(keys).filter(({ isRemoved }) => !isRemoved);
}

function findJobs(keys: ReadonlyMap<string, JobKeyValue>): JobInfo[] {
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
