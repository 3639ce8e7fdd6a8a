/**
 * Converts int64 and uint64 of the wire. Ids become bigints, as a double would lose bits. Revisions and TTLs become numbers clamped to the
 * safe range; our revisions never come near it, so comparisons with them stay right.
 */
import { highOf, int64From, lowOf, uint64From } from '../base/halves.ts';

/** A 64-bit integer as two 32-bit halves, as protobufjs reads and writes it. */
export interface Int64 {
  readonly low: number;
  readonly high: number;
  readonly unsigned: boolean;
}

/** Value of a 64-bit field; a number must be a safe integer. */
export type Int = Int64 | number;

/** Keeps every bit, signed or unsigned as the field is. */
export function bigintOf(value: Int): bigint {
  if (typeof value === 'number') return BigInt(value);
  return value.unsigned ? uint64From(value.high, value.low) : int64From(value.high, value.low);
}

/** The nearest safe integer. */
export function numberOf(value: Int): number {
  if (typeof value === 'number') return value;
  const high = value.unsigned ? value.high >>> 0 : value.high | 0;
  const wide = high * 0x1_0000_0000 + (value.low >>> 0);
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, wide));
}

/** For encoding as int64 or uint64; keeps every bit. */
export function int64Of(value: bigint): Int64 {
  return { low: lowOf(value), high: highOf(value), unsigned: false };
}
