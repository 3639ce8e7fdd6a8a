/**
 * Computes the state digest, the hash that members compare to detect corruption. It adds the hashes of all records (`RecordSum`) to a hash
 * of the counters, which `BackendMeta` describes. It excludes the applied index, so no-op entries do not change it.
 * Invariants (docs/internals/invariants.md): D1 (replicas have identical state).
 */

import { BACKEND_FORMAT, type BackendMeta, LEGACY_BACKEND_FORMAT } from './meta-record.ts';
import { RecordSum } from './record-sum.ts';

/**
 * The fields of the meta record that the digest covers. `stamps` is the last version number given to a lease. `sweep` is how far the
 * removal of compacted key versions has progressed, and `swept` is the sum of the hashes of those removed.
 */
export type StateCounters = Pick<
  BackendMeta,
  'revision' | 'compactRevision' | 'stamps' | 'sweep' | 'swept' | 'configuration'
>;

/** Returns 32 hexadecimal digits. `format` selects the formula; the legacy format does not cover compaction or sweeps. */
export function stateDigest(sums: readonly RecordSum[], counters: StateCounters, format = BACKEND_FORMAT): string {
  const total = new RecordSum();
  for (const sum of sums) total.addSum(sum);
  const { revision, compactRevision, stamps, sweep, swept, configuration } = counters;
  const isLegacy = format === LEGACY_BACKEND_FORMAT;
  const headerBytes = isLegacy ? 24 : 56;
  const bytes = Buffer.alloc(headerBytes + configuration.length);
  bytes.writeDoubleBE(revision, 0);
  bytes.writeDoubleBE(isLegacy ? 0 : compactRevision, 8);
  bytes.writeDoubleBE(stamps, 16);
  if (!isLegacy) {
    bytes.writeDoubleBE(sweep?.revision ?? 0, 24);
    bytes.writeDoubleBE(sweep?.sub ?? 0, 32);
    bytes.write(swept, 40, 'hex');
  }
  bytes.set(configuration, headerBytes);
  total.add(bytes, 0, bytes.length);
  return total.hex();
}
