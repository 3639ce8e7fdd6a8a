/**
 * Deletes ranges without the keys of locks and elections in them (docs/decisions/0074). It reads those keys, and
 * deletes the gaps between them in one txn, on a condition that fails if a lock has entered a gap meanwhile.
 *
 * Keys with a lease may keep arriving faster than that. It then deletes by name the keys that it has just read.
 * Invariants: F13 (a name means only itself).
 */
import { CompareResult } from '../../proto/generated/enums.ts';
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../proto/generated/messages.ts';
import { hasCode, LeaseError } from '../errors.ts';
import type { WireRange } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import { keyHas } from './guard.ts';
import { findLockKeys, keyAfter, type LockKeys, leavesOutLocks, type Reader } from './lock-keys.ts';
import { dataPages, restartIfCompacted } from './pages.ts';

export interface Writer extends Reader {
  commit(request: Sparse<TxnRequest>): Promise<TxnResponse>;
}

type Txn = Sparse<TxnRequest>;
type Deletion = Sparse<DeleteRangeRequest> & WireRange;
/** The ranges or keys that each deletion deletes instead. */
type Parts = ReadonlyMap<Sparse<DeleteRangeRequest>, readonly WireRange[]>;

/** `noNewKeys` allows data with a lease, and `noLeases` allows writers that keep adding data. */
const conditions = ['noNewKeys', 'noLeases', 'noNewKeys'] as const;
/** By default, a txn and those nested in it may have 128 operations along each path. */
const opsPerLevelMax = 32;
/** Half of the default limit of a request. */
const requestBytesMax = 768 * 1024;
const bytesPerOp = 16;
const noEnd = new Uint8Array();

export async function deleteAroundLocks(server: Writer, deletion: Deletion): Promise<DeleteRangeResponse> {
  const txn = { success: [{ requestDeleteRange: deletion }] };
  const whole = await commitGaps(server, txn, [deletion]);
  if (whole !== undefined) return joinDeletions(whole);
  const responses: ResponseOp[] = [];
  let header: TxnResponse['header'] = null;
  for (const keys of toBatches(await listData(server, deletion))) {
    const response = await server.commit({ success: [nest(deletion, keys)] }).catch((error: unknown) => {
      if (header === null || !(error instanceof LeaseError)) throw error;
      throw new LeaseError(error.code, error.message, { mayHaveApplied: true, cause: error });
    });
    responses.push(...response.responses);
    header = response.header;
  }
  return joinDeletions({ header, responses });
}

export async function commitAroundLocks(server: Writer, txn: Txn): Promise<TxnResponse> {
  const deletions = findDeletions(txn);
  if (deletions.length === 0) return server.commit(txn);
  const whole = await commitGaps(server, txn, deletions);
  if (whole !== undefined) return whole;
  const parts = new Map(
    await Promise.all(deletions.map(async (each) => [each, await listData(server, each)] as const)),
  );
  const response = await server.commit(replaceDeletions(txn, parts));
  return restoreDeletions(txn, response, response.header);
}

/** Returns undefined if nothing was applied. */
async function commitGaps(server: Writer, txn: Txn, deletions: readonly Deletion[]): Promise<TxnResponse | undefined> {
  for (const condition of conditions) {
    const found = await Promise.all(
      deletions.map(async (deletion) => {
        const locks = await restartIfCompacted(() => findLockKeys(server, deletion, 'possible'));
        return { deletion, revision: locks.revision, gaps: toGaps(deletion, locks) };
      }),
    );
    const allGaps = found.flatMap(({ gaps }) => gaps);
    if (allGaps.reduce((sum, gap) => sum + sizeOf(gap), 0) > requestBytesMax) return undefined;
    const compare =
      condition === 'noLeases' && allGaps.length <= opsPerLevelMax
        ? allGaps.map(({ key, rangeEnd }) => ({ ...keyHas(key, 'lease', 0n), rangeEnd }))
        : found.map(({ deletion, revision }) => hasNoNewKeys(deletion, revision));
    const requestTxn = replaceDeletions(txn, new Map(found.map(({ deletion, gaps }) => [deletion, gaps])));
    try {
      const { header, responses } = await server.commit({ compare, success: [{ requestTxn }] });
      const inner = responses[0]?.responseTxn;
      if (inner) return restoreDeletions(txn, inner, header);
    } catch (error) {
      if (!hasCode(error, 'too_many_operations') && !hasCode(error, 'request_too_large')) throw error;
    }
  }
  return undefined;
}

