/**
 * Recognizes the request with which the Node.js library and `leasectl` release a lock or end a wait. The library
 * shares one lease among its locks, so a key that it cannot delete stays for as long as it renews that lease for
 * another lock.
 * Invariants: V14 (unused locks are granted).
 */
import { byteString } from '../../../base/bytes.ts';
import { type FlatTxnRequest, flatTxnRequest } from '../wire/txn-decode.ts';

/** Larger requests are not decoded. */
const requestBytesMax = 64 * 1024;
/**
 * The end of a lock's key (docs/reference/key-layout.md): `LEASE-SERIAL`, or in `leasectl` a generated lease ID
 * alone, which is long.
 */
const keyEnd = /[/:](?:-?[0-9a-f]{1,16}-[0-9a-f]{1,16}|[0-9a-f]{8,16})$/;

/** Whether a TxnRequest does nothing but delete such keys. Throws `RpcError` if it is malformed. */
export function isReleaseRequest(request: Uint8Array): boolean {
  if (request.length > requestBytesMax) return false;
  const { success, failure } = flatTxnRequest.decode(request);
  return success.length > 0 && success.every(deletesLockKey) && failure.length === 0;
}

function deletesLockKey({ request, requestDeleteRange }: FlatTxnRequest['success'][number]): boolean {
  if (request !== 'requestDeleteRange' || !requestDeleteRange) return false;
  return requestDeleteRange.rangeEnd.length === 0 && keyEnd.test(byteString(requestDeleteRange.key));
}
