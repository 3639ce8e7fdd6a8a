/**
 * Builds a `LargeResponse`, which is encoded while it is sent, from the result of a KV request. It consists of pieces,
 * each one or more protobuf fields. The literal numbers are the field numbers of etcd's rpc.proto.
 */

import { lengthFieldSize, numberField, putCopy, putLength } from '../../../../base/binary/protobuf.ts';
import { PauseCounter, runToCompletion, type Steps } from '../../../../base/steps.ts';
import {
  isPlainPut,
  type TxnOpResult,
  type TxnResult,
  type VersionRefs,
} from '../../../../core/store/commands/outcome.ts';
import { LargeResponse, type NestedMessage, type Piece } from './large-response.ts';
import { encodeKvResponse, InnerRevisions } from './responses.ts';

/** Field numbers of ResponseOp. */
const opFields = { range: 1, put: 2, deleteRange: 3, txn: 4 } as const;

/** The number of a txn's inner responses that are built per step. */
const responsesPerStep = 512;

/** Returns undefined for a small result. `header` is a complete encoded field. */
export function buildLargeResponse(
  header: Uint8Array,
  result: TxnOpResult,
  revision: number,
): LargeResponse | undefined {
  if (isPlainPut(result) || !isLarge(result)) return undefined;
  return new LargeResponse(
    result.type === 'txn' ? txnPieces(header, result, revision) : opPieces(header, result, revision),
  );
}

/** Encodes part of a range as a RangeStreamResponse. The last part also has the header, `more` and `count`. */
export function encodeRangeStreamResponse(
  found: VersionRefs,
  last: { readonly header: Uint8Array; readonly more: boolean; readonly count: number } | undefined,
): Uint8Array {
  const keys = { field: 2, found };
  const pieces =
    last === undefined ? [keys] : [last.header, keys, numberField(3, last.more ? 1 : 0), numberField(4, last.count)];
  const message = new LargeResponse([nested(1, pieces)]);
  runToCompletion(message.measure());
  return message.toBytes();
}

/**
 * Whether the result refers to stored key versions (`found`) instead of holding copies, or has more inner responses
 * than are built in one step.
 */
function isLarge(result: TxnOpResult): boolean {
  let visited = 0;
  const visit = (each: TxnOpResult): boolean => {
    if (++visited > responsesPerStep) return true;
    return each.type === 'txn' ? each.responses.some(visit) : each.found !== undefined;
  };
  return visit(result);
}

function opPieces(header: Uint8Array, result: Exclude<TxnOpResult, TxnResult>, revision: number): readonly Piece[] {
  const { found } = result;
  if (found === undefined) return [encodeKvResponse(header, result, revision)];
  switch (result.type) {
    case 'range':
      return [header, { field: 2, found }, numberField(3, result.more ? 1 : 0), numberField(4, result.count)];
    case 'put':
      return [header, { field: 2, found }];
    case 'deleteRange':
      return [header, numberField(2, result.deleted), { field: 3, found }];
  }
}

function* txnPieces(header: Uint8Array, result: TxnResult, revision: number): Steps<readonly Piece[]> {
  const pauses = new PauseCounter(responsesPerStep);
  const revisions = new InnerRevisions(result, revision);
  const headers = new Map([0, revision - 1, revision].map((each) => [each, encodeRevisionHeader(each)]));
  // All puts that return no previous value have this response.
  const plainPutResponse = messageField(3, messageField(opFields.put, encodeRevisionHeader(revision)));
  return yield* buildTxn(header, result);

  function* buildTxn(txnHeader: Uint8Array, { succeeded, responses }: TxnResult): Steps<readonly Piece[]> {
    // Preallocated, because pushing onto an empty array would allocate 17 slots.
    const pieces = new Array<Piece>(2 + responses.length);
    pieces[0] = txnHeader;
    pieces[1] = succeeded ? succeededField : failedField;
    let next = 2;
    for (const each of responses) {
      const innerHeader = headers.get(revisions.next(each)) as Uint8Array;
      if (each.type === 'txn') pieces[next++] = nested(3, [nested(opFields.txn, yield* buildTxn(innerHeader, each))]);
      else if (isPlainPut(each)) pieces[next++] = plainPutResponse;
      else pieces[next++] = nested(3, [nested(opFields[each.type], opPieces(innerHeader, each, revision))]);
      if (pauses.due()) yield;
    }
    return pieces;
  }
}

/** The two encodings of the `succeeded` field. */
const succeededField = numberField(2, 1);
const failedField = numberField(2, 0);

function nested(field: number, pieces: readonly Piece[]): NestedMessage {
  return { field, pieces, size: 0 };
}

function encodeRevisionHeader(revision: number): Uint8Array {
  return messageField(1, numberField(3, revision));
}

function messageField(field: number, message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(lengthFieldSize(message.length));
  putCopy(bytes, putLength(bytes, 0, field, message.length), message);
  return bytes;
}
