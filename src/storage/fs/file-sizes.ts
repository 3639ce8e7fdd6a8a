/** Sums the sizes of thousands of files without blocking the event loop for long. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Scheduler } from '../../platform/scheduler.ts';

/** A file whose `stat` fails counts as zero: either LevelDB has removed it, or reading it will report the error. */
export async function totalFileBytes(
  directory: string,
  names: readonly string[],
  scheduler: Scheduler,
): Promise<number> {
  let bytes = 0;
  for (const name of names) {
    bytes += fileSize(join(directory, name));
    await scheduler.pause();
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
