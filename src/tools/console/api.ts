/**
 * The console's client for the JSON API. The auth token is kept in memory only. Paths under `/v3` are etcd's. Those
 * under `/v1` are leasehold's own (proto/leasehold/v1): `look` returns the status of every member, and `soonest` the
 * leases that expire next.
 *
 * The page is served either by a member, or by `leasectl console`, which relays its requests ("behind the command").
 * `failover.ts` selects the origin to which a request goes. An empty origin means the one that served the page.
 */
import { administrativeKey, type JobAct } from '../../proto/administrative.ts';
import type { CommitTimesReader } from '../diagnosis/hold-times.ts';
import { allOrigins, commandFlags, credentials, currentOrigin, isBehindCommand, urlOf } from './failover.ts';

/** A failed request. `status` is the HTTP status, or 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text);
    this.status = status;
  }

  get isUnreachable(): boolean {
    return this.status === 0;
  }

  /** Whether the member or the cluster could not answer, so that the request may succeed later. */
  get isUnavailable(): boolean {
    return this.isUnreachable || this.status >= 500;
  }

  /** Whether the token is missing or no longer valid. */
  get needsSignIn(): boolean {
    return this.status === 401 || this.message.endsWith('user name is empty');
  }
}

/** Cumulative counters. The JSON API encodes 64-bit integers as strings and omits fields that are 0, false or empty. */
export interface Totals {
  /** The member's uptime when it read the counters. */
  readonly up_ms?: string;
  readonly renewals?: string;
  readonly expiries?: string;
  /** The sum of the delays from deadline to expiry, over the leases counted in `expiries`. */
  readonly expiry_lag_ms?: string;
}
export interface Report extends Totals {
  /** The member's counters as it recorded them every few seconds, oldest first. */
  readonly history?: readonly Totals[];
  readonly release?: string;
  readonly leader?: string;
  readonly term?: string;
  readonly commit_index?: string;
  readonly applied_index?: string;
  readonly size_bytes?: string;
  readonly live_bytes?: string;
  readonly quota_bytes?: string;
  readonly errors?: readonly string[];
  /** The time for which lease expiry remains suspended by `leasectl lease freeze`. */
  readonly frozen_left_ms?: string;
  readonly problems?: readonly { readonly member: string; readonly kind: string }[];
  /** The longest pause of the member's process in the last ten minutes. */
  readonly longest_pause_ms?: string;
  readonly heaviest_clients?: readonly ClientLoadJson[];
  /** The member's recent log lines. */
  readonly lines?: readonly LogLine[];
  readonly round_trips?: readonly { readonly member?: string; readonly microseconds?: string }[];
}
export type ClientLoadJson = Readonly<Record<string, string>>;
export interface LogLine {
  /** When the line was logged, in Unix milliseconds. */
  readonly time_ms?: string;
  readonly level?: string;
  readonly text?: string;
  /** A JSON-encoded object. */
  readonly fields?: string;
}
export interface MemberStatus {
  readonly id: string;
  readonly name?: string;
  readonly client_urls?: readonly string[];
  readonly is_learner?: boolean;
  readonly report?: Report;
}
export interface ClusterStatus {
  readonly header: { readonly member_id: string };
  readonly members: readonly MemberStatus[];
  /** Absent without authentication. */
  readonly user?: string;
  /** Absent if the user may read all keys. */
  readonly readable?: readonly { readonly key?: string; readonly range_end?: string }[];
  /** Absent if the cluster never had a recovery. */
  readonly recovery?: { readonly locks_left_ms?: string; readonly leased_keys_left_ms?: string };
}
export interface ExpiringLease {
  readonly id: string;
  /** The remaining TTL; negative if the deadline has passed. */
  readonly ttl_ms?: string;
  readonly granted_ttl_ms: string;
  readonly keys?: readonly string[];
  readonly key_count?: string;
}
export interface ExpiringLeases {
  readonly header?: { readonly revision?: string };
  readonly leases?: readonly ExpiringLease[];
  /** The number of all leases in the cluster. */
  readonly count?: string;
  /** False if the leader did not respond, so that only the leases with the shortest TTLs were considered. */
  readonly exact?: boolean;
}

export const commandEndedText = 'the "leasectl console" that served this page has ended';

const requestTimeoutMs = 8_000;
/** Longer than a member's own timeout, whose error says more. */
const writeTimeoutMs = 15_000;
const streamTimeoutMs = 30_000;
let token: string | undefined;
let user: string | undefined;

async function post(url: string, requests: readonly object[], timeoutMs: number, metadata = {}): Promise<Response> {
  const headers = token === undefined ? metadata : { ...metadata, Authorization: token };
  const body = requests.map((request) => JSON.stringify(request)).join('\n');
  const options = { method: 'POST', body, headers, credentials: credentials(), signal: AbortSignal.timeout(timeoutMs) };
  const response = await fetch(url, options).catch((error: Error) => {
    if (!isBehindCommand()) throw new ApiError(0, 'the member is not responding');
    // `leasectl console` runs on this machine. If a request fails other than by a timeout, that command has ended.
    const hasCommandEnded = error.name !== 'TimeoutError';
    throw new ApiError(0, hasCommandEnded ? commandEndedText : 'no member responds');
  });
  if (response.ok) return response;
  const { message } = (await response.json().catch(() => ({}))) as { readonly message?: string };
  // A member's own errors have a message, and never the status 502. So such a response comes from a proxy that cannot
  // reach the member.
  if (response.status === 502 || (message === undefined && response.status > 502)) {
    throw new ApiError(0, message ?? 'the member is not responding');
  }
  // The address of a page of `leasectl console` contains a secret of that process. If the command was started again on
  // the same port, it refuses the old secret.
  if (response.status === 403 && message === undefined && isBehindCommand()) throw new ApiError(0, commandEndedText);
  throw new ApiError(response.status, message ?? response.statusText);
}

