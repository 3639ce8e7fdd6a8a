/**
 * Estimates from the backend's records how much memory the state will need. If the state does not fit, startup fails
 * with an error before the system kills the process for lack of memory. Changes nothing on disk.
 */

import { readdir } from 'node:fs/promises';
import type { BackendRecord, RecordOrPack } from '../../core/store/backend.ts';
import { versionQuotaBytes } from '../../core/store/quota.ts';
import { RecordChecker } from '../../core/store/records/record-checker.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import { readVersion } from '../../core/store/records/version-record.ts';
import { availableMemory } from '../../platform/memory.ts';
import type { DiskBackend } from '../../storage/backend/backend.ts';
import { visitRecords } from '../../storage/backend/load.ts';
import { totalFileBytes } from '../../storage/fs/file-sizes.ts';
import { fitsInMemory } from '../process/memory.ts';
import { StartupError } from '../startup-error.ts';

/** Upper bound on memory per byte on disk. A backend with only short, new keys reaches it. */
const memoryPerDiskByteMax = 2;

type ScannableBackend = Pick<DiskBackend, 'directory' | 'scan' | 'scheduler'> & {
  readonly level: Pick<DiskBackend['level'], 'readTables'>;
};

/** Returns bytes. Skips leases, which are small, and unreadable records, which the load will report. */
export async function estimateMemory(backend: Omit<ScannableBackend, 'directory'>): Promise<number> {
  const checker = new RecordChecker();
  let bytes = 0;
  const add = (record: BackendRecord): boolean => {
    const verified = checker.verify(record);
    const version = verified === undefined ? undefined : readVersion(verified);
    if (version !== undefined) bytes += versionQuotaBytes + version.keyLength + version.valueLength;
    return true;
  };
  const addAll = (stored: RecordOrPack): boolean => unpackRecords([stored]).every(add);
  if (await backend.level.readTables((all) => visitRecords(all, addAll, backend.scheduler))) {
    return bytes;
  }
  // LevelDB's table files could not be read directly, so start over with a scan.
  bytes = 0;
  for await (const chunk of backend.scan()) chunk.forEach(add);
  return bytes;
}

/** Throws a `StartupError` if the state does not fit in the available memory. */
export async function checkFitsInMemory(backend: ScannableBackend, availableBytes = availableMemory()): Promise<void> {
  const bytesOnDisk = await totalFileBytes(backend.directory, await readdir(backend.directory), backend.scheduler);
  // This is almost always true, and avoids reading all records twice.
  if (fitsInMemory(bytesOnDisk * memoryPerDiskByteMax, availableBytes)) return;
  const bytes = await estimateMemory(backend);
  // Unlike `fitsInMemory`, require no spare memory: a member that rejects writes for lack of memory must still be able
  // to restart.
  if (bytes <= availableBytes) return;
  const [neededMb, availableMb] = [bytes, availableBytes].map((each) => Math.ceil(each / 1024 / 1024));
  const remedy = 'stop other programs, or add memory to this host or container';
  throw new StartupError(
    `${backend.directory}: the state needs ${neededMb} MB of memory, but only ${availableMb} MB are available; ${remedy}`,
  );
}
