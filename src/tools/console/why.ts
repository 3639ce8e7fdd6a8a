/**
 * Implements the queries of `diagnosis/explain.ts` over the JSON API, so that the page shows what `leasectl why`
 * prints. It asks each member for its records of a lease, and replays the history of a lock's keys with a watch.
 */

import { type Suggestion, suggest } from '../../base/shell.ts';
import type { HoldTimesReader } from '../../client/listing/held.ts';
import { EventType, IncidentKind, LeaseEndCause, LeaseRenewalsClient } from '../../proto/generated/enums.ts';
import type { Messages, ResponseHeader, WatchResponse } from '../../proto/generated/messages.ts';
import { explain, type Replayed } from '../diagnosis/explain.ts';
import type { ExplainResponse } from '../diagnosis/explain-response.ts';
import type { HolderTracker, KeyEvent } from '../diagnosis/holders.ts';
import type { MemberReport } from '../diagnosis/timeline.ts';
import {
  ApiError,
  type ClusterStatus,
  callStream,
  callUnary,
  connectionFlags,
  type MemberStatus,
  readCommitTimes,
} from './api.ts';
import { currentOrigin } from './failover.ts';
import { decodeBase64, memberName } from './format.ts';
import { encodeBase64, type JsonKey, parseKeyValue } from './keys.ts';
import { commandName, mayRead } from './scope.ts';

/** Turns `agoMs` into `ago_ms`. */
type SnakeCase<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : '';

/** The JSON API encodes integers, bytes and enums as strings, and omits fields that are 0 or empty. */
type Json<T> = T extends bigint | number | string | Uint8Array
  ? string
  : T extends boolean
    ? boolean
    : T extends readonly (infer Item)[]
      ? readonly Json<Item>[]
      : { readonly [Field in keyof T as SnakeCase<Field>]?: Json<NonNullable<T[Field]>> };

type JsonExplainResponse = Json<ExplainResponse> & { readonly header: Json<ResponseHeader> };

interface JsonWatchResponse
  extends Json<Pick<WatchResponse, 'created' | 'canceled' | 'compactRevision' | 'cancelReason'>> {
  readonly events?: readonly { readonly type?: string; readonly kv: JsonKey }[];
  readonly causes?: readonly string[];
  readonly header: Json<ResponseHeader>;
}

/** The JSON API sends the name of an enum's value. Its number is its index in one of these three lists. */
const endCauses = Object.keys(LeaseEndCause);
const clientStates = Object.keys(LeaseRenewalsClient);
const incidentKinds = Object.keys(IncidentKind);
const causes: Readonly<Record<string, KeyEvent['cause']>> = {
  EXPIRED: 'expired',
  REVOKED: 'revoked',
  DELETED: 'deleted',
};

const toBigInt = (text = '0'): bigint => BigInt(text);

export type Explanation = Awaited<ReturnType<typeof explain>>;

/** The picture of a lock shows this many former holders. */
const pastMax = 50;

/** Explains a lease, key, lock or job. With `isLock`, the name is never read as a lease ID. */
export async function fetchExplanation(
  name: string,
  { header, members }: ClusterStatus,
  isLock: boolean,
): Promise<Explanation> {
  const fetchReports = (lease: bigint) => {
    const fromOrigin = askMember(lease, currentOrigin());
    return Promise.all(members.map((member) => fetchReport(member, member.id === header.member_id, lease, fromOrigin)));
  };
  // If the member that serves the page has no leader, only its own copy can be read.
  const isLocal = members.find(({ id }) => id === header.member_id)?.report?.leader === undefined;
  const replay = async (key: string, tracker: HolderTracker): Promise<Replayed> => {
    const revision = await replayHistory(key, tracker);
    const readHoldTimes = holdTimesReader(isLocal);
    return { isLocal, readValue: (other) => readValue(other, revision), readHoldTimes, readCommitTimes };
  };
  // For a team's user, `leasectl` adds the team's namespace itself, so a suggested command omits it.
  const advise = (command: string, { name: target, token }: Suggestion): string =>
    suggest(command, { name: target && commandName(target), token, connection: connectionFlags() });
  return await explain(name, { nowMs: Date.now, fetchReports, replay, suggest: advise }, { isLock, pastMax });
}

