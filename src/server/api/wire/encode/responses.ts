/** Encodes small KV responses from command results. `header` is always a complete encoded field. */

import { isPlainPut, type TxnOpResult } from '../../../../core/store/commands/outcome.ts';
import type { Sparse } from '../codec.ts';
import { keyValueMessage } from '../convert.ts';
import { type Message, wire } from '../messages.ts';

type ResponseOp = Sparse<Message<'ResponseOp'>>;

/** Encodes the response to a Range, Put, DeleteRange or Txn. */
export function encodeKvResponse(header: Uint8Array, result: TxnOpResult, revision: number): Uint8Array {
  if (result.type === 'put' && isPlainPut(result)) return header;
  return Buffer.concat([header, encodeBody(toResponseOp(result, null, new InnerRevisions(result, revision)))]);
}

function encodeBody({ responseRange, responsePut, responseDeleteRange, responseTxn }: ResponseOp): Uint8Array {
  if (responseRange) return wire.RangeResponse.encode(responseRange);
  if (responsePut) return wire.PutResponse.encode(responsePut);
  if (responseDeleteRange) return wire.DeleteRangeResponse.encode(responseDeleteRange);
  return wire.TxnResponse.encode(responseTxn ?? {});
}

/** A result may copy its keys and values on every access, so each is read only once. */
function toResponseOp(result: TxnOpResult, header: { revision: number } | null, inner: InnerRevisions): ResponseOp {
  switch (result.type) {
    case 'range':
      return {
        responseRange: { header, kvs: result.kvs.map(keyValueMessage), more: result.more, count: result.count },
      };
    case 'put': {
      const { prevKv } = result;
      return { responsePut: { header, prevKv: prevKv && keyValueMessage(prevKv) } };
    }
    case 'deleteRange':
      return { responseDeleteRange: { header, deleted: result.deleted, prevKvs: result.prevKvs.map(keyValueMessage) } };
    case 'txn': {
      const responses = result.responses.map((each) => toResponseOp(each, { revision: inner.next(each) }, inner));
      return { responseTxn: { header, succeeded: result.succeeded, responses } };
    }
  }
}

/**
 * Provides the revisions of a txn's inner responses, whose headers have nothing else. As in etcd, that is the previous
 * revision until the txn's first write, and then the txn's own. For a nested txn, it is 0.
 */
export class InnerRevisions {
  readonly #revision: number;
  #isBeforeWrite: boolean;

  constructor(outer: TxnOpResult, revision: number) {
    this.#revision = revision;
    this.#isBeforeWrite = hasWrites(outer);
  }

  /** Call it for every inner response, in depth-first order. */
  next(result: TxnOpResult): number {
    if (result.type === 'txn') return 0;
    if (hasWrites(result)) this.#isBeforeWrite = false;
    return this.#isBeforeWrite ? this.#revision - 1 : this.#revision;
  }
}

function hasWrites(result: TxnOpResult): boolean {
  if (result.type === 'txn') return result.responses.some(hasWrites);
  return result.type === 'put' || (result.type === 'deleteRange' && result.deleted > 0);
}
