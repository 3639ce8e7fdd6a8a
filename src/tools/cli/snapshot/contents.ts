/**
 * Verifies and summarizes a snapshot file. A file in etcd's format is counted and hashed as `etcdutl snapshot status`
 * does it. A file in the legacy format (docs/internals/formats.md) has the summary in its header.
 */
import { randomInt } from 'node:crypto';
import { emptyBytes } from '../../../base/bytes.ts';
import {
  parseSnapshotHeader,
  snapshotBlockBytes,
  snapshotBodyBytes,
  snapshotHashBytes,
} from '../../../base/snapshot-header.ts';
import { crc32c } from '../../../storage/backend/leveldb/crc32c.ts';
import { NewestChanges } from '../../../storage/format/bbolt/newest-changes.ts';
import { EtcdFile, EtcdFileError, isEtcdFile } from '../../../storage/format/bbolt/reader.ts';
import { originItem, readKeyValue, readRevisionKey } from '../../../storage/format/bbolt/records.ts';
import { hasHash, type OpenFile, openFile, verifyHash } from '../../../storage/snapshot/open-file.ts';
import { Exit, exitCodes, generalError } from '../exit.ts';

export interface SnapshotContents {
  readonly hash: number;
  readonly revision: number;
  /** The number of live keys, or of key versions in the legacy format. */
  readonly totalKey: number;
  readonly totalSize: number;
}

/** etcdctl exits with 5 for every failed save. */
export function snapshotError(message: string): Exit {
  return new Exit(exitCodes.interrupted, message);
}

/**
 * Throws an `Exit` if the file at `path` does not end with the SHA-256 of the rest. The error calls the file `name`.
 */
export function checkHash(path: string, name: string): void {
  const file = openFile(path);
  try {
    if (!hasHash(file)) {
      throw snapshotError(`${name}: ${file.length} bytes are not a complete snapshot; was the connection lost?`);
    }
    if (!verifyHash(file)) throw snapshotError(`${name}: SHA-256 mismatch`);
  } finally {
    file.close();
  }
}

/** Throws an `Exit` if the file is missing, is not a snapshot, or is corrupt. */
export function inspectSnapshot(path: string): SnapshotContents {
  let file: OpenFile;
  try {
    file = openFile(path);
  } catch (error) {
    throw generalError((error as Error).message);
  }
  try {
    if (!isEtcdFile(file)) return inspectLegacySnapshot(file);
    // A plain copy of etcd's database has no hash.
    if (hasHash(file) && !verifyHash(file)) throw snapshotError(`${path}: SHA-256 mismatch`);
    return inspectEtcdSnapshot(file);
  } catch (error) {
    if (error instanceof EtcdFileError) throw generalError(`${path}: the file is corrupt: ${error.message}`);
    throw error;
  } finally {
    file.close();
  }
}

/** Identifies the history of a snapshot. It is '' if the snapshot names none, and undefined if it is unreadable. */
export function readOrigin(path: string): string | undefined {
  let file: OpenFile | undefined;
  try {
    file = openFile(path);
    if (!isEtcdFile(file)) return undefined;
    const items = [...new EtcdFile(file).items('meta')];
    return items.find(({ key }) => key.toString() === originItem)?.value.toString('hex') ?? '';
  } catch {
    return undefined;
  } finally {
    file?.close();
  }
}

function inspectEtcdSnapshot(file: OpenFile): SnapshotContents {
  const etcd = new EtcdFile(file);
  const keys = new NewestChanges(randomInt(2 ** 32));
  let [hash, revision] = [0, 0];
  const add = (bytes: Buffer): void => {
    hash = crc32c(bytes, 0, bytes.length, hash);
  };
  for (const bucket of etcd.buckets) {
    add(Buffer.from(bucket, 'latin1'));
    for (const { key, value } of etcd.items(bucket)) {
      add(key);
      add(value);
      const change = bucket === 'key' ? readRevisionKey(key) : undefined;
      if (change === undefined) continue;
      revision = change.revision;
      keys.record(readKeyValue(value)?.key ?? emptyBytes, change.isDeletion ? 'deletion' : 0);
    }
  }
  const totalSize = file.length - (hasHash(file) ? snapshotHashBytes : 0);
  return { hash, revision, totalKey: keys.keyCount, totalSize };
}

function inspectLegacySnapshot(file: OpenFile): SnapshotContents {
  const header = parseSnapshotHeader(file.read(0, Math.min(snapshotBlockBytes, file.length)).toString('latin1'));
  if (typeof header === 'string') throw generalError(`${file.path}: ${header}`);
  const totalSize = snapshotBodyBytes(header.bytes);
  const length = totalSize + snapshotHashBytes;
  if (file.length !== length) throw generalError(`${file.path}: expected ${length} bytes, found ${file.length}`);
  if (!verifyHash(file)) throw snapshotError(`${file.path}: SHA-256 mismatch`);
  return {
    hash: Number.parseInt(header.digest.slice(0, 8), 16),
    revision: header.revision,
    totalKey: header.versions,
    totalSize,
  };
}
