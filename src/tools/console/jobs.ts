/** Lists jobs through the JSON API. */
import { JobScan } from '../../client/listing/job-scan.ts';
import { type JobInfo, type JobStatus, jobStatus } from '../../client/listing/job-status.ts';
import type { KeySource } from '../../client/listing/key-scan.ts';
import { ApiError, callUnary } from './api.ts';
import { encodeBase64, type Found, type JsonKey, namesMax, parseKeyValue } from './keys.ts';
import { currentScope, mayRead, type Scope } from './scope.ts';

const jobKeysMax = 10_000;
/** The search for namespaces may take this part of the time. */
const searchTimeFraction = 0.02;

export interface FoundJob {
  /** With its namespace. */
  readonly name: string;
  readonly job: JobInfo;
  readonly status: JobStatus;
  /** The cluster's time when it was read. */
  readonly nowMs: number;
}

interface JsonTxn {
  readonly header: { readonly revision: string };
  readonly responses: readonly {
    readonly response_range: { readonly kvs?: readonly JsonKey[]; readonly more?: boolean };
  }[];
  readonly clocks_ms?: readonly string[];
}

/** The latest search for namespaces, which is valid only for its user. */
let search: (Found<string> & { readonly scope: Scope; readonly repeatAtMs: number }) | undefined;

/**
 * Finds the jobs whose full name begins with the prefix, which may itself be a namespace. With `isLocal`, it reads the
 * member's own copy.
 */
export async function findJobs(prefix: string, isLocal: boolean): Promise<Found<FoundJob>> {
  const namespaces = await findNamespaces(isLocal);
  const scan = new JobScan(jobSource(isLocal));
  const candidates = new Set([...namespaces.items, currentScope().namespace, prefix]);
  const jobs = await scan.readJobs([...candidates], prefix, jobKeysMax);
  const { nowMs } = scan;
  return {
    items: jobs.map((job) => ({ name: job.namespace + job.name, job, status: jobStatus(job, nowMs), nowMs })),
    isComplete: scan.isComplete && namespaces.isComplete,
  };
}

async function findNamespaces(isLocal: boolean): Promise<Found<string>> {
  const [scope, startMs] = [currentScope(), performance.now()];
  if (search?.scope === scope && startMs < search.repeatAtMs) return search;
  const scan = new JobScan(jobSource(isLocal));
  const items = await scan.findNamespaces(namesMax);
  const repeatAtMs = startMs + (performance.now() - startMs) / searchTimeFraction;
  search = { items, isComplete: scan.isComplete, scope, repeatAtMs };
  return search;
}

function jobSource(serializable: boolean): KeySource {
  return {
    async read({ key, rangeEnd, keysOnly, limit, revision }) {
      // The member would log its refusal.
      if (!mayRead({ key, rangeEnd })) throw new ApiError(403, 'permission denied');
      const range = { key: encodeBase64(key), range_end: encodeBase64(rangeEnd), keys_only: keysOnly, serializable };
      const success = [{ request_range: { ...range, limit: String(limit), revision: String(revision) } }];
      const {
        header,
        responses,
        clocks_ms = [],
      } = await callUnary<JsonTxn>('/v3/kv/txn', { success, with_clocks: true });
      const { kvs = [], more = false } = responses[0]?.response_range ?? {};
      return { kvs: kvs.map(parseKeyValue), more, revision: BigInt(header.revision), clocksMs: clocks_ms.map(Number) };
    },
    isDenied: (error) => error instanceof ApiError && error.status === 403,
    readableRanges: () => Promise.resolve(currentScope().readable),
  };
}
