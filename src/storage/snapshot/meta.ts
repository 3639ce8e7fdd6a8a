/**
 * Converts the backend's meta record to Raft's snapshot metadata, so that the index, term and configuration come from
 * the same read as the records.
 */

import { decodeMembership } from '../../core/raft/confchange/membership.ts';
import type { SnapshotMeta } from '../../core/raft/types.ts';
import type { BackendRecord } from '../../core/store/backend.ts';
import { RecordChecker } from '../../core/store/records/record-checker.ts';
import { decodeRecord } from '../../core/store/records/records.ts';
import { BackendCorruption, UnsupportedBackend } from '../../core/store/records/verifier.ts';

/** Decodes a backend's first record, which is the meta record because its key sorts first. */
export function decodeSnapshotMeta(first: BackendRecord): SnapshotMeta | BackendCorruption {
  const verified = new RecordChecker().verify(first);
  if (verified === undefined) return new BackendCorruption('the checksum of the first record does not match');
  const decoded = decodeRecord(verified);
  if (typeof decoded === 'string') return new BackendCorruption(decoded);
  if (decoded.type === 'unknown') return new UnsupportedBackend(decoded.message);
  if (decoded.type !== 'meta') return new BackendCorruption('the meta record is missing');
  const { appliedIndex: index, appliedTerm: term, configuration } = decoded.meta;
  const membership = decodeMembership(configuration);
  if (membership === undefined) return new BackendCorruption('the configuration in the meta record cannot be read');
  return { index, term, configuration: membership.configuration };
}
