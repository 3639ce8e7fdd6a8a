/** Encodes versions as fields with a KeyValue, straight from their blocks. */
import { copyWords, wordsBytesMax } from '../base/viewed.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { VersionFields } from '../state/version-fields.ts';
import {
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
} from './proto-fields.ts';
import { smallSize, usualSize } from './usual-version.ts';

/** Of the version that is being measured or written. Not kept over a pause. */
const fields = new VersionFields();

/** Size of the field that holds a version. */
export function versionFieldSize(version: KeyVersion, withValue: boolean): number {
  const size = usualSize(version.block, version.at, withValue);
  return size > 0 ? smallSize(size) + size : lengthFieldSize(sizeOf(fields.read(version), withValue));
}

/** Size of the KeyValue. */
export function sizeOf(of: VersionFields, withValue: boolean): number {
  const numbers = numberFieldSize(of.createRevision) + numberFieldSize(of.modRevision) + numberFieldSize(of.version);
  const bytes = bytesFieldSize(of.keyLength) + (withValue ? bytesFieldSize(of.valueLength) : 0);
  return numbers + bytes + halvesFieldSize(of.leaseHigh, of.leaseLow);
}

/** Writes a version and returns its end; -1 if there is no room for it. `view` is of `bytes`. */
export function putVersion(
  bytes: Buffer,
  view: DataView,
  start: number,
  field: number,
  version: KeyVersion,
  withValue: boolean,
): number {
  const size = sizeOf(fields.read(version), withValue);
  if (lengthFieldSize(size) > bytes.length - start) return -1;
  const { keyStart, keyLength, valueLength } = fields;
  let at = putLength(bytes, start, field, size);
  // Values that are kept apart are far longer.
  if (keyLength + (withValue ? valueLength : 0) > wordsBytesMax) return putFields(bytes, at, version, withValue);
  const from = version.block.view;
  at = copyWords(from, keyStart, keyLength, view, putBytesHead(bytes, at, 1, keyLength));
  at = putNumbers(bytes, at, fields);
  if (withValue) at = copyWords(from, keyStart + keyLength, valueLength, view, putBytesHead(bytes, at, 5, valueLength));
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

function bytesFieldSize(length: number): number {
  return length === 0 ? 0 : lengthFieldSize(length);
}

export function putBytesHead(bytes: Buffer, at: number, field: number, length: number): number {
  return length === 0 ? at : putLength(bytes, at, field, length);
}

export function putNumbers(bytes: Buffer, start: number, of: VersionFields): number {
  let at = putNumberField(bytes, start, 2, of.createRevision);
  at = putNumberField(bytes, at, 3, of.modRevision);
  return putNumberField(bytes, at, 4, of.version);
}
