/**
 * Reads the candidates of a queue, without the data and the longer names that share its range. A member leaves those
 * out on request. etcd does not, so if a response has one, the client lists the range and selects the candidates
 * itself. Values are read too, because etcd leaves out a key's lease along with its value.
 * Invariants: F13 (a name means only itself).
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import type { ClientContext } from '../context.ts';
import { sortFields } from '../kv/operations.ts';
import { readerOf, restartIfCompacted, wirePages } from '../kv/pages.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { WireRange } from '../values.ts';
import { getHeader, type RequestOf } from '../wire/codec.ts';
import { exclusive, lookahead, type Predecessors, parseMode } from './mode.ts';
import {
  firstKv,
  isCandidate,
  otherModeRanges,
  type QueueKey,
  type Revisions,
  tagRange,
  toRangeOp,
} from './queue-txns.ts';

type Range = RequestOf<'range'>;

const oldestFirst = sortFields({ by: 'createRevision', order: 'ascending' });
const newestFirst = sortFields({ by: 'createRevision', order: 'descending' });
const pageSize = 1_000n;

/** The oldest candidates. */
export interface Front {
  /** Oldest first. */
  readonly kvs: readonly KeyValue[];
  /** The list has every candidate that was created up to this revision. */
  readonly completeThrough: bigint;
  readonly revision: bigint;
}

/** What a candidate sees of its queue at one revision. */
export interface QueueView extends Predecessors {
  /** Undefined if the candidate's key does not exist with its token. */
  readonly own: Revisions | undefined;
  readonly front: Front;
}

/**
 * Reads the candidate's key, the nearest older ones, and the first `frontLength` of the queue. Without a token, all
 * keys count as older.
 */
export async function readQueue(
  context: ClientContext,
  candidate: QueueKey & { readonly token: bigint | undefined },
  frontLength: number,
  signal: AbortSignal,
): Promise<QueueView> {
  const { queue, mode, key, token } = candidate;
  const older = { maxCreateRevision: token === undefined ? 0n : token - 1n, ...newestFirst };
  const nearest = [
    ...otherModeRanges(candidate).map((range) => ({ ...older, ...range, limit: 1n })),
    { ...older, ...tagRange(queue, mode.tag), limit: BigInt(lookahead(mode)) },
  ].filter(({ limit }) => limit > 0n);
  const oldest = frontLength === 0 ? [] : [{ ...oldestFirst, ...queue, limit: BigInt(frontLength) }];
  const success = [{ key }, ...[...nearest, ...oldest].map((range) => onlyCandidates(queue, range))].map(toRangeOp);
  const response = await context.calls.call('txn', { success }, { kind: 'read', isUrgent: true }, { signal });
  const lists = response.responses.slice(1).map(({ responseRange }) => responseRange?.kvs ?? []);
  if (lists.every((kvs) => kvs.every((kv) => isCandidate(queue, kv)))) {
    const hasMore = response.responses[1 + nearest.length]?.responseRange?.more ?? true;
    const front = toFront(lists[nearest.length] ?? [], hasMore, getHeader(response).revision);
    return toView(candidate, firstKv(response, 0), lists.slice(0, nearest.length).flat(), front);
  }
  const { kvs, revision } = await listCandidates(context, queue, { signal });
  const own = kvs.find((kv) => Buffer.compare(kv.key, key) === 0);
  return toView(candidate, own, kvs, toFront(kvs.slice(0, frontLength), kvs.length > frontLength, revision));
}

function toFront(kvs: readonly KeyValue[], hasMore: boolean, revision: bigint): Front {
  return { kvs, revision, completeThrough: hasMore ? (kvs.at(-1)?.createRevision ?? 0n) : revision };
}

/** `others` has at least the nearest older keys. */
function toView(
  { queue, mode, token }: QueueKey & { readonly token: bigint | undefined },
  own: KeyValue | undefined,
  others: readonly KeyValue[],
  front: Front,
): QueueView {
  const older = others
    .filter(({ createRevision }) => token === undefined || createRevision < token)
    .sort((a, b) => byAge(b, a))
    .map(({ key }) => key);
  const hasOwnMode = (key: Uint8Array): boolean =>
    mode === exclusive || parseMode(key.subarray(queue.key.length)).tag === mode.tag;
  const isOwn = own !== undefined && own.createRevision === token;
  return {
    own: isOwn ? { token, modRevision: own.modRevision, revision: front.revision } : undefined,
    sameMode: older.filter(hasOwnMode).slice(0, lookahead(mode)),
    otherMode: older.find((key) => !hasOwnMode(key)),
    front,
  };
}

/** Reads the oldest candidate. */
export async function readOldest(
  context: ClientContext,
  queue: WireRange,
  settings: CallSettings,
): Promise<KeyValue | undefined> {
  const request = onlyCandidates(queue, { ...oldestFirst, ...queue, limit: 1n });
  const [oldest] = (await context.calls.call('range', request, { kind: 'read' }, settings)).kvs;
  if (oldest === undefined || isCandidate(queue, oldest)) return oldest;
  return (await listCandidates(context, queue, settings)).kvs[0];
}

/** Reads all candidates. */
export function listCandidates(context: ClientContext, queue: WireRange, settings: CallSettings): Promise<Front> {
  const requestFrom = (key: Uint8Array): Range => onlyCandidates(queue, { ...queue, key, limit: pageSize });
  return restartIfCompacted(async () => {
    const kvs: KeyValue[] = [];
    let revision = 0n;
    for await (const page of wirePages(readerOf(context, settings), queue.key, requestFrom)) {
      kvs.push(...page.kvs.filter((kv) => isCandidate(queue, kv)));
      revision = page.revision;
    }
    return toFront(kvs.sort(byAge), false, revision);
  });
}

/** The length is counted from the end of the key, so that it stays right behind a proxy that adds a namespace. */
function onlyCandidates(queue: WireRange, range: Range & WireRange): Range {
  return { ...range, lockSuffixLength: range.key.length - queue.key.length + 1 };
}

function byAge(a: KeyValue, b: KeyValue): number {
  return Number(a.createRevision - b.createRevision);
}
