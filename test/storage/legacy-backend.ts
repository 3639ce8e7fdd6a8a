/** Rewrites a backend on disk in its format 2. */

import type { BackendOp, BackendRecord } from '../../src/core/store/backend.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { DiskBackend } from '../../src/storage/backend/backend.ts';
import { toLegacyMeta } from '../core/state/support/legacy-backend.ts';

/** Writes directly to a closed backend. */
export async function writeInto(directory: string, ops: readonly BackendOp[]): Promise<void> {
  const backend = await DiskBackend.open(directory, new Scheduler());
  await new Promise<void>((resolve, reject) => {
    backend.write({ ops, appliedIndex: 0 }, (error) => (error === undefined ? resolve() : reject(error)));
  });
  await backend.close();
}

/** The meta record of a closed backend. */
export async function readMetaRecord(directory: string): Promise<BackendRecord> {
  const backend = await DiskBackend.open(directory, new Scheduler());
  try {
    for await (const [first] of backend.scan()) if (first !== undefined) return first;
    throw new Error(`${directory} is empty`);
  } finally {
    await backend.close();
  }
}

/** Converts the backend to format 2. */
export async function downgradeBackend(directory: string): Promise<void> {
  await writeInto(directory, [toLegacyMeta(await readMetaRecord(directory))]);
}
