/**
 * Verifies the checksums of LevelDB's tables before LevelDB reads them (LevelDB doc/table_format.md). Our build of
 * LevelDB ignores those checksums, and a flipped bit can trip a C++ assertion such as `internal_key.size() >= 8`. That
 * would crash every start, so the member could never repair itself. This file checks only blocks; the state machine
 * verifies their records when it loads them.
 * Invariants: S2 (corrupt data is never used).
 *
 * LevelDB verifies its logs and its manifest itself.
 */

import { join } from 'node:path';
import { defineLayout } from '../../../base/binary/layout.ts';
import { PauseCounter } from '../../../base/steps.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { FileReader } from '../../fs/file-reader.ts';
import { maskedCrc32c } from './crc32c.ts';
import { parseIndexBlock, tableFooter } from './table.ts';
import { type BlockHandle, VarintReader } from './varint-reader.ts';

const magicLow = 0x8b80fb57;
const magicHigh = 0xdb477524;
/** We write only type 0, uncompressed. `crc` covers the block and its type. */
const blockTrailer = defineLayout({ type: 1, crc: 4 });

export interface TableFiles {
  readonly directory: string;
  readonly names: readonly string[];
}

/** Describes the first damage in the tables, if there is any. */
export async function findTableDamage(
  { directory, names }: TableFiles,
  scheduler: Scheduler,
): Promise<string | undefined> {
  const files = new FileReader(names.map((name) => join(directory, name)));
  for (const name of names) {
    const file = await files.next();
    const description = await scheduler.runSteps('background', checkTableInSteps(file));
    if (description !== undefined) return `${name}: ${description}`;
    files.release(file);
  }
  return undefined;
}

/**
 * Describes the damage in a table, if any. A file without the final magic number is ignored: LevelDB either
 * removes it as unfinished or rejects it without crashing.
 */
export function* checkTableInSteps(file: Buffer, stepBytes = 32 * 1024): Generator<undefined, string | undefined> {
  if (!hasTableMagic(file)) return undefined;
  const start = file.length - tableFooter.size;
  const footer = new VarintReader(file, start + tableFooter.handles, start + tableFooter.magicLow);
  const metaIndex = footer.blockHandle();
  const index = footer.blockHandle();
  if (metaIndex === undefined || index === undefined || !footer.isRestZero()) return 'its footer cannot be read';
  for (const indexBlock of [index, metaIndex]) {
    const damage = checkBlock(file, indexBlock);
    if (damage !== undefined) return damage;
    const blocks = parseIndexBlock(file, indexBlock);
    if (blocks === undefined) return `the index at byte ${indexBlock.offset} cannot be read`;
    const pauses = new PauseCounter(stepBytes);
    for (const block of blocks) {
      const blockDamage = checkBlock(file, block);
      if (blockDamage !== undefined) return blockDamage;
      if (pauses.due(block.size)) yield;
    }
  }
  return undefined;
}

export function hasTableMagic(file: Buffer): boolean {
  const offset = file.length - tableFooter.size;
  return (
    offset >= 0 &&
    file.readUInt32LE(offset + tableFooter.magicLow) === magicLow &&
    file.readUInt32LE(offset + tableFooter.magicHigh) === magicHigh
  );
}

function checkBlock(file: Buffer, { offset, size }: BlockHandle): string | undefined {
  const end = offset + size;
  if (end + blockTrailer.size > file.length - tableFooter.size) {
    return `a block at byte ${offset} reaches beyond the file`;
  }
  if (file[end + blockTrailer.type] !== 0) return `the block at byte ${offset} has an unsupported type`;
  return maskedCrc32c(file, offset, end + blockTrailer.crc) === file.readUInt32LE(end + blockTrailer.crc)
    ? undefined
    : `the checksum of the block at byte ${offset} does not match`;
}
