/** Sums the sizes of thousands of files without blocking the event loop for long. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { TimeSlice } from '../time-slice.ts';

/** A file whose `stat` fails counts as zero: either LevelDB has removed it, or reading it will report the error. */
export async function totalFileBytes(directory: string, names: readonly string[]): Promise<number> {
  const slice = new TimeSlice();
  let bytes = 0;
  for (const name of names) {
    bytes += fileSize(join(directory, name));
    if (slice.isOver()) await slice.next();
  }
  return bytes;
}

function fileSize(path: string): number {
  try {
    // An asynchronous stat takes several times as long.
    return statSync(path).size;
  } catch {
    return 0;
  }
}
