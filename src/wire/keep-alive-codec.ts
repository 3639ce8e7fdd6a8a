/**
 * Reads and writes the messages of keep-alive streams by hand: etcd's with one lease each, and ours with many. Unusual encodings are left
 * to protobufjs, so that all are read alike; a property test compares both.
 */
import { Viewed } from '../base/viewed.ts';
import { FramedMessages } from './framed-messages.ts';
import type { Int } from './int64.ts';
import {
  bytesType,
  halvesFieldSize,
  halvesSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalves,
  putHalvesField,
  putLength,
  putNumberField,
  putVarint,
  varintSize,
  varintSizeMax,
  varintType,
} from './proto-fields.ts';
import { grpcHeadBytes, type Outgoing } from './transport.ts';

/** Takes the id of a lease, as int32 halves. */
export interface IdTaker {
  takeId(hi: number, lo: number): void;
}

/** Answer for one lease: its id in halves, the field `header`, and the TTL. */
export interface Answered {
  readonly hi: number;
  readonly lo: number;
  readonly header: { readonly bytes: Uint8Array };
  ttl: number;
}

const idTag = (1 << 3) | varintType;
const idsTag = (1 << 3) | bytesType;

/** Reads the id of the LeaseKeepAliveRequest in `bytes[from, to)`. `otherwise` decodes unusual encodings. */
export function readKeepAlive(
  bytes: Uint8Array,
  from: number,
  to: number,
  taker: IdTaker,
  otherwise: (bytes: Uint8Array) => Int,
): void {
  if (bytes[from] === idTag && readVarints(bytes, from + 1, to, 1, taker)) return;
  const id = otherwise(bytes.subarray(from, to));
  if (typeof id === 'number') taker.takeId(Math.floor(id / 2 ** 32) | 0, id | 0);
  else taker.takeId(id.high | 0, id.low | 0);
}

/** Reads the ids of a leasehold.v1.KeepAliveRequest. Returns false unless they are one packed field of at most `idsMax`. */
export function readKeepAliveBatch(bytes: Uint8Array, idsMax: number, taker: IdTaker): boolean {
  if (bytes[0] !== idsTag) return false;
  // The length must be in its shortest form and cover the rest of the message.
  const { length } = bytes;
  let start = 2;
  while (start < length && (bytes[start - 1] as number) >= 0x80) start++;
  if (varintSize(length - start) !== start - 1) return false;
  const head = new Uint8Array(start - 1);
  putVarint(head, 0, length - start);
  for (let at = 1; at < start; at++) if (bytes[at] !== head[at - 1]) return false;
  let count = 0;
  for (let at = start; at < length; at++) if ((bytes[at] as number) < 0x80) count++;
  if (count > idsMax || !areVarints(bytes, start)) return false;
  return readVarints(bytes, start, length, count, taker);
}

/** Whether all bytes from `start` on are varints of at most ten bytes. */
function areVarints(bytes: Uint8Array, start: number): boolean {
  let begin = start;
  for (let at = start; at < bytes.length; at++) {
    if ((bytes[at] as number) >= 0x80) continue;
    if (at - begin >= varintSizeMax) return false;
    begin = at + 1;
  }
  return begin === bytes.length;
}

/** Reads `count` varints that must fill the bytes. Otherwise returns false, at the latest before it takes the last. */
function readVarints(bytes: Uint8Array, start: number, end: number, count: number, taker: IdTaker): boolean {
  let at = start;
  for (let read = 1; read <= count; read++) {
    let lo = 0;
    let hi = 0;
    let shift = 0;
    for (;;) {
      if (at >= end || shift > 63) return false;
      const byte = bytes[at++] as number;
      const bits = byte & 0x7f;
      if (shift < 28) lo |= bits << shift;
      else if (shift === 28) {
        lo |= bits << 28;
        hi = bits >>> 4;
      } else hi |= bits << (shift - 32);
      if (byte < 0x80) break;
      shift += 7;
    }
    if (read === count && at !== end) return false;
    taker.takeId(hi, lo);
  }
  return true;
}

/** One LeaseKeepAliveResponse for each answer; `ttl` is in whole seconds. */
export function keepAliveResponses(answers: readonly Answered[]): FramedMessages {
  let bytes = 0;
  for (const { hi, lo, header, ttl } of answers)
    bytes += grpcHeadBytes + header.bytes.length + halvesFieldSize(hi, lo) + numberFieldSize(ttl);
  const messages = new FramedMessages(bytes);
  for (const answer of answers)
    messages.close(putLease(messages.bytes, putCopy(messages.bytes, messages.at, answer.header.bytes), answer));
  return messages;
}

function putLease(bytes: Uint8Array, at: number, { hi, lo, ttl }: Answered): number {
  return putNumberField(bytes, putHalvesField(bytes, at, 2, hi, lo), 3, ttl);
}

/** Room for one response, of six numbers at most, and the header that stands in it. */
const lone = new Viewed(Buffer.alloc(grpcHeadBytes + 2 + 6 * (1 + varintSizeMax)));
let loneHeader: Uint8Array | undefined;

/** Sends the same for one answer without new memory, if `Outgoing.trySend` takes it. Returns whether it has. */
export function trySendKeepAlive(answer: Answered, outgoing: Outgoing): boolean {
  const header = answer.header.bytes;
  if (header !== loneHeader) putCopy(lone.bytes, grpcHeadBytes, header);
  loneHeader = header;
  const end = putLease(lone.bytes, grpcHeadBytes + header.length, answer);
  lone.view.setUint32(1, end - grpcHeadBytes);
  return outgoing.trySend?.(lone.view, end) === true;
}

/** One leasehold.v1.KeepAliveResponse for all answers; `ttl` is in milliseconds. */
export function keepAliveBatchResponse(answers: readonly Answered[], header: Uint8Array): FramedMessages {
  let idBytes = 0;
  let ttlBytes = 0;
  for (const { hi, lo, ttl } of answers) {
    idBytes += halvesSize(hi, lo);
    ttlBytes += varintSize(ttl);
  }
  const messages = new FramedMessages(
    grpcHeadBytes + header.length + lengthFieldSize(idBytes) + lengthFieldSize(ttlBytes),
  );
  const { bytes } = messages;
  let at = putLength(bytes, putCopy(bytes, messages.at, header), 2, idBytes);
  for (const { hi, lo } of answers) at = putHalves(bytes, at, hi, lo);
  at = putLength(bytes, at, 3, ttlBytes);
  for (const { ttl } of answers) at = putVarint(bytes, at, ttl);
  messages.close(at);
  return messages;
}
