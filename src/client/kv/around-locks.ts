/**
 * Deletes ranges without the keys of locks and elections in them (docs/decisions/0074). Deleting the prefix `invoice/`
 * must not end the lock `invoice/42`, whose key is `invoice/42/LEASE`. The protocol has no such deletion, so the client
 * rewrites it, in one of two ways:
 *
 * 1. It reads the locks' keys, and deletes the *gaps* between them in one txn: here the keys of `invoice/` before that
 *    key, and those after it. The txn has a condition which fails if a lock may have entered a gap since the read, and
 *    is tried up to three times (`commitGaps`).
 * 2. If that fails, as when keys with a lease keep arriving, it lists the other keys and deletes them by name. A key
 *    that is created after that listing remains.
 *
 * The response is then converted back, so that it looks like that of the original request.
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
/** Maps each of the caller's deletions to the gaps or single keys that are deleted in its place. */
type Parts = ReadonlyMap<Sparse<DeleteRangeRequest>, readonly WireRange[]>;

/**
 * The condition of each try. Either one proves that no lock is in a gap, and each also fails in a harmless case:
 * - `noNewKeys`: no key in the range was created since the read. This fails if a writer keeps adding data.
 * - `noLeases`: no key in a gap has a lease, as a lock's key would. This fails if some data has a lease.
 *
 * `noLeases` needs a compare for each gap. If there are too many for one txn, that try uses `noNewKeys` too.
 */
const conditions = ['noNewKeys', 'noLeases', 'noNewKeys'] as const;
/**
 * By default, a txn and those nested in it may have 128 operations in all along each path. Three levels of 32 hold
 * 32,768 deletions, and leave room for the caller's own operations.
 */
const opsPerLevelMax = 32;
/** The size of the gaps or keys in one txn: half of the default limit of a request, so it need not be exact. */
const partsBytesMax = 768 * 1024;
const bytesPerOp = 16;
const noEnd = new Uint8Array();

/** Deletes one range. A deletion by name may need several txns, and is then not atomic. */
export async function deleteAroundLocks(server: Writer, deletion: Deletion): Promise<DeleteRangeResponse> {
  const txn = { success: [{ requestDeleteRange: deletion }] };
  const whole = await commitGaps(server, txn, [deletion]);
  if (whole !== undefined) return joinDeletions(whole);
  const responses: ResponseOp[] = [];
  let header: TxnResponse['header'] = null;
  for (const keys of toBatches(await listData(server, deletion))) {
    const response = await server.commit({ success: [nest(deletion, keys)] }).catch((error: unknown) => {
      const isFirstBatch = header === null;
      if (isFirstBatch || !(error instanceof LeaseError)) throw error;
      // An earlier batch has been deleted, so the caller must not take the error to mean that nothing has changed.
      throw new LeaseError(error.code, error.message, { mayHaveApplied: true, cause: error });
    });
    responses.push(...response.responses);
    header = response.header;
  }
  return joinDeletions({ header, responses });
}

/** Commits a caller's txn, in which any deletions of ranges spare the locks. It is one txn in both ways. */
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

/** Commits `txn` with gaps in place of its `deletions`. Returns undefined, with nothing applied, if every try fails. */
async function commitGaps(server: Writer, txn: Txn, deletions: readonly Deletion[]): Promise<TxnResponse | undefined> {
  for (const condition of conditions) {
    const found = await Promise.all(
      deletions.map(async (deletion) => {
        // A key that may or may not be a lock's is spared too (`possible`).
        const locks = await restartIfCompacted(() => findLockKeys(server, deletion, 'possible'));
        return { deletion, revision: locks.revision, gaps: toGaps(deletion, locks) };
      }),
    );
    const allGaps = found.flatMap(({ gaps }) => gaps);
    if (allGaps.reduce((sum, gap) => sum + sizeOf(gap), 0) > partsBytesMax) return undefined;
    const compare =
      condition === 'noLeases' && allGaps.length <= opsPerLevelMax
        ? allGaps.map(({ key, rangeEnd }) => ({ ...keyHas(key, 'lease', 0n), rangeEnd }))
        : found.map(({ deletion, revision }) => hasNoNewKeys(deletion, revision));
    const requestTxn = replaceDeletions(txn, new Map(found.map(({ deletion, gaps }) => [deletion, gaps])));
    try {
      const { header, responses } = await server.commit({ compare, success: [{ requestTxn }] });
      // If the condition has failed, there is no response, and the next try follows.
      const inner = responses[0]?.responseTxn;
      if (inner) return restoreDeletions(txn, inner, header);
    } catch (error) {
      // The member's limits reject the rewritten txn, with nothing applied. That counts as a failed try.
      if (!hasCode(error, 'too_many_operations') && !hasCode(error, 'request_too_large')) throw error;
    }
  }
  return undefined;
}

function hasNoNewKeys({ key, rangeEnd }: WireRange, revision: bigint): Sparse<Compare> {
  return { ...keyHas(key, 'createRevision', revision + 1n), rangeEnd, result: CompareResult.LESS };
}

/** Returns the gaps that are not empty. */
function toGaps({ key, rangeEnd }: WireRange, { keys }: LockKeys): readonly WireRange[] {
  // The range of all keys is from `\0` to `\0`, and would look empty below.
  if (keys.length === 0) return [{ key, rangeEnd }];
  const gaps = [key, ...keys.map(keyAfter)].map((start, index) => ({ key: start, rangeEnd: keys[index] ?? rangeEnd }));
  return gaps.filter((gap) => Buffer.compare(gap.key, gap.rangeEnd) !== 0);
}

/** Lists the keys in the range that are not a lock's, each as a range of one key. */
function listData(server: Reader, { key, rangeEnd }: WireRange): Promise<readonly WireRange[]> {
  return restartIfCompacted(async () => {
    const keys: WireRange[] = [];
    for await (const { kvs } of dataPages(server, { key, rangeEnd, keysOnly: true, limit: 10_000n }, 'possible')) {
      for (const kv of kvs) keys.push({ key: kv.key, rangeEnd: noEnd });
    }
    return keys;
  });
}

/** Begins a new batch at each multiple of `partsBytesMax`. Returns at least one, so that the call has a revision. */
function toBatches(keys: readonly WireRange[]): readonly (readonly WireRange[])[] {
  let bytes = 0;
  const batches = Map.groupBy(keys, (key) => {
    bytes += sizeOf(key);
    return Math.floor(bytes / partsBytesMax);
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

/** Returns one operation that deletes all the ranges. A txn limits its operations, so many become a tree of txns. */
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
    // The caller's operation was no txn, so it was a deletion that `nest` has replaced.
    const responseDeleteRange = joinDeletions({ ...result.responseTxn, header });
    return { responseDeleteRange };
  });
  return { ...response, header, responses };
}

/** Adds up the results of all deletions in a tree of txns. */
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
