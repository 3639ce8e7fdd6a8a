/** Creates a temporary directory that is removed when the test finishes. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export async function scratchDirectory(): Promise<string> {
  // Imported lazily, because mutation runs load this file outside vitest.
  const { onTestFinished } = await import('vitest');
  const directory = await mkdtemp(join(tmpdir(), 'leasehold-disk-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  return directory;
}