/**
 * Returns the revision that deleted the keys of an ended lease, or 0. This can take seconds, because the member first
 * pings the client of an expired lease.
 */
export async function fetchEndRevision(id: string): Promise<bigint> {
  return toBigInt((await callExplain(id, currentOrigin())).end?.revision);
}

function callExplain(id: string, origin: string): Promise<JsonExplainResponse> {
  return callUnary('/v1/lease/explain', { id }, origin);
}

/** A response with the time of its arrival, or why there is none. */
type Answer = { readonly json: JsonExplainResponse; readonly receivedAtMs: number } | 'unsupported' | 'unreachable';

async function askMember(lease: bigint, origin: string): Promise<Answer> {
  try {
    // Lease IDs are signed on the wire, whereas one that the user typed was parsed as unsigned.
    return { json: await callExplain(String(BigInt.asIntN(64, lease)), origin), receivedAtMs: Date.now() };
  } catch (error) {
    if (!(error instanceof ApiError) || error.needsSignIn || error.status === 403) throw error;
    return error.status === 404 ? 'unsupported' : 'unreachable';
  }
}

/**
 * Returns one member's records of a lease. There are two ways to get them: `fromOrigin`, the answer from the address
 * that the page uses, and a request to the member's advertised address. Behind a load balancer, or from the browser's
 * network, either may lead to another member. So an answer counts only if its header names this member.
 *
 * The origin probably leads to the member that answered the page's request for the status (`hasServedStatus`). Only for
 * that member does the second request wait for `fromOrigin`, which may make it needless.
 */
async function fetchReport(
  member: MemberStatus,
  hasServedStatus: boolean,
  lease: bigint,
  fromOrigin: Promise<Answer>,
): Promise<MemberReport> {
  const isOwn = (answer?: Answer): boolean => typeof answer === 'object' && answer.json.header.member_id === member.id;
  const url = member.client_urls?.find((each) => /^https?:/.test(each));
  const needsDirect = !(hasServedStatus && isOwn(await fromOrigin));
  const fromMember = needsDirect && url !== undefined ? askMember(lease, new URL(url).origin) : undefined;
  const [direct, viaOrigin] = await Promise.all([fromMember, fromOrigin]);
  const identity = { id: BigInt(member.id), name: memberName(member) };
  const own = [direct, viaOrigin].find(isOwn);
  if (typeof own === 'object') {
    return { ...identity, response: parseExplainResponse(own.json), receivedAtMs: own.receivedAtMs };
  }
  if ((direct ?? viaOrigin) === 'unsupported') return { ...identity, failure: 'does not support this query' };
  return { ...identity, failure: member.report ? 'is unreachable from this browser' : 'is not responding' };
}

function parseExplainResponse(json: JsonExplainResponse): ExplainResponse {
  const { remembers_ms, life = null, end = null, renewals = null, incidents = [] } = json;
  return {
    remembersMs: toBigInt(remembers_ms),
    life: life && {
      grantedMs: toBigInt(life.granted_ms),
      leftMs: toBigInt(life.left_ms),
      keyCount: toBigInt(life.key_count),
      key: decodeBase64(life.key),
    },
    end: end && {
      cause: endCauses.indexOf(end.cause ?? 'UNKNOWN'),
      agoMs: toBigInt(end.ago_ms),
      grantedMs: toBigInt(end.granted_ms),
      lateMs: toBigInt(end.late_ms),
      revision: toBigInt(end.revision),
      keyCount: toBigInt(end.key_count),
      key: decodeBase64(end.key),
      revokedBy: end.revoked_by ?? '',
    },
    renewals: renewals && {
      lastAgoMs: toBigInt(renewals.last_ago_ms),
      firstAgoMs: toBigInt(renewals.first_ago_ms),
      heardAgoMs: toBigInt(renewals.heard_ago_ms),
      address: renewals.address ?? '',
      user: renewals.user ?? '',
      client: clientStates.indexOf(renewals.client ?? 'UNKNOWN'),
      backAgoMs: toBigInt(renewals.back_ago_ms),
      onlyGranted: renewals.only_granted === true,
    },
    incidents: incidents.map(({ kind = 'LEADER', ago_ms, member, lasted_ms }) => ({
      kind: incidentKinds.indexOf(kind),
      agoMs: toBigInt(ago_ms),
      member: toBigInt(member),
      lastedMs: toBigInt(lasted_ms),
    })),
  };
}

