/**
 * Encodes the load generator's requests as length-prefixed protobuf, and parses just enough of the responses to check them. Lease ids stay
 * encoded.
 */

export const paths = {
  grant: '/etcdserverpb.Lease/LeaseGrant',
  keepAlive: '/etcdserverpb.Lease/LeaseKeepAlive',
  put: '/etcdserverpb.KV/Put',
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  watch: '/etcdserverpb.Watch/Watch',
  status: '/etcdserverpb.Maintenance/Status',
  moveLeader: '/etcdserverpb.Maintenance/MoveLeader',
};

const varintType = 0;
const bytesType = 2;

export function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  return Buffer.from([...bytes, rest]);
}

export const int = (field: number, value: number): Buffer => int64(field, varint(value));
const int64 = (field: number, value: Buffer): Buffer => Buffer.concat([varint(8 * field + varintType), value]);
export const bytes = (field: number, value: Buffer): Buffer =>
  Buffer.concat([varint(8 * field + bytesType), varint(value.length), value]);

/** Adds gRPC's length prefix. */
export function framed(...parts: Buffer[]): Buffer {
  const prefix = Buffer.alloc(5);
  const message = Buffer.concat(parts);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

const put = (key: Buffer, value: Buffer, lease?: Buffer): Buffer =>
  Buffer.concat([bytes(1, key), bytes(2, value), lease === undefined ? Buffer.alloc(0) : int64(3, lease)]);

export const requests = {
  grant: (ttlSeconds: number): Buffer => framed(int(1, ttlSeconds)),
  grantWithId: (ttlSeconds: number, id: number): Buffer => framed(int(1, ttlSeconds), int(2, id)),
  keepAlive: (lease: Buffer): Buffer => framed(int64(1, lease)),
  keepAliveById: (id: number): Buffer => framed(int(1, id)),
  put: (key: Buffer, value: Buffer, lease?: Buffer): Buffer => framed(put(key, value, lease)),
  putWithLeaseId: (key: Buffer, value: Buffer, id: number): Buffer => framed(put(key, value, varint(id))),
  putAll: (keys: readonly Buffer[], value: Buffer): Buffer =>
    framed(...keys.map((key) => bytes(2, bytes(2, put(key, value))))),
  range: (key: Buffer): Buffer => framed(bytes(1, key)),
  serializableRange: (key: Buffer): Buffer => framed(bytes(1, key), int(7, 1)),
  /** A lock as etcd's clients take it: puts the key under the lease if it does not exist, else reads it. */
  lock: (key: Buffer, value: Buffer, lease: Buffer): Buffer =>
    framed(
      bytes(1, Buffer.concat([int(2, 1), bytes(3, key), int(5, 0)])),
      bytes(2, bytes(2, put(key, value, lease))),
      bytes(3, bytes(1, bytes(1, key))),
    ),
  /** Watches from now, or from an earlier revision. */
  watch: (key: Buffer, rangeEnd: Buffer, revision = 0): Buffer =>
    framed(bytes(1, Buffer.concat([bytes(1, key), bytes(2, rangeEnd), int(3, revision)]))),
  status: (): Buffer => framed(),
  moveLeader: (member: Buffer): Buffer => framed(int64(1, member)),
};

/** Iterates over the fields of a message. `from` and `to` delimit the bytes of the field, or of its varint. */
export class Fields {
  #bytes: Buffer = Buffer.alloc(0);
  #next = 0;
  #end = 0;
  number = 0;
  from = 0;
  to = 0;

  reset(message: Buffer, from: number, to: number): this {
    this.#bytes = message;
    this.#next = from;
    this.#end = to;
    return this;
  }

  next(): boolean {
    if (this.#next >= this.#end) return false;
    const tag = this.#varint();
    this.number = tag >>> 3;
    if ((tag & 7) === varintType) {
      this.from = this.#next;
      while ((this.#bytes[this.#next++] as number) >= 0x80);
    } else if ((tag & 7) === bytesType) {
      const length = this.#varint();
      this.from = this.#next;
      this.#next += length;
    } else throw new Error(`a response with a field of type ${tag & 7}`);
    this.to = this.#next;
    return true;
  }

  /** Moves to the next field with that number. */
  find(number: number): boolean {
    while (this.next()) if (this.number === number) return true;
    return false;
  }

  /** The value of a varint field. */
  varint(): number {
    this.#next = this.from;
    return this.#varint();
  }

  #varint(): number {
    const first = this.#bytes[this.#next] as number;
    if (first >= 0x80) return this.#longVarint();
    this.#next++;
    return first;
  }

  #longVarint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const octet = this.#bytes[this.#next++] as number;
      value += (octet & 0x7f) * scale;
      if (octet < 0x80) return value;
    }
  }
}

const outer = new Fields();
const inner = new Fields();
const innermost = new Fields();

/** The id in a LeaseGrant response. */
export function grantedId(message: Buffer, from: number, to: number): Buffer | undefined {
  return outer.reset(message, from, to).find(2) ? Buffer.from(message.subarray(outer.from, outer.to)) : undefined;
}

/** The term in a response header. */
export function readTerm(message: Buffer): number {
  if (!outer.reset(message, 0, message.length).find(1)) return 0;
  return inner.reset(message, outer.from, outer.to).find(4) ? inner.varint() : 0;
}

/** Fields of a Status response. */
export interface Status {
  readonly member: Buffer;
  readonly term: number;
  readonly isLeader: boolean;
}

export function readStatus(message: Buffer): Status {
  let member: Buffer = Buffer.alloc(0);
  let leader: Buffer = member;
  outer.reset(message, 0, message.length);
  while (outer.next()) {
    if (outer.number === 4) leader = message.subarray(outer.from, outer.to);
    if (outer.number === 1 && inner.reset(message, outer.from, outer.to).find(2))
      member = message.subarray(inner.from, inner.to);
  }
  return { member, term: readTerm(message), isLeader: member.length > 0 && member.equals(leader) };
}

/** The id in a LeaseKeepAlive response. The caller must have chosen a safe integer. */
export function renewedId(message: Buffer, from: number, to: number): number {
  return outer.reset(message, from, to).find(2) ? outer.varint() : 0;
}

/** Whether a LeaseKeepAlive response has a positive TTL. */
export function hasPositiveTtl(message: Buffer, from: number, to: number): boolean {
  // 0 is not sent, and -1 takes ten bytes.
  return outer.reset(message, from, to).find(3) && outer.to - outer.from < 10;
}

/** Whether a Range response contains a key. */
export function hasKey(message: Buffer, from: number, to: number): boolean {
  return outer.reset(message, from, to).find(2);
}

/** Whether a Txn response reports success. */
export function succeeded(message: Buffer, from: number, to: number): boolean {
  return outer.reset(message, from, to).find(2);
}

/** Calls `visit` with each deleted key. Returns whether the response confirms a new watcher. */
export function forEachDeletedKey(message: Buffer, from: number, to: number, visit: (key: string) => void): boolean {
  let created = false;
  outer.reset(message, from, to);
  while (outer.next()) {
    if (outer.number === 3) created = true;
    // Puts have no type field, as 0 is not sent.
    if (outer.number !== 11 || !inner.reset(message, outer.from, outer.to).find(1)) continue;
    if (!inner.find(2) || !innermost.reset(message, inner.from, inner.to).find(1)) continue;
    visit(message.toString('latin1', innermost.from, innermost.to));
  }
  return created;
}

/** Calls `visit` with the offset of each put's value. Returns whether the response confirms a new watcher. */
export function forEachPutValue(
  message: Buffer,
  from: number,
  to: number,
  visit: (valueOffset: number) => void,
): boolean {
  let created = false;
  outer.reset(message, from, to);
  while (outer.next()) {
    if (outer.number === 3) created = true;
    if (outer.number !== 11 || !inner.reset(message, outer.from, outer.to).find(2)) continue;
    if (innermost.reset(message, inner.from, inner.to).find(5)) visit(innermost.from);
  }
  return created;
}
