/** Reads the records of LevelDB's logs and of its manifest (LevelDB doc/log_format.md). */
import { defineLayout } from '../../../base/binary/layout.ts';
import { maskedCrc32c } from './crc32c.ts';

const blockBytes = 32 * 1024;
/** `crc` covers `kind` and the data that follows. */
const fragmentHeader = defineLayout({ crc: 4, length: 2, kind: 1 });
/** A record is one full fragment, or a first fragment, any number of middle ones, and a last one. */
const kinds = { full: 1, first: 2, middle: 3, last: 4 } as const;

/**
 * Yields the complete records of a LevelDB log, up to the first fragment that is cut off or has an unknown type.
 * `checksums` throws on a mismatch, and on an unknown type unless only zeros follow, as in space that is allocated but
 * not yet written. `everything` also throws if bytes follow the last complete record, so use it only while LevelDB is
 * not writing the file.
 */
export function* readLogRecords(
  file: Buffer,
  checks: 'nothing' | 'checksums' | 'everything' = 'nothing',
): Generator<Buffer> {
  let fragments: Buffer[] = [];
  let completeBytes = 0;
  for (let offset = 0; offset + fragmentHeader.size <= file.length; offset = skipPadding(offset)) {
    const kind = file[offset + fragmentHeader.kind] as number;
    const end = offset + fragmentHeader.size + file.readUInt16LE(offset + fragmentHeader.length);
    const isKnown = kind >= kinds.full && kind <= kinds.last;
    if (!isKnown && checks !== 'nothing' && file.subarray(offset).some((byte) => byte !== 0)) {
      throw new Error(`the fragment at byte ${offset} has the unknown type ${kind}`);
    }
    if (!isKnown || end > file.length) break;
    if (
      checks !== 'nothing' &&
      maskedCrc32c(file, offset + fragmentHeader.kind, end) !== file.readUInt32LE(offset + fragmentHeader.crc)
    ) {
      throw new Error(`the checksum at byte ${offset} does not match`);
    }
    if (kind === kinds.full || kind === kinds.first) fragments = [];
    fragments.push(file.subarray(offset + fragmentHeader.size, end));
    offset = end;
    if (kind === kinds.first || kind === kinds.middle) continue;
    completeBytes = end;
    yield Buffer.concat(fragments);
  }
  if (checks === 'everything' && completeBytes < file.length) {
    throw new Error(`the record at byte ${completeBytes} is incomplete`);
  }
}

/** A fragment's header never spans two blocks. */
function skipPadding(offset: number): number {
  const leftInBlock = blockBytes - (offset % blockBytes);
  return leftInBlock < fragmentHeader.size ? offset + leftInBlock : offset;
}
