/**
 * A backend record whose value directly follows its key in one buffer, so that it can be read and checksummed without
 * copies or extra views.
 */

import type { BufferView } from '../../../base/binary/buffer-view.ts';
import type { BackendRecord, RecordOrPack } from '../backend.ts';
import { RecordPack } from './record-pack.ts';

export class ContiguousRecord implements BackendRecord {
  readonly buffer: BufferView;
  /** The record is `buffer.bytes[start, end)`. */
  readonly start: number;
  readonly end: number;
  readonly keyLength: number;

  constructor(buffer: BufferView, start: number, keyLength: number, end: number) {
    this.buffer = buffer;
    this.start = start;
    this.end = end;
    this.keyLength = keyLength;
  }

  get key(): Buffer {
    return this.buffer.subarray(this.start, this.start + this.keyLength);
  }

  get value(): Buffer {
    return this.buffer.subarray(this.start + this.keyLength, this.end);
  }

  /** The key followed by the value. */
  get bytes(): Buffer {
    return this.buffer.subarray(this.start, this.end);
  }
}

/** Returns the total size of the keys and values. */
export function recordsByteLength(item: RecordOrPack): number {
  const isContiguous = item instanceof ContiguousRecord || item instanceof RecordPack;
  return isContiguous ? item.end - item.start : item.key.length + item.value.length;
}

export function countRecords(item: RecordOrPack): number {
  return item instanceof RecordPack ? item.count : 1;
}
