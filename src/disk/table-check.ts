/**
 * Checks LevelDB's table files before LevelDB reads them, for two reasons. Our build of LevelDB ignores the checksums of tables. And a
 * flipped bit can trip one of its C++ asserts, which ends the process (measured: `internal_key.size() >= 8`) at every start, so that the
 * member could never repair itself. Owns the parsing of the format up to its checksums (LevelDB doc/table_format.md); the state machine
 * checks the records. Invariant: S2.
 *
 * Logs and manifest need no such check: LevelDB verifies each of their records.
 */
import { join } from 'node:path';
import { maskedCrc32c } from './crc32c.ts';
import { FileReader } from './file-reader.ts';
import { blocksNamedIn, footerBytes } from './level-files/table.ts';
import { type Block, VarintReader } from './level-files/varint-reader.ts';
import { inSlices } from './time-slice.ts';

const magicLow = 0x8b80fb57;
const magicHigh = 0xdb477524;
/** Size of a block's trailer: its type (0: uncompressed, the only one we write) and the masked CRC of block and type. */
const trailerBytes = 5;
/** Bytes to check in one step. */
const stepBytes = 32 * 1024;

/** Some tables of a LevelDB directory. */
export interface TableFiles {
  readonly directory: string;
  readonly names: readonly string[];
}

/** The first damage found in them, in one line, or undefined. */
export async function firstDamage({ directory, names }: TableFiles): Promise<string | undefined> {
  const files = new FileReader(names.map((name) => join(directory, name)));
  for (const name of names) {
    const file = await files.next();
    const what = await inSlices(tableDamageSteps(file));
    if (what !== undefined) return `${name}: ${what}`;
    files.giveBack(file);
  }
  return undefined;
}

/**
 * The damage in a table, or undefined. Ignores a file without the magic number at its end: it is unfinished and LevelDB removes it, or
 * LevelDB refuses it without a crash. Takes steps of about a block.
 */
export function* tableDamageSteps(file: Buffer): Generator<undefined, string | undefined> {
  const end = file.length - footerBytes;
  if (!hasTableMagic(file)) return undefined;
  const footer = new VarintReader(file, end, end + 40);
  const metaIndex = footer.block();
  const index = footer.block();
  if (metaIndex === undefined || index === undefined || !footer.onlyZerosLeft()) return 'its footer cannot be read';
  for (const directory of [index, metaIndex]) {
    const damage = blockDamage(file, directory);
    if (damage !== undefined) return damage;
    const blocks = blocksNamedIn(file, directory);
    if (blocks === undefined) return `the index at byte ${directory.offset} cannot be read`;
    let bytes = 0;
    for (const block of blocks) {
      const inner = blockDamage(file, block);
      if (inner !== undefined) return inner;
      bytes += block.size;
      if (bytes < stepBytes) continue;
      bytes = 0;
      yield;
    }
  }
  return undefined;
}

export function hasTableMagic(file: Buffer): boolean {
  const at = file.length - 8;
  return file.length >= footerBytes && file.readUInt32LE(at) === magicLow && file.readUInt32LE(at + 4) === magicHigh;
}

function blockDamage(file: Buffer, { offset, size }: Block): string | undefined {
  const end = offset + size;
  if (end + trailerBytes > file.length - footerBytes) return `a block at byte ${offset} reaches beyond the file`;
  if (file[end] !== 0) return `the block at byte ${offset} is of a type we do not write`;
  return maskedCrc32c(file, offset, end + 1) === file.readUInt32LE(end + 1)
    ? undefined
    : `the checksum of the block at byte ${offset} does not match`;
}
