/** The filters of a RangeRequest: etcd's bounds on revisions, and our own selection of the keys of locks. */
import { isInQueue } from '../../../proto/lock-key.ts';
import type { Range } from '../commands/command.ts';
import { isLockVersion } from './lock-index.ts';
import type { KeyVersion } from './memory/key-version.ts';

export function isFiltered(range: Range): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (range.lockNameLength !== undefined || range.onlyLockKeys) return true;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

export function passesFilters(range: Range, version: KeyVersion): boolean {
  const { lockNameLength } = range;
  if (lockNameLength !== undefined && !isLockKey(lockNameLength, version)) return false;
  if (range.onlyLockKeys && !isLockVersion(version)) return false;
  const { modRevision, createRevision } = version;
  return (
    modRevision >= range.minModRevision &&
    (range.maxModRevision === 0 || modRevision <= range.maxModRevision) &&
    createRevision >= range.minCreateRevision &&
    (range.maxCreateRevision === 0 || createRevision <= range.maxCreateRevision)
  );
}

function isLockKey(nameLength: number, version: KeyVersion): boolean {
  const isRewritten = version.version > 1;
  return (version.hasLease || isRewritten) && isInQueue(nameLength, version.key, version.lease, isRewritten);
}
