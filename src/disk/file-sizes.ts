/** The sizes of an image's files, which may be thousands. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { TimeSlice } from './time-slice.ts';

/** Of all these files together. One that cannot be looked at counts nothing: LevelDB has removed it, or its reader reports it. */
export async function bytesOfFiles(directory: string, names: readonly string[]): Promise<number> {
  const slice = new TimeSlice();
  let bytes = 0;
  for (const name of names) {
    bytes += sizeOf(join(directory, name));
    if (slice.isOver()) await slice.next();
  }
  return bytes;
}

function sizeOf(path: string): number {
  try {
    // Through libuv's threads it would take several times as long.
    return statSync(path).size;
  } catch {
    return 0;
  }
}
