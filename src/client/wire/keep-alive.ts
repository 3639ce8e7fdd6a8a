/**
 * The two protocols for renewals, decoded by hand because they dominate the CPU time of a client with many leases.
 * `leasehold.v1.Lease` takes many ids per message, etcd's takes one. A test compares both with protobufjs.
 */
import protobuf from 'protobufjs/light.js';
import { CallFailure, grpcCodes } from '../errors.ts';
import { calls } from './calls.ts';
import { toLong } from './codec.ts';

export interface RenewalProtocol {
  /** Full name of the streaming method. */
  readonly path: string;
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

/** leasehold's protocol: many ids per message, up to the server's maximum. */
export const batchProtocol: RenewalProtocol = {
  path: calls.keepAlive,
  batchSizeMax: 1_000,
  inFlightMax: 10_000,
  encode(ids) {
    const writer = new protobuf.Writer().uint32(requestPackedIdsTag).fork();
    for (const id of ids) writer.int64(toLong(id));
    return [writer.ldelim().finish()];
  },
  decode(bytes, onResult) {
    const ids: bigint[] = [];
    const ttls: number[] = [];
    const reader = new Reader(bytes);
    while (reader.hasMore()) {
      const tag = reader.uint32();
      if (tag === responsePackedIdsTag) reader.packed((end) => reader.int64s(ids, end));
      else if (tag === responsePackedTtlsTag) reader.packed((end) => reader.ttls(ttls, end));
      else if (tag === responseIdTag) ids.push(reader.int64());
      else if (tag === responseTtlTag) ttls.push(reader.ttl());
      else reader.skip(tag);
    }
    if (ids.length !== ttls.length) throw malformed(`${ids.length} ids with ${ttls.length} TTLs`);
    for (const [index, id] of ids.entries()) onResult(id, ttls[index] as number);
  },
};

/** etcd's protocol: one id per message. */
export const etcdProtocol: RenewalProtocol = {
  path: calls.leaseKeepAlive,
  batchSizeMax: 100,
  inFlightMax: 500,
  encode: (ids) => ids.map((id) => new protobuf.Writer().uint32(requestIdTag).int64(toLong(id)).finish()),
  decode(bytes, onResult) {
    let id = 0n;
    let ttl = 0;
    const reader = new Reader(bytes);
    while (reader.hasMore()) {
      const tag = reader.uint32();
      if (tag === responseIdTag) id = reader.int64();
      else if (tag === responseTtlTag) ttl = reader.ttl();
      else reader.skip(tag);
    }
    onResult(id, ttl * 1_000);
  },
};

/** Field number << 3 | wire type: 0 is a varint, 2 is length-prefixed. A repeated field may arrive in either form. */
const requestPackedIdsTag = (1 << 3) | 2;
const requestIdTag = 1 << 3;
const responsePackedIdsTag = (2 << 3) | 2;
const responsePackedTtlsTag = (3 << 3) | 2;
const responseIdTag = 2 << 3;
const responseTtlTag = 3 << 3;

class Reader {
  readonly #bytes: Uint8Array;
  #offset = 0;
  /** The two halves of the last varint. */
  #low = 0;
  #high = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  hasMore(): boolean {
    return this.#offset < this.#bytes.length;
  }

  uint32(): number {
    this.#varint();
    return this.#low >>> 0;
  }

  int64(): bigint {
    this.#varint();
    if (this.#high === 0) return BigInt(this.#low >>> 0);
    return BigInt.asIntN(64, (BigInt(this.#high >>> 0) << 32n) | BigInt(this.#low >>> 0));
  }

  /** Reads a TTL. A negative TTL also means that the lease is gone, and becomes 0. */
  ttl(): number {
    this.#varint();
    return this.#high < 0 ? 0 : this.#high * 2 ** 32 + (this.#low >>> 0);
  }

  /** Reads a length-prefixed field. */
  packed(read: (end: number) => void): void {
    const length = this.uint32();
    const end = this.#offset + length;
    if (end > this.#bytes.length) throw malformed('a field extends beyond the message');
    read(end);
    if (this.#offset !== end) throw malformed('a number ends beyond its field');
  }

  int64s(into: bigint[], end: number): void {
    while (this.#offset < end) into.push(this.int64());
  }

  ttls(into: number[], end: number): void {
    while (this.#offset < end) into.push(this.ttl());
  }

  /** Skips an unknown field. */
  skip(tag: number): void {
    const wireType = tag & 7;
    if (wireType === 0) {
      this.#varint();
    } else if (wireType === 1) {
      this.#offset += 8;
    } else if (wireType === 5) {
      this.#offset += 4;
    } else if (wireType === 2) {
      this.packed((end) => {
        this.#offset = end;
      });
    } else {
      throw malformed(`wire type ${wireType}`);
    }
    if (this.#offset > this.#bytes.length) throw malformed('a field extends beyond the message');
  }

  #varint(): void {
    let low = 0;
    let high = 0;
    for (let bit = 0; bit < 70; bit += 7) {
      const byte = this.#bytes[this.#offset++];
      if (byte === undefined) throw malformed('truncated varint');
      const part = byte & 0x7f;
      if (bit < 28) low |= part << bit;
      else if (bit === 28) {
        low |= part << 28;
        high = part >>> 4;
      } else high |= part << (bit - 32);
      if (byte < 0x80) {
        this.#low = low;
        this.#high = high;
        return;
      }
    }
    throw malformed('a number has more than ten bytes');
  }
}

function malformed(text: string): CallFailure {
  return new CallFailure(grpcCodes.internal, `malformed keep-alive response: ${text}`, true);
}
