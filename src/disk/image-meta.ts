/**
 * Converts the image's meta record to Raft's snapshot metadata. The state machine keeps the configuration as bytes, and Raft knows no
 * image, so both meet here. Index, term and configuration come from the same read as the records.
 */

import type { SnapshotMeta } from '../raft/types.ts';
import { decodeRecord } from '../state/image-records.ts';
import { ImageDamage, UnknownImage } from '../state/image-verifier.ts';
import { Opener } from '../state/opener.ts';
import type { ImageRecord } from '../store/image.ts';
import { decodeMembership } from '../store/membership.ts';

/** Snapshot metadata from an image's first record, which is the meta record, as its key sorts first. */
export function snapshotMetaOfRecord(first: ImageRecord): SnapshotMeta | ImageDamage {
  const bytes = new Opener().open(first);
  if (bytes === undefined) return new ImageDamage('the checksum of the first record does not fit');
  const decoded = decodeRecord(bytes);
  if (typeof decoded === 'string') return new ImageDamage(decoded);
  if (decoded.type === 'unknown') return new UnknownImage(decoded.what);
  if (decoded.type !== 'meta') return new ImageDamage('the meta record is missing');
  const { appliedIndex: index, appliedTerm: term, configuration } = decoded.meta;
  const membership = decodeMembership(configuration);
  if (membership === undefined) return new ImageDamage('the configuration in the meta record cannot be read');
  return { index, term, configuration: membership.configuration };
}
