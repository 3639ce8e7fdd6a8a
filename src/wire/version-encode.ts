/** Encodes versions as fields with a KeyValue, straight from their blocks. */
import type { KeyVersion } from '../state/key-version.ts';
import { VersionFields } from '../state/version-fields.ts';
import {
  bytesType,
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
  varintType,
} from './proto-fields.ts';

/** Above this length a loop over words is slower than a call into native code. Values that are kept apart are far longer. */
const wordsBytesMax = 768;
/** Numbers below this have a varint that fits a word. */
const shortMax = 2 ** 28;
/** To write a word for such a varint touches up to so many bytes behind it. */
const beyondBytesMax = 3;

/** Of the version that is being measured or written. Not kept over a pause. */
const fields = new VersionFields();

/** Size of the field that holds a version. */
export function versionFieldSize(version: KeyVersion, withValue: boolean): number {
  return lengthFieldSize(sizeOf(fields.read(version), withValue));
}

/** Size of the KeyValue. */
export function sizeOf(of: VersionFields, withValue: boolean): number {
  const valueLength = withValue ? of.valueLength : 0;
  const size = of.keyLength + valueLength + halvesFieldSize(of.leaseHigh, of.leaseLow);
  if (isUsual(of)) {
    const numbers = shortSize(of.createRevision) + shortSize(of.modRevision) + shortSize(of.version);
    return size + 4 + shortSize(of.keyLength) + numbers + (valueLength === 0 ? 0 : 1 + shortSize(valueLength));
  }
  const numbers = numberFieldSize(of.createRevision) + numberFieldSize(of.modRevision) + numberFieldSize(of.version);
  return size + numberFieldSize(of.keyLength) + numbers + numberFieldSize(valueLength);
}

/** Writes a version and returns its end; -1 if there is no room for it. `view` is of `bytes`; what follows `at` there is unused. */
export function putVersion(
  bytes: Buffer,
  view: DataView,
  start: number,
  field: number,
  version: KeyVersion,
  withValue: boolean,
): number {
  const size = sizeOf(fields.read(version), withValue);
  const spareBytes = bytes.length - start - lengthFieldSize(size);
  if (spareBytes < 0) return -1;
  const { keyStart, keyLength } = fields;
  const valueLength = withValue ? fields.valueLength : 0;
  if (spareBytes < beyondBytesMax || !isUsual(fields) || keyLength + valueLength > wordsBytesMax)
    return putFields(bytes, putLength(bytes, start, field, size), version, withValue);
  const from = version.block.view;
  let at = putShort(view, putShort(view, start, (field << 3) | bytesType, size), (1 << 3) | bytesType, keyLength);
  at = copyWords(from, keyStart, keyLength, view, at);
  at = putShort(view, at, (2 << 3) | varintType, fields.createRevision);
  at = putShort(view, at, (3 << 3) | varintType, fields.modRevision);
  at = putShort(view, at, (4 << 3) | varintType, fields.version);
  if (valueLength > 0)
    at = copyWords(
      from,
      keyStart + keyLength,
      valueLength,
      view,
      putShort(view, at, (5 << 3) | bytesType, valueLength),
    );
  return putHalvesField(bytes, at, 6, fields.leaseHigh, fields.leaseLow);
}

/** RangeResponse for a single key: its version if it is shown, and `count`. `header` is a whole field. */
export function keyAnswer(
  header: Uint8Array,
  version: KeyVersion | undefined,
  withValue: boolean,
  count: number,
): Uint8Array {
  const size = version === undefined ? 0 : sizeOf(fields.read(version), withValue);
  const bytes = Buffer.allocUnsafe(
    header.length + (version === undefined ? 0 : lengthFieldSize(size)) + numberFieldSize(count),
  );
  let at = putCopy(bytes, 0, header);
  if (version !== undefined) at = putFields(bytes, putLength(bytes, at, 2, size), version, withValue);
  putNumberField(bytes, at, 4, count);
  return bytes;
}

/** The fields of any version, which `fields` has read. */
function putFields(bytes: Buffer, start: number, version: KeyVersion, withValue: boolean): number {
  let at = putNumbers(bytes, version.copyKey(bytes, putBytesHead(bytes, start, 1, fields.keyLength)), fields);
  if (withValue) at = version.copyValue(bytes, putBytesHead(bytes, at, 5, fields.valueLength));
  return putHalvesField(bytes, at, 6, fields.leaseHigh, fields.leaseLow);
}

/** A put of a key with short numbers, none of them 0. */
function isUsual({ keyLength, createRevision, modRevision, version }: VersionFields): boolean {
  return (
    keyLength > 0 &&
    createRevision > 0 &&
    version > 0 &&
    createRevision <= modRevision &&
    modRevision < shortMax &&
    version < shortMax
  );
}

/** Of a short number above 0: seven bits a byte, and 37 / 256 is a seventh. */
function shortSize(value: number): number {
  return ((38 - Math.clz32(value)) * 37) >>> 8;
}

/** Writes a tag and such a number, without a loop. */
function putShort(view: DataView, at: number, tag: number, value: number): number {
  const size = shortSize(value);
  const bits = (value & 0x7f) | ((value << 1) & 0x7f00) | ((value << 2) & 0x7f_0000) | ((value << 3) & 0x7f00_0000);
  view.setUint8(at, tag);
  view.setInt32(at + 1, bits | (0x80_8080 >>> (32 - 8 * size)), true);
  return at + 1 + size;
}

export function putBytesHead(bytes: Buffer, at: number, field: number, length: number): number {
  return length === 0 ? at : putLength(bytes, at, field, length);
}

export function putNumbers(bytes: Buffer, start: number, of: VersionFields): number {
  let at = putNumberField(bytes, start, 2, of.createRevision);
  at = putNumberField(bytes, at, 3, of.modRevision);
  return putNumberField(bytes, at, 4, of.version);
}

/** Copies eight bytes at a time as doubles, up to the first NaN, whose bits V8 may change. Returns the end of the copy. */
function copyWords(from: DataView, start: number, length: number, to: DataView, at: number): number {
  let i = 0;
  for (; i + 32 <= length; i += 32) {
    const a = from.getFloat64(start + i, true);
    const b = from.getFloat64(start + i + 8, true);
    const c = from.getFloat64(start + i + 16, true);
    const d = from.getFloat64(start + i + 24, true);
    if (Number.isNaN(a) || Number.isNaN(b) || Number.isNaN(c) || Number.isNaN(d)) break;
    to.setFloat64(at + i, a, true);
    to.setFloat64(at + i + 8, b, true);
    to.setFloat64(at + i + 16, c, true);
    to.setFloat64(at + i + 24, d, true);
  }
  for (; i + 4 <= length; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  for (; i < length; i++) to.setInt8(at + i, from.getInt8(start + i));
  return at + length;
}
