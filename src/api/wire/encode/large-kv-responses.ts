/** Builds a `LargeResponse` from the result of a KV request. */
import { PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import {
  type DeleteRangeResult,
  isPlainPut,
  type PutResult,
  type RangeResult,
  type TxnOpResult,
  type TxnResult,
  type VersionRefs,
} from '../../../state/commands/outcome.ts';
import { lengthFieldSize, numberFieldSize, putCopy, putLength, putNumberField } from './fields.ts';
import { LargeResponse, type NestedMessage, type Piece, type VersionList } from './large-response.ts';
import {
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeRevisionHeader,
  opFields,
} from './responses.ts';

/** The number of a txn's inner responses that are built before yielding to other work (one step). */
const responsesPerStep = 512;

/** Returns undefined for a small result. `header` is a complete encoded field. */
export function buildLargeResponse(
  header: Uint8Array,
  result: TxnOpResult,
  revision: number,
): LargeResponse | undefined {
  if (isPlainPut(result) || !isLarge(result)) return undefined;
  return new LargeResponse(result.type === 'txn' ? txnPieces(header, result, revision) : opPieces(header, result));
}

/** Encodes part of a range as a RangeStreamResponse. The last part also has the header, `more` and `count`. */
export function encodeRangeStreamResponse(
  found: VersionRefs,
  last: { readonly header: Uint8Array; readonly more: boolean; readonly count: number } | undefined,
): Uint8Array {
  const keys = versionList(2, found);
  const pieces =
    last === undefined ? [keys] : [last.header, keys, numberField(3, last.more ? 1 : 0), numberField(4, last.count)];
  const message = new LargeResponse([nested(1, pieces)]);
  runToCompletion(message.measure());
  return message.toBytes();
}

/**
 * Whether the result refers to stored key versions (`found`) instead of holding copies, or has more inner responses than are built in one
 * step.
 */
function isLarge(result: TxnOpResult): boolean {
  let left = responsesPerStep;
  const visit = (each: TxnOpResult): boolean =>
    --left < 0 || (each.type === 'txn' ? each.responses.some(visit) : each.found !== undefined);
  return visit(result);
}

function opPieces(header: Uint8Array, result: RangeResult | PutResult | DeleteRangeResult): readonly Piece[] {
  const { found } = result;
  switch (result.type) {
    case 'range':
      if (found === undefined) return [encodeRangeResponse(header, result)];
      return [header, versionList(2, found), numberField(3, result.more ? 1 : 0), numberField(4, result.count)];
    case 'put':
      if (found !== undefined) return [header, versionList(2, found)];
      return [result.prevKv === undefined ? header : encodePutResponse(header, result)];
    case 'deleteRange':
      if (found === undefined) return [encodeDeleteRangeResponse(header, result)];
      return [header, numberField(2, result.deleted), versionList(3, found)];
  }
}

/** As in etcd, inner headers carry the previous revision until the txn's first write, and `revision` from then on. */
function* txnPieces(header: Uint8Array, result: TxnResult, revision: number): Steps<readonly Piece[]> {
  const pauses = new PauseCounter(responsesPerStep);
  let innerHeader = encodeRevisionHeader(hasWrites(result) ? revision - 1 : revision);
  // Most puts have the same response.
  const writeHeader = encodeRevisionHeader(revision);
  const plainPutResponse = messageField(3, messageField(opFields.put, writeHeader));
  return yield* buildTxn(header, result);

  function* buildTxn(txnHeader: Uint8Array, { succeeded, responses }: TxnResult): Steps<readonly Piece[]> {
    // Preallocated, because pushing onto an empty array would allocate 17 slots.
    const pieces = new Array<Piece>(2 + responses.length);
    pieces[0] = txnHeader;
    pieces[1] = succeeded ? succeededField : failedField;
    let next = 2;
    for (const each of responses) {
      if (each.type === 'txn') pieces[next++] = nested(3, [nested(opFields.txn, yield* buildTxn(emptyHeader, each))]);
      else if (isPlainPut(each)) {
        innerHeader = writeHeader;
        pieces[next++] = plainPutResponse;
      } else pieces[next++] = nested(3, [buildOp(each)]);
      if (pauses.due()) yield false;
    }
    return pieces;
  }

  function buildOp(each: Exclude<TxnOpResult, TxnResult>): NestedMessage {
    if (hasWrites(each)) innerHeader = writeHeader;
    return nested(opFields[each.type], opPieces(innerHeader, each));
  }
}

export function hasWrites(result: TxnOpResult): boolean {
  if (result.type === 'txn') return result.responses.some(hasWrites);
  return result.type === 'put' || (result.type === 'deleteRange' && result.deleted > 0);
}

/** The two encodings of the `succeeded` field. */
const succeededField = numberField(2, 1);
const failedField = numberField(2, 0);
/** An empty `header` field. */
const emptyHeader = Uint8Array.of(0x0a, 0);

function versionList(field: number, found: VersionRefs): VersionList {
  return { field, found };
}

function nested(field: number, pieces: readonly Piece[]): NestedMessage {
  return { field, pieces, size: 0 };
}

function messageField(field: number, message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(lengthFieldSize(message.length));
  putCopy(bytes, putLength(bytes, 0, field, message.length), message);
  return bytes;
}

function numberField(field: number, value: number): Uint8Array {
  const bytes = new Uint8Array(numberFieldSize(value));
  putNumberField(bytes, 0, field, value);
  return bytes;
}
