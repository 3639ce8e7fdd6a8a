/** Builds KV responses for protobufjs, whose output the hand-written encoders must match. */

import { unreachable } from '../../../../../src/base/assert.ts';
import type {
  DeleteRangeResult,
  PutResult,
  RangeResult,
  TxnOpResult,
  TxnResult,
} from '../../../../../src/core/store/commands/outcome.ts';
import type { Sparse } from '../../../../../src/server/api/wire/codec.ts';
import { keyValueMessage } from '../../../../../src/server/api/wire/convert.ts';
import type { HeaderMessage, Message, RangeResponse } from '../../../../../src/server/api/wire/messages.ts';

type Header = Sparse<HeaderMessage>;

export function rangeResponse(result: RangeResult, header: Header): Sparse<RangeResponse> {
  return { header, kvs: result.kvs.map(keyValueMessage), more: result.more, count: result.count };
}

export function putResponse(result: PutResult, header: Header): Sparse<Message<'PutResponse'>> {
  const { prevKv } = result;
  return { header, prevKv: prevKv === undefined ? undefined : keyValueMessage(prevKv) };
}

export function deleteRangeResponse(result: DeleteRangeResult, header: Header): Sparse<Message<'DeleteRangeResponse'>> {
  return { header, deleted: result.deleted, prevKvs: result.prevKvs.map(keyValueMessage) };
}

/**
 * As in etcd, the header of an inner response contains only a revision: the previous revision until the txn's first
 * write, then the txn's own. The header of a nested txn is empty.
 */
export function txnResponse(result: TxnResult, header: Header, revision: number): Sparse<Message<'TxnResponse'>> {
  let innerRevision = hasWrites(result) ? revision - 1 : revision;
  return txnMessage(result, header);

  function txnMessage({ succeeded, responses }: TxnResult, txnHeader: Header): Sparse<Message<'TxnResponse'>> {
    return { header: txnHeader, succeeded, responses: responses.map(responseOp) };
  }

  function responseOp(inner: TxnOpResult): Sparse<Message<'ResponseOp'>> {
    if (inner.type === 'txn') return { responseTxn: txnMessage(inner, {}) };
    if (hasWrites(inner)) innerRevision = revision;
    switch (inner.type) {
      case 'range':
        return { responseRange: rangeResponse(inner, { revision: innerRevision }) };
      case 'put':
        return { responsePut: putResponse(inner, { revision: innerRevision }) };
      case 'deleteRange':
        return { responseDeleteRange: deleteRangeResponse(inner, { revision: innerRevision }) };
      default:
        return unreachable(inner);
    }
  }
}

function hasWrites(result: TxnOpResult): boolean {
  if (result.type === 'txn') return result.responses.some(hasWrites);
  return result.type === 'put' || (result.type === 'deleteRange' && result.deleted > 0);
}
