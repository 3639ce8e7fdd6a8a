/**
 * Reads the segment headers to reject a WAL in an unknown format before it is opened.
 * Invariants (docs/internals/invariants.md): D5 (formats are declared before use).
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from '../../base/binary/crc.ts';
import { unknownFormatMessage } from '../../base/data-format.ts';
import { DataDirError } from '../datadir/error.ts';
import { parseSegmentName, SECTOR_BYTES, WAL_FORMAT } from '../format/wal-segment.ts';

/** Throws a `DataDirError` of kind `format` that names the segment and the release that wrote it. */
export async function checkWalFormat(log: string): Promise<void> {
  for (const name of await readdir(log)) {
    if (parseSegmentName(name) === undefined) continue;
    const format = await readSegmentFormat(join(log, name)).catch(() => undefined);
    if (format === undefined || format === WAL_FORMAT) continue;
    throw new DataDirError('format', join(log, name), unknownFormatMessage('log format', format, WAL_FORMAT));
  }
}

/** The format in a segment's header, if its checksum matches: magic 8, CRC 4, format 4. */
async function readSegmentFormat(path: string): Promise<number | undefined> {
  const file = await open(path, 'r');
  try {
    const header = Buffer.alloc(SECTOR_BYTES);
    await file.read(header, 0, header.length, 0);
    const isValid =
      header.toString('latin1', 0, 8) === 'leaseWAL' && crc32(header.subarray(12)) === header.readUInt32LE(8);
    return isValid ? header.readUInt32LE(12) : undefined;
  } finally {
    await file.close();
  }
}
