/** Ways to damage a file in place, as a failing disk or a careless operator would. */
import { closeSync, openSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../../src/base/prng.ts';

const sectorBytes = 512;

export const fileFaults: Readonly<
  Record<'deleted' | 'truncated' | 'bit flipped' | 'sector zeroed', (path: string, prng: Prng) => void>
> = {
  deleted: (path) => rmSync(path),
  truncated: (path, prng) => truncateSync(path, prng.pick([0, pickOffset(readFileSync(path), prng)])),
  'bit flipped': (path, prng) => {
    const bytes = readFileSync(path);
    const offset = pickOffset(bytes, prng);
    overwrite(path, offset, Uint8Array.of((bytes[offset] ?? 0) ^ (1 << prng.below(8))));
  },
  'sector zeroed': (path, prng) => {
    const bytes = readFileSync(path);
    const offset = Math.floor(pickOffset(bytes, prng) / sectorBytes) * sectorBytes;
    overwrite(path, offset, bytes.subarray(offset, offset + sectorBytes).fill(0));
  },
};

/** The relative paths of all files below a directory. */
export function listFiles(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.isFile()).sort();
}

/** The offset of a random byte other than zero: most zeros are padding. */
function pickOffset(bytes: Buffer, prng: Prng): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  let offset = prng.below(Math.max(1, end));
  while (bytes[offset] === 0) offset++;
  return offset;
}

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const fd = openSync(path, 'r+');
  try {
    writeSync(fd, bytes, 0, bytes.length, offset);
  } finally {
    closeSync(fd);
  }
}
