/** Builds large answers of the KV service, which are encoded while they are sent. `answer-encode.ts` has the small ones. */
import { finish, Pauses, type Steps } from '../base/steps.ts';
import {
  type DeleteRangeResult,
  type Found,
  isPlainPut,
  type PutResult,
  type RangeResult,
  type TxnOpResult,
  type TxnResult,
} from '../state/outcome.ts';
import { deleteRangeAnswer, opFields, putAnswer, rangeAnswer, revisionHeader } from './answer-encode.ts';
import { type Inner, type Listed, LongAnswer, type Piece } from './long-answer.ts';
import { lengthFieldSize, numberFieldSize, putCopy, putLength, putNumberField } from './proto-fields.ts';

/** Answers within a txn's that one step makes. */
const answersPerStep = 512;

/** `header` is a whole field. Returns undefined for a small result. */
export function longAnswer(header: Uint8Array, result: TxnOpResult, revision: number): LongAnswer | undefined {
  if (isPlainPut(result) || !isLong(result)) return undefined;
  return new LongAnswer(result.type === 'txn' ? txnPieces(header, result, revision) : piecesOf(header, result));
}

/** Part of a list as a RangeStreamResponse. The last part also has the header, `more` and `count`. */
export function listMessage(
  found: Found,
  last: { readonly header: Uint8Array; readonly more: boolean; readonly count: number } | undefined,
): Uint8Array {
  const keys = listed(2, found);
  const pieces =
    last === undefined ? [keys] : [last.header, keys, numberField(3, last.more ? 1 : 0), numberField(4, last.count)];
  const message = new LongAnswer([inner(1, pieces)]);
  finish(message.sizing());
  return message.whole();
}

/** Whether it has a list of versions, or more answers than one step makes. */
function isLong(result: TxnOpResult): boolean {
  let left = answersPerStep;
  const looksLong = (each: TxnOpResult): boolean =>
    --left < 0 || (each.type === 'txn' ? each.responses.some(looksLong) : each.found !== undefined);
  return looksLong(result);
}

function piecesOf(header: Uint8Array, result: RangeResult | PutResult | DeleteRangeResult): readonly Piece[] {
  const { found } = result;
  switch (result.type) {
    case 'range':
      if (found === undefined) return [rangeAnswer(header, result)];
      return [header, listed(2, found), numberField(3, result.more ? 1 : 0), numberField(4, result.count)];
    case 'put':
      if (found !== undefined) return [header, listed(2, found)];
      return [result.prevKv === undefined ? header : putAnswer(header, result)];
    case 'deleteRange':
      if (found === undefined) return [deleteRangeAnswer(header, result)];
      return [header, numberField(2, result.deleted), listed(3, found)];
  }
}

/** Inner headers are those of `txnResponse` in `convert.ts`. */
function* txnPieces(header: Uint8Array, result: TxnResult, revision: number): Steps<readonly Piece[]> {
  const pauses = new Pauses(answersPerStep);
  let at = revisionHeader(wrote(result) ? revision - 1 : revision);
  // Most puts have the same answer.
  const ownHeader = revisionHeader(revision);
  const done = enclosed(3, enclosed(opFields.put, ownHeader));
  return yield* ofTxn(header, result);

  function* ofTxn(own: Uint8Array, { succeeded, responses }: TxnResult): Steps<readonly Piece[]> {
    // Of exact length: an array that grows reserves room for 17.
    const pieces = new Array<Piece>(2 + responses.length);
    pieces[0] = own;
    pieces[1] = succeeded ? isTrue : isFalse;
    let next = 2;
    for (const each of responses) {
      if (each.type === 'txn') pieces[next++] = inner(3, [inner(opFields.txn, yield* ofTxn(emptyHeader, each))]);
      else if (isPlainPut(each)) {
        at = ownHeader;
        pieces[next++] = done;
      } else pieces[next++] = inner(3, [answerOf(each)]);
      if (pauses.due()) yield false;
    }
    return pieces;
  }

  function answerOf(each: Exclude<TxnOpResult, TxnResult>): Inner {
    if (wrote(each)) at = ownHeader;
    return inner(opFields[each.type], piecesOf(at, each));
  }
}

export function wrote(result: TxnOpResult): boolean {
  if (result.type === 'txn') return result.responses.some(wrote);
  return result.type === 'put' || (result.type === 'deleteRange' && result.deleted > 0);
}

/** Fields `succeeded`. */
const isTrue = numberField(2, 1);
const isFalse = numberField(2, 0);
/** An empty field `header`. */
const emptyHeader = Uint8Array.of(0x0a, 0);

function listed(field: number, found: Found): Listed {
  return { field, found };
}

function inner(field: number, pieces: readonly Piece[]): Inner {
  return { field, pieces, size: 0 };
}

function enclosed(field: number, message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(lengthFieldSize(message.length));
  putCopy(bytes, putLength(bytes, 0, field, message.length), message);
  return bytes;
}

function numberField(field: number, value: number): Uint8Array {
  const bytes = new Uint8Array(numberFieldSize(value));
  putNumberField(bytes, 0, field, value);
  return bytes;
}