/** The connection may break, or the timeout pass, after the headers have arrived. */
function failBody(): never {
  throw new ApiError(0, 'the member is not responding');
}

async function readJson<T>(response: Response): Promise<T> {
  return JSON.parse(await response.text().catch(failBody)) as T;
}

/** Sends a unary request. Throws an `ApiError` if it fails. */
export async function callUnary<T>(path: string, request: object, origin = currentOrigin()): Promise<T> {
  return await readJson(await post(urlOf(origin, path), [request], requestTimeoutMs));
}

/**
 * Sends an operator's write once, marked for the audit log. `act` names an action on a job, and is `'true'` for any
 * other. If the write fails with `isUnavailable`, it may have been applied.
 */
export async function callWrite<T>(path: string, request: object, act: JobAct | 'true' = 'true'): Promise<T> {
  const metadata = { [`Grpc-Metadata-${administrativeKey}`]: act };
  return await readJson(await post(urlOf(currentOrigin(), path), [request], writeTimeoutMs, metadata));
}

/**
 * The flags with which leasectl reaches this cluster as the page's user. `client.json` is a placeholder for their file.
 */
export function connectionFlags(): readonly string[] {
  const isSecure = location.protocol === 'https:';
  const flags = commandFlags() ?? [
    isSecure ? '--cluster-file=client.json' : `--endpoints=${currentOrigin() || location.origin}`,
  ];
  return user === undefined ? flags : [...flags.filter((flag) => !flag.startsWith('--user=')), `--user=${user}`];
}

/** Yields the newline-delimited responses of a streaming RPC. Leaving the loop cancels the stream. */
export async function* callStream<T>(path: string, requests: readonly object[]): AsyncGenerator<T> {
  const { body } = await post(urlOf(currentOrigin(), path), requests, streamTimeoutMs);
  if (body === null) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  const read = () => reader.read().catch(failBody);
  try {
    let rest = '';
    for (let part = await read(); !part.done; part = await read()) {
      const lines = (rest + part.value).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const { result, error } = JSON.parse(line) as { result?: T; error?: { message?: string } };
        if (result === undefined) throw new Error(error?.message);
        yield result;
      }
    }
  } finally {
    // Cancelling a broken stream rejects with the browser's error, which would replace the `ApiError`.
    await reader.cancel().catch(() => {});
  }
}

/** Throws an `ApiError` if the password is wrong. */
export async function signIn(name: string, password: string): Promise<void> {
  token = (await callUnary<{ readonly token: string }>('/v3/auth/authenticate', { name, password })).token;
  user = name;
}

/**
 * Forgets the token, and asks each member to invalidate it. A member that the page cannot reach learns of that from the
 * others.
 */
export function signOut(): void {
  for (const origin of token === undefined ? [] : allOrigins()) {
    callUnary('/console/sign-out', {}, origin).catch(() => {});
  }
  token = undefined;
  user = undefined;
}

/** Whether the user has signed in with a password. */
export const isSignedIn = (): boolean => token !== undefined;
/** `history` adds the counter samples of the last few minutes. */
export const fetchStatus = ({ history = false } = {}): Promise<ClusterStatus> =>
  callUnary('/v1/cluster/look', { history });
/** The members without their reports, from the one that served the page. It needs no user and no quorum. */
export async function fetchMembers(): Promise<ClusterStatus> {
  const signal = AbortSignal.timeout(requestTimeoutMs);
  const response = await fetch(urlOf('', '/console/members.json'), { signal });
  if (!response.ok) throw new ApiError(response.status, response.statusText);
  return await readJson(response);
}
/** Whether the lease no longer exists. */
export const hasEnded = async (ID: string): Promise<boolean> =>
  (await callUnary<{ readonly TTL?: string }>('/v3/lease/timetolive', { ID })).TTL === '-1';
export const fetchExpiringLeases = (limit: number): Promise<ExpiringLeases> =>
  callUnary('/v1/lease/soonest', { limit });
/** Returns how long ago each revision was committed. It reads the member's own records, which needs no leader. */
export const readCommitTimes: CommitTimesReader = async (revisions) => {
  type Times = { readonly commit_times?: readonly { readonly min_ago_ms?: string; readonly max_ago_ms?: string }[] };
  const request = { revisions: revisions.map(String), serializable: true };
  const { commit_times = [] } = await callUnary<Times>('/v1/lock/holdtimes', request).catch((error: unknown): Times => {
    if (error instanceof ApiError && error.isUnavailable) return {};
    throw error;
  });
  return commit_times.map((time) => ({ minAgoMs: time.min_ago_ms, maxAgoMs: time.max_ago_ms }));
};
