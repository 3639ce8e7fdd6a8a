/** Ways to damage a file in place, as a failing disk or a careless operator would. */
import { closeSync, openSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../src/base/prng.ts';

const sectorBytes = 512;

export const harms: Readonly<
  Record<'deleted' | 'truncated' | 'bit flipped' | 'sector zeroed', (path: string, prng: Prng) => void>
> = {
  deleted: (path) => rmSync(path),
  truncated: (path, prng) => truncateSync(path, prng.pick([0, offsetIn(readFileSync(path), prng)])),
  'bit flipped': (path, prng) => {
    const bytes = readFileSync(path);
    const at = offsetIn(bytes, prng);
    overwrite(path, at, Uint8Array.of((bytes[at] ?? 0) ^ (1 << prng.below(8))));
  },
  'sector zeroed': (path, prng) => {
    const bytes = readFileSync(path);
    const at = Math.floor(offsetIn(bytes, prng) / sectorBytes) * sectorBytes;
    overwrite(path, at, bytes.subarray(at, at + sectorBytes).fill(0));
  },
};

/** The relative paths of all files below a directory. */
export function filesIn(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.isFile()).sort();
}

/** The offset of a random byte other than zero: most zeros are padding. */
function offsetIn(bytes: Buffer, prng: Prng): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  let at = prng.below(Math.max(1, end));
  while (bytes[at] === 0) at++;
  return at;
}

function overwrite(path: string, at: number, bytes: Uint8Array): void {
  const fd = openSync(path, 'r+');
  try {
    writeSync(fd, bytes, 0, bytes.length, at);
  } finally {
    closeSync(fd);
  }
}