function hasNoNewKeys({ key, rangeEnd }: WireRange, revision: bigint): Sparse<Compare> {
  return { ...keyHas(key, 'createRevision', revision + 1n), rangeEnd, result: CompareResult.LESS };
}

function toGaps({ key, rangeEnd }: WireRange, { keys }: LockKeys): readonly WireRange[] {
  const gaps = [key, ...keys.map(keyAfter)].map((start, index) => ({ key: start, rangeEnd: keys[index] ?? rangeEnd }));
  return gaps.filter((gap) => keys.length === 0 || Buffer.compare(gap.key, gap.rangeEnd) !== 0);
}

function listData(server: Reader, { key, rangeEnd }: WireRange): Promise<readonly WireRange[]> {
  return restartIfCompacted(async () => {
    const keys: WireRange[] = [];
    for await (const { kvs } of dataPages(server, { key, rangeEnd, keysOnly: true, limit: 10_000n }, 'possible')) {
      for (const kv of kvs) keys.push({ key: kv.key, rangeEnd: noEnd });
    }
    return keys;
  });
}

/** Returns at least one batch, so that the call has a revision. */
function toBatches(keys: readonly WireRange[]): readonly (readonly WireRange[])[] {
  let bytes = 0;
  const batches = Map.groupBy(keys, (key) => {
    bytes += sizeOf(key);
    return Math.floor(bytes / requestBytesMax);
  });
  return keys.length === 0 ? [[]] : [...batches.values()];
}

function sizeOf({ key, rangeEnd }: WireRange): number {
  return bytesPerOp + key.length + rangeEnd.length;
}

function findDeletions({ success = [], failure = [] }: Txn): readonly Deletion[] {
  return [...success, ...failure].flatMap(({ requestDeleteRange: deletion, requestTxn }) => {
    if (requestTxn) return findDeletions(requestTxn);
    return deletion && leavesOutLocks(deletion) ? [deletion] : [];
  });
}

function replaceDeletions(txn: Txn, parts: Parts): Txn {
  const replace = (op: Sparse<RequestOp>): Sparse<RequestOp> => {
    const { requestDeleteRange: deletion, requestTxn } = op;
    if (requestTxn) return { requestTxn: replaceDeletions(requestTxn, parts) };
    const ranges = deletion && parts.get(deletion);
    if (!deletion || !ranges) return op;
    return ranges.length === 1 ? { requestDeleteRange: { ...deletion, ...ranges[0] } } : nest(deletion, ranges);
  };
  return { ...txn, success: (txn.success ?? []).map(replace), failure: (txn.failure ?? []).map(replace) };
}

function nest({ prevKv = false }: Sparse<DeleteRangeRequest>, ranges: readonly WireRange[]): Sparse<RequestOp> {
  let success: readonly Sparse<RequestOp>[] = ranges.map((range) => ({ requestDeleteRange: { ...range, prevKv } }));
  while (success.length > opsPerLevelMax) {
    const groups = Map.groupBy(success, (_, index) => Math.floor(index / opsPerLevelMax));
    success = [...groups.values()].map((group) => ({ requestTxn: { success: group } }));
  }
  return { requestTxn: { success } };
}

/** Converts the response to that of `txn` itself. etcd gives a nested txn no revision, so it gets `header`. */
function restoreDeletions(txn: Txn, response: TxnResponse, header: TxnResponse['header']): TxnResponse {
  const ops = response.succeeded ? txn.success : txn.failure;
  const responses = response.responses.map((result, index): ResponseOp => {
    const { requestTxn } = ops?.[index] ?? {};
    if (!result.responseTxn) return result;
    if (requestTxn) return { ...result, responseTxn: restoreDeletions(requestTxn, result.responseTxn, header) };
    const responseDeleteRange = joinDeletions({ ...result.responseTxn, header });
    return { responseDeleteRange };
  });
  return { ...response, header, responses };
}

function joinDeletions({ header, responses }: Pick<TxnResponse, 'header' | 'responses'>): DeleteRangeResponse {
  const parts = responses.flatMap(({ responseTxn, responseDeleteRange }) =>
    responseTxn ? joinDeletions(responseTxn) : (responseDeleteRange ?? []),
  );
  return {
    header,
    deleted: parts.reduce((sum, { deleted }) => sum + deleted, 0n),
    prevKvs: parts.flatMap(({ prevKvs }) => prevKvs),
  };
}
