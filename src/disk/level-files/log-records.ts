/** Reads the records of LevelDB's logs and of its manifest (LevelDB doc/log_format.md). */
import { maskedCrc32c } from '../crc32c.ts';

const blockBytes = 32 * 1024;
const fragmentHeadBytes = 7;

/**
 * Complete records of one of LevelDB's logs: in one piece (kind 1), or in a first, middle and last one (2, 3, 4). If
 * `isChecked`, throws at a wrong checksum.
 */
export function* recordsOf(file: Buffer, isChecked = false): Generator<Buffer> {
  let pieces: Buffer[] = [];
  for (let at = 0; at + fragmentHeadBytes <= file.length; ) {
    const leftInBlock = blockBytes - (at % blockBytes);
    const kind = file[at + 6] as number;
    const end = at + fragmentHeadBytes + file.readUInt16LE(at + 4);
    if (leftInBlock < fragmentHeadBytes) {
      at += leftInBlock;
      continue;
    }
    // The last record may still be on its way to the disk.
    if (kind < 1 || kind > 4 || end > file.length) return;
    if (isChecked && maskedCrc32c(file, at + 6, end) !== file.readUInt32LE(at))
      throw new Error(`the checksum at byte ${at} does not match`);
    if (kind <= 2) pieces = [];
    pieces.push(file.subarray(at + fragmentHeadBytes, end));
    if (kind === 1 || kind === 4) yield Buffer.concat(pieces);
    at = end;
  }
}
