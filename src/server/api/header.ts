/** Builds the ResponseHeader of every response: cluster id, member id, store revision and Raft term. */

import {
  int64FieldSize,
  lengthFieldSize,
  numberFieldSize,
  putInt64Field,
  putLength,
  putNumberField,
  type SplitInt64,
  splitInt64,
} from '../../base/binary/protobuf.ts';
import type { Member } from './member.ts';
import type { Sparse } from './wire/codec.ts';
import { toInt64 } from './wire/int64.ts';
import type { HeaderMessage } from './wire/messages.ts';

/** An encoded `header` field, including tag and length. It is field 1 of every response. */
export interface HeaderField {
  readonly revision: number;
  readonly term: number;
  readonly bytes: Uint8Array;
}

/** Builds headers for one member. Reuses the last encoded header if nothing has changed. */
export class ResponseHeaders {
  readonly #member: Member;
  #last: HeaderField | undefined;

  constructor(member: Member) {
    this.#member = member;
  }

  /** Returns a header with the latest applied revision. */
  now(): Sparse<HeaderMessage> {
    return this.at(this.#member.header().revision);
  }

  /** Returns a header with the revision of a particular read or write. */
  at(revision: number): Sparse<HeaderMessage> {
    const { clusterId, memberId, term } = this.#member.header();
    return { clusterId: toInt64(clusterId), memberId: toInt64(memberId), revision, raftTerm: term };
  }

  /** Returns an encoded header, by default with the latest applied revision. */
  field(atRevision?: number): HeaderField {
    const { clusterId, memberId, revision: newest, term } = this.#member.header();
    const revision = atRevision ?? newest;
    const last = this.#last;
    if (last?.revision === revision && last.term === term) return last;
    const bytes = encodeHeaderField(splitInt64(clusterId), splitInt64(memberId), revision, term);
    this.#last = { revision, term, bytes };
    return this.#last;
  }
}

export function encodeHeaderField(cluster: SplitInt64, member: SplitInt64, revision: number, term: number): Uint8Array {
  const ids = int64FieldSize(cluster.hi, cluster.lo) + int64FieldSize(member.hi, member.lo);
  const size = ids + numberFieldSize(revision) + numberFieldSize(term);
  const bytes = new Uint8Array(lengthFieldSize(size));
  let offset = putLength(bytes, 0, 1, size);
  offset = putInt64Field(bytes, offset, 1, cluster.hi, cluster.lo);
  offset = putInt64Field(bytes, offset, 2, member.hi, member.lo);
  offset = putNumberField(bytes, offset, 3, revision);
  putNumberField(bytes, offset, 4, term);
  return bytes;
}
