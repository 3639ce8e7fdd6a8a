/** Reads the records of LevelDB's logs and of its manifest (LevelDB doc/log_format.md). */
import { maskedCrc32c } from '../crc32c.ts';

const blockBytes = 32 * 1024;
const fragmentHeadBytes = 7;

/**
 * Complete records of one of LevelDB's logs: in one piece (kind 1), or in a first, middle and last one (2, 3, 4).
 * Throws if a requested check fails. Only `everything` rejects an incomplete last record, which may still be on its way to the disk.
 */
export function* recordsOf(
  file: Buffer,
  checks: 'nothing' | 'checksums' | 'everything' = 'nothing',
): Generator<Buffer> {
  let pieces: Buffer[] = [];
  let completeBytes = 0;
  for (let at = 0; at + fragmentHeadBytes <= file.length; at = skipPadding(at)) {
    const kind = file[at + 6] as number;
    const end = at + fragmentHeadBytes + file.readUInt16LE(at + 4);
    if (kind < 1 || kind > 4 || end > file.length) break;
    if (checks !== 'nothing' && maskedCrc32c(file, at + 6, end) !== file.readUInt32LE(at))
      throw new Error(`the checksum at byte ${at} does not match`);
    if (kind <= 2) pieces = [];
    pieces.push(file.subarray(at + fragmentHeadBytes, end));
    at = end;
    if (kind === 2 || kind === 3) continue;
    completeBytes = end;
    yield Buffer.concat(pieces);
  }
  if (checks === 'everything' && completeBytes < file.length)
    throw new Error(`the record at byte ${completeBytes} is incomplete`);
}

/** A fragment's header never spans two blocks. */
function skipPadding(at: number): number {
  const leftInBlock = blockBytes - (at % blockBytes);
  return leftInBlock < fragmentHeadBytes ? at + leftInBlock : at;
}
