/**
 * Converts int64 and uint64 of the wire. Ids become bigints, as a double would lose bits. Revisions and TTLs become
 * numbers clamped to the safe range; our revisions never come near it, so comparisons with them stay right.
 */
import { high32, int64From, low32, uint64From } from '../../../base/binary/int64.ts';

/** A 64-bit integer as two 32-bit halves, as protobufjs reads and writes it. */
export interface Int64 {
  readonly low: number;
  readonly high: number;
  readonly unsigned: boolean;
}

/** Value of a 64-bit field; a number must be a safe integer. */
export type Int = Int64 | number;

/** Converts losslessly, respecting the field's signedness. */
export function toBigInt(value: Int): bigint {
  if (typeof value === 'number') return BigInt(value);
  return value.unsigned ? uint64From(value.high, value.low) : int64From(value.high, value.low);
}

/** Converts to the nearest safe integer. */
export function toNumber(value: Int): number {
  if (typeof value === 'number') return value;
  const high = value.unsigned ? value.high >>> 0 : value.high | 0;
  const wide = high * 0x1_0000_0000 + (value.low >>> 0);
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, wide));
}

/** Converts losslessly, for encoding as int64 or uint64. */
export function toInt64(value: bigint): Int64 {
  return { low: low32(value), high: high32(value), unsigned: false };
}
