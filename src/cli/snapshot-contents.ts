/**
 * What is in a snapshot file: one in etcd's format, counted and hashed as `etcdutl snapshot status` does, or one in the format of release
 * 0.1.0 (formats.md), whose head says it.
 */
import { randomInt } from 'node:crypto';
import { emptyBytes } from '../base/bytes.ts';
import { readSnapshotHead, snapshotBlockBytes, snapshotBodyBytes, snapshotHashBytes } from '../base/snapshot-head.ts';
import { crc32c } from '../disk/crc32c.ts';
import { hasHash, isHashed, type OpenFile, openFile } from '../disk/open-file.ts';
import { NewestChanges } from '../etcd-file/newest-changes.ts';
import { EtcdFile, EtcdFileDamage, isEtcdFile } from '../etcd-file/reader.ts';
import { readKeyValue, readRevisionKey } from '../etcd-file/records.ts';
import { Exit, exitCodes } from './exit.ts';

export interface SnapshotContents {
  readonly hash: number;
  readonly revision: number;
  /** Keys with a value; in the format of 0.1.0, versions of keys. */
  readonly totalKey: number;
  readonly totalSize: number;
}

/** etcdctl exits with 5 for every failed save. */
export function failure(message: string): Exit {
  return new Exit(exitCodes.interrupted, message);
}

/** Throws an `Exit` if the file at `path` does not end with the SHA-256 of the rest. `name` is its name in the error. */
export function checkHash(path: string, name: string): void {
  const file = openFile(path);
  try {
    if (!hasHash(file))
      throw failure(`${name}: ${file.length} bytes are not a whole snapshot; was the connection cut?`);
    if (!isHashed(file)) throw failure(`${name}: its SHA-256 does not fit`);
  } finally {
    file.close();
  }
}

/** Throws an `Exit` if the file is none, or is damaged. */
export function contentsOf(path: string): SnapshotContents {
  let file: OpenFile;
  try {
    file = openFile(path);
  } catch (error) {
    throw new Exit(exitCodes.error, (error as Error).message);
  }
  try {
    if (!isEtcdFile(file)) return ownContents(file);
    // A copy of etcd's database has none.
    if (hasHash(file) && !isHashed(file)) throw failure(`${path}: its SHA-256 does not fit`);
    return etcdContents(file);
  } catch (error) {
    if (error instanceof EtcdFileDamage) throw new Exit(exitCodes.error, `${path}: it is damaged: ${error.message}`);
    throw error;
  } finally {
    file.close();
  }
}

function etcdContents(file: OpenFile): SnapshotContents {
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
      keys.note(readKeyValue(value)?.key ?? emptyBytes, change.isDeletion ? 'deletion' : 0);
    }
  }
  const totalSize = file.length - (hasHash(file) ? snapshotHashBytes : 0);
  return { hash, revision, totalKey: keys.keyCount, totalSize };
}

function ownContents(file: OpenFile): SnapshotContents {
  const head = readSnapshotHead(file.read(0, Math.min(snapshotBlockBytes, file.length)).toString('latin1'));
  if (typeof head === 'string') throw new Exit(exitCodes.error, `${file.path}: ${head}`);
  const totalSize = snapshotBodyBytes(head.bytes);
  const length = totalSize + snapshotHashBytes;
  if (file.length !== length)
    throw new Exit(exitCodes.error, `${file.path}: it has ${file.length} bytes, and must have ${length}`);
  if (!isHashed(file)) throw failure(`${file.path}: its SHA-256 does not fit`);
  return {
    hash: Number.parseInt(head.digest.slice(0, 8), 16),
    revision: head.revision,
    totalKey: head.versions,
    totalSize,
  };
}
