/** The two protocols for renewals. `leasehold.v1.Lease` takes many ids per message, etcd's takes one. */
import protobuf from 'protobufjs/light.js';
import { CallFailure, grpcCodes } from '../errors.ts';
import type { CallName } from './calls.ts';
import { decode, encode, toLong } from './codec.ts';

export interface RenewalProtocol {
  /** The streaming method. */
  readonly name: CallName;
  /** The maximum number of ids passed to one `encode` call. Their TTLs all count from the same send time. */
  readonly batchSizeMax: number;
  /**
   * The maximum number of ids in flight. A TTL counts from when the renewal was sent, so waiting in a member's queue
   * uses it up. An urgent renewal would also have to wait behind all those in flight.
   */
  readonly inFlightMax: number;
  /** The messages that renew these ids, in order. */
  encode(ids: readonly bigint[]): readonly Uint8Array[];
  /** Calls `onResult` for each lease, with its TTL in ms from the renewal, or 0 if gone. Throws a `CallFailure`. */
  decode(bytes: Uint8Array, onResult: (id: bigint, ttlMs: number) => void): void;
}

/** Field 1, length-prefixed. `encode` would not pack the ids, and a member reads packed ones faster. */
const packedIdsTag = (1 << 3) | 2;

/** leasehold's protocol: many ids per message, up to the server's maximum. */
export const batchProtocol: RenewalProtocol = {
  name: 'keepAlive',
  batchSizeMax: 1_000,
  inFlightMax: 10_000,
  encode(ids) {
    const writer = new protobuf.Writer().uint32(packedIdsTag).fork();
    for (const id of ids) writer.int64(toLong(id));
    return [writer.ldelim().finish()];
  },
  decode(bytes, onResult) {
    const { ids, ttlMs } = decode('KeepAliveResponse', bytes);
    if (ids.length !== ttlMs.length) {
      const text = `malformed keep-alive response: ${ids.length} ids with ${ttlMs.length} TTLs`;
      throw new CallFailure(grpcCodes.internal, text, true);
    }
    for (const [index, id] of ids.entries()) onResult(id, Math.max(0, Number(ttlMs[index])));
  },
};

/** etcd's protocol: one id per message. */
export const etcdProtocol: RenewalProtocol = {
  name: 'leaseKeepAlive',
  batchSizeMax: 100,
  inFlightMax: 500,
  encode: (ids) => ids.map((ID) => encode('LeaseKeepAliveRequest', { ID })),
  decode(bytes, onResult) {
    const { ID, TTL } = decode('LeaseKeepAliveResponse', bytes);
    onResult(ID, Math.max(0, Number(TTL)) * 1_000);
  },
};
