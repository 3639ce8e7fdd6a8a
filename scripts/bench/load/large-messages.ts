/** Requests that concern many keys at once, as protobuf bytes with gRPC's head. */
import { bytes, Fields, framed, int, requests } from './messages.ts';

export const largePaths = {
  rangeStream: '/etcdserverpb.KV/RangeStream',
  deleteRange: '/etcdserverpb.KV/DeleteRange',
  compact: '/etcdserverpb.KV/Compact',
  lock: '/v3lockpb.Lock/Lock',
  unlock: '/v3lockpb.Lock/Unlock',
  hashKv: '/etcdserverpb.Maintenance/HashKV',
  snapshot: '/etcdserverpb.Maintenance/Snapshot',
};

/** A range of keys with one prefix. */
export interface Span {
  readonly from: Buffer;
  readonly end: Buffer;
}

export function spanOf(prefix: string): Span {
  const end = Buffer.from(prefix, 'latin1');
  end[end.length - 1] = (end.at(-1) as number) + 1;
  return { from: Buffer.from(prefix, 'latin1'), end };
}

export interface ListOptions {
  /** 0, the default, is the newest. */
  readonly revision?: number;
  readonly order?: 'ascending' | 'descending';
  readonly by?: 'modRevision' | 'value';
}

const orders = { ascending: 1, descending: 2 };
const targets = { modRevision: 3, value: 4 };
const gRpcHeadBytes = 5;

/** An operation of a txn. */
const operation = (field: number, request: Buffer): Buffer => bytes(field, request.subarray(gRpcHeadBytes));

export const largeRequests = {
  list: ({ from, end }: Span, { revision = 0, order, by }: ListOptions = {}): Buffer =>
    framed(
      bytes(1, from),
      bytes(2, end),
      int(4, revision),
      int(5, order === undefined ? 0 : orders[order]),
      int(6, by === undefined ? 0 : targets[by]),
    ),
  count: ({ from, end }: Span): Buffer => framed(bytes(1, from), bytes(2, end), int(9, 1)),
  deleteRange: ({ from, end }: Span, prevKv: boolean): Buffer =>
    framed(bytes(1, from), bytes(2, end), int(3, prevKv ? 1 : 0)),
  /** Watches all keys of the span from now on. */
  watch: (
    { from, end }: Span,
    { prevKv, fragment }: { readonly prevKv: boolean; readonly fragment: boolean },
  ): Buffer =>
    framed(bytes(1, Buffer.concat([bytes(1, from), bytes(2, end), int(6, prevKv ? 1 : 0), int(8, fragment ? 1 : 0)]))),
  hashKv: (revision: number): Buffer => framed(int(1, revision)),
  /** Answered when the old versions are gone. */
  compact: (revision: number): Buffer => framed(int(1, revision), int(2, 1)),
  /** A txn of these operations, without conditions. */
  txn: (operations: readonly Buffer[]): Buffer => framed(...operations.map((each) => bytes(2, each))),
  putOperation: (key: Buffer, value: Buffer, lease?: Buffer): Buffer => operation(2, requests.put(key, value, lease)),
  txnOperation: (operations: readonly Buffer[]): Buffer => operation(4, largeRequests.txn(operations)),
  /** Waits until the lease holds the lock. */
  lock: (name: Buffer, lease: number): Buffer => framed(bytes(1, name), int(2, lease)),
  unlock: (key: Buffer): Buffer => framed(bytes(1, key)),
};

/** The number of keys in an answer to `count`. */
export function countOf(message: Buffer): number {
  const fields = new Fields().over(message, 0, message.length);
  return fields.find(4) ? fields.varint() : 0;
}

/** The key in an answer to `lock`. */
export function keyOf(message: Buffer): Buffer {
  const fields = new Fields().over(message, 0, message.length);
  return fields.find(2) ? Buffer.from(message.subarray(fields.from, fields.to)) : Buffer.alloc(0);
}
