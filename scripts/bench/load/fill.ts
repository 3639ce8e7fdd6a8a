/** Puts many keys, fast, on leasehold or etcd. */
import type { Connection } from './connection.ts';
import { largeRequests } from './large-messages.ts';
import { paths } from './messages.ts';
import { callAll } from './prepared.ts';

const putsPerTxnMax = 64;
const txnBytesMax = 2 ** 18;
/** A member refuses large writes once 64 MiB of them wait. */
const bytesUnderWayMax = 2 ** 25;
const digits = 10;

export interface Filling {
  readonly prefix: string;
  readonly keys: number;
  readonly valueBytes: number;
  /** Fills the values. */
  readonly text: string;
  readonly lease?: Buffer;
}

/** Key number `n`. Keys ascend with their numbers. */
export function keyAt(prefix: string, n: number): Buffer {
  return Buffer.from(`${prefix}${String(n).padStart(digits, '0')}`, 'latin1');
}

export function fill(connections: readonly Connection[], filling: Filling): Promise<void> {
  const { prefix, keys, lease } = filling;
  const value = Buffer.alloc(filling.valueBytes, filling.text);
  const putsPerTxn = Math.min(putsPerTxnMax, Math.ceil(txnBytesMax / filling.valueBytes));
  const put = (n: number): Buffer => {
    // The order of the values is another one than that of the keys.
    value.write(String(n).split('').reverse().join('').padEnd(digits, '0'), 'latin1');
    return largeRequests.putOperation(keyAt(prefix, n), value, lease);
  };
  const txn = (n: number): Buffer => {
    const from = n * putsPerTxn;
    return largeRequests.txn(Array.from({ length: Math.min(putsPerTxn, keys - from) }, (_, at) => put(from + at)));
  };
  const lanes = Math.ceil(bytesUnderWayMax / (putsPerTxn * filling.valueBytes));
  return callAll(connections, paths.txn, txn, Math.ceil(keys / putsPerTxn), undefined, lanes);
}
