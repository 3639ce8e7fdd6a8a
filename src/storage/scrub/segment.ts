/**
 * Verifies a segment of an open WAL. Unlike replay at startup, this knows where the log ends, so it detects a damaged
 * last write.
 */
import { stat } from 'node:fs/promises';
import { PauseCounter } from '../../base/steps.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { decodeEntries, decodeGroupHeader } from '../format/wal-group.ts';
import { findDataEnd, PAGE_BYTES, SECTOR_BYTES, segmentKey } from '../format/wal-segment.ts';
import type { ScrubReader } from './reader.ts';

const stepBytes = 128 * 1024;

export interface ExpectedSegment {
  readonly path: string;
  readonly header: Buffer;
  readonly sizeBytes: number;
  /**
   * The offset at which its synced writes end. A `sealed` segment is full and has an end marker; a `spare` is
   * preallocated and empty.
   */
  readonly end: number | 'sealed' | 'spare';
}

/** Describes the first damage, if there is any. Rejects if the file cannot be read. */
export async function findSegmentDamage(
  { path, header, sizeBytes, end }: ExpectedSegment,
  reader: ScrubReader,
  scheduler: Scheduler,
): Promise<string | undefined> {
  const { size } = await stat(path);
  if (size !== sizeBytes) return `it has ${size} bytes instead of ${sizeBytes}`;
  const length = typeof end === 'number' ? end : { sealed: sizeBytes, spare: PAGE_BYTES }[end];
  const bytes = await reader.read(path, length);
  if (!header.equals(bytes.subarray(0, SECTOR_BYTES))) return 'its header is corrupt';
  if (end === 'spare') return findDataEnd(bytes, SECTOR_BYTES) > SECTOR_BYTES ? 'it should be empty' : undefined;
  return scheduler.runSteps('background', verifyGroups(bytes, length));
}

function* verifyGroups(bytes: Buffer, end: number): Generator<undefined, string | undefined> {
  const key = segmentKey(bytes);
  const pauses = new PauseCounter(stepBytes);
  for (let offset = SECTOR_BYTES; offset < end;) {
    const header = decodeGroupHeader(bytes, offset, key);
    if (header?.offset !== offset || decodeEntries(bytes, offset, header) === undefined) {
      return `the write at byte ${offset} is corrupt`;
    }
    if (header.seal) break;
    offset += header.sizeBytes;
    if (pauses.due(header.sizeBytes)) yield;
  }
  return undefined;
}