/** Reads the member's own copy, which needs no leader. */
async function readRange(range: object, revision: bigint): Promise<readonly ReturnType<typeof parseKeyValue>[]> {
  const request = { ...range, revision: String(revision), serializable: true };
  const { kvs = [] } = await callUnary<{ readonly kvs?: readonly JsonKey[] }>('/v3/kv/range', request);
  return kvs.map(parseKeyValue);
}

async function readValue(key: string, revision: bigint): Promise<Uint8Array | undefined> {
  // A member logs each read that it refuses, so a key that the user may not read is not requested.
  if (!mayRead({ key: new TextEncoder().encode(key), rangeEnd: new Uint8Array() })) return undefined;
  return (await readRange({ key: encodeBase64(key) }, revision))[0]?.value;
}

/** With `serializable`, it reads the member's own copy. */
export function holdTimesReader(serializable: boolean): HoldTimesReader {
  return async (keys) => {
    const holders = keys.map(({ key, token }) => ({ key: encodeBase64(key), token: String(token) }));
    try {
      const { times = [] } = await callUnary<Json<Messages['HoldTimesResponse']>>('/v1/lock/holdtimes', {
        holders,
        serializable,
      });
      return times.map((time) => ({ isKnown: time.is_known, heldMs: time.held_ms, isLowerBound: time.is_lower_bound }));
    } catch (error) {
      // Without a leader the times are unknown, but the rest of the explanation is still useful.
      if (error instanceof ApiError && error.isUnavailable) return [];
      throw error;
    }
  };
}

/** Replays the events of a key and its queue since the last compaction, and returns the current revision. */
async function replayHistory(name: string, tracker: HolderTracker): Promise<bigint> {
  // The range covers the key itself and its lock queue, because `0` is the character after `/`. It also has keys such
  // as `NAME-x`, which the tracker ignores.
  const range = { key: encodeBase64(name), range_end: encodeBase64(`${name}0`) };
  let compactRevision = 0n;
  while (true) {
    const last = await replayEvents({ ...range, start_revision: String(compactRevision + 1n) }, tracker);
    if (last.compact_revision === undefined) return toBigInt(last.header.revision);
    // Earlier events were compacted, so start from the keys that existed at the compaction revision.
    compactRevision = toBigInt(last.compact_revision);
    tracker.forgetKeys();
    const oldestFirst = { sort_target: 'CREATE', sort_order: 'ASCEND' };
    for (const kv of await readRange({ ...range, ...oldestFirst }, compactRevision)) tracker.addExisting(kv);
  }
}

/** Returns the response that ends the replay: at the present, or because its start was compacted. */
async function replayEvents(create_request: object, tracker: HolderTracker): Promise<JsonWatchResponse> {
  const requests = [{ create_request }, { progress_request: {} }];
  for await (const response of callStream<JsonWatchResponse>('/v1/watch', requests)) {
    if (response.compact_revision !== undefined) return response;
    if (response.canceled === true) throw new Error(response.cancel_reason);
    if (response.created === true) continue;
    // This is the progress response. A member sends it only after all pending events, so the history is complete.
    if (response.events === undefined) return response;
    for (const [at, { type, kv }] of response.events.entries()) {
      tracker.apply({
        type: type === 'DELETE' ? EventType.DELETE : EventType.PUT,
        kv: parseKeyValue(kv),
        cause: causes[response.causes?.[at] ?? ''],
      });
    }
  }
  throw new Error('the member closed the stream; try again');
}
