/** Encodes key versions as KeyValue fields, directly from their blocks. */
import { copyWords, wordCopyBytesMax } from '../../../../base/binary/buffer-view.ts';
import {
  bytesFieldSize,
  int64FieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putInt64Field,
  putLength,
  putNumberField,
} from '../../../../base/binary/protobuf.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';
import { VersionFields } from '../../../../core/store/mvcc/memory/version-fields.ts';

/** Scratch space for the version being measured or written. It must not be relied on across a yield. */
const fields = new VersionFields();

/** Size of the field that holds a version. */
export function versionFieldSize(version: KeyVersion, withValue: boolean): number {
  return lengthFieldSize(versionSize(fields.read(version), withValue));
}

export function versionSize(source: VersionFields, withValue: boolean): number {
  const numbers =
    numberFieldSize(source.createRevision) + numberFieldSize(source.modRevision) + numberFieldSize(source.version);
  const bytes = bytesFieldSize(source.keyLength) + (withValue ? bytesFieldSize(source.valueLength) : 0);
  return numbers + bytes + int64FieldSize(source.leaseHigh, source.leaseLow);
}

/** Writes a version and returns the end offset, or -1 if it does not fit. `view` covers the same memory as `bytes`. */
export function putVersion(
  bytes: Buffer,
  view: DataView,
  start: number,
  field: number,
  version: KeyVersion,
  withValue: boolean,
): number {
  const size = versionSize(fields.read(version), withValue);
  if (lengthFieldSize(size) > bytes.length - start) return -1;
  const { keyStart, keyLength, valueLength } = fields;
  let offset = putLength(bytes, start, field, size);
  // This also covers values stored outside the block, which are far longer.
  if (keyLength + (withValue ? valueLength : 0) > wordCopyBytesMax) return putFields(bytes, offset, version, withValue);
  const from = version.block.view;
  offset = copyWords(from, keyStart, keyLength, view, putBytesPrefix(bytes, offset, 1, keyLength));
  offset = putRevisionFields(bytes, offset, fields);
  if (withValue) {
    offset = copyWords(from, keyStart + keyLength, valueLength, view, putBytesPrefix(bytes, offset, 5, valueLength));
  }
  return putInt64Field(bytes, offset, 6, fields.leaseHigh, fields.leaseLow);
}

/** Encodes the RangeResponse for a single key. `header` is a complete encoded field. */
export function encodeSingleKeyResponse(
  header: Uint8Array,
  version: KeyVersion | undefined,
  withValue: boolean,
  count: number,
): Uint8Array {
  const size = version === undefined ? 0 : versionSize(fields.read(version), withValue);
  const bytes = Buffer.allocUnsafe(
    header.length + (version === undefined ? 0 : lengthFieldSize(size)) + numberFieldSize(count),
  );
  let offset = putCopy(bytes, 0, header);
  if (version !== undefined) offset = putFields(bytes, putLength(bytes, offset, 2, size), version, withValue);
  putNumberField(bytes, offset, 4, count);
  return bytes;
}

/** Writes the KeyValue fields of a version, which must already have been read into `fields`. */
function putFields(bytes: Buffer, start: number, version: KeyVersion, withValue: boolean): number {
  let offset = version.copyKey(bytes, putBytesPrefix(bytes, start, 1, fields.keyLength));
  offset = putRevisionFields(bytes, offset, fields);
  if (withValue) offset = version.copyValue(bytes, putBytesPrefix(bytes, offset, 5, fields.valueLength));
  return putInt64Field(bytes, offset, 6, fields.leaseHigh, fields.leaseLow);
}

export function putBytesPrefix(bytes: Buffer, offset: number, field: number, length: number): number {
  return length === 0 ? offset : putLength(bytes, offset, field, length);
}

export function putRevisionFields(bytes: Buffer, start: number, source: VersionFields): number {
  let offset = putNumberField(bytes, start, 2, source.createRevision);
  offset = putNumberField(bytes, offset, 3, source.modRevision);
  return putNumberField(bytes, offset, 4, source.version);
}
