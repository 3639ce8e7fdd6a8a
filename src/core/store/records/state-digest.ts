/**
 * Computes the state digest, the hash that members compare to detect corruption. It adds the hashes of all records
 * (`RecordSum`) to a hash of the counters, which `BackendMeta` describes. It excludes the applied index, so no-op
 * entries do not change it.
 * Invariants: D1 (replicas have identical state).
 */

import { defineLayout } from '../../../base/binary/layout.ts';
import { BACKEND_FORMAT, type BackendMeta, LEGACY_BACKEND_FORMAT } from './meta-record.ts';
import { RecordSum } from './record-sum.ts';

/** The fields of the meta record that the digest covers. */
export type StateCounters = Pick<
  BackendMeta,
  'revision' | 'compactRevision' | 'stamps' | 'sweep' | 'swept' | 'configuration'
>;

/** The numbers are doubles. The configuration follows, in the legacy format at `legacyEnd`. */
const hashedCounters = defineLayout({
  revision: 8,
  compactRevision: 8,
  stamps: 8,
  legacyEnd: 0,
  sweepRevision: 8,
  sweepSub: 8,
  swept: 16,
});

/** Returns 32 hexadecimal digits. `format` selects the formula; the legacy one does not cover compaction or sweeps. */
export function stateDigest(sums: readonly RecordSum[], counters: StateCounters, format = BACKEND_FORMAT): string {
  const total = new RecordSum();
  for (const sum of sums) total.addSum(sum);
  const { revision, compactRevision, stamps, sweep, swept, configuration } = counters;
  const isLegacy = format === LEGACY_BACKEND_FORMAT;
  const headerBytes = isLegacy ? hashedCounters.legacyEnd : hashedCounters.size;
  const bytes = Buffer.alloc(headerBytes + configuration.length);
  bytes.writeDoubleBE(revision, hashedCounters.revision);
  bytes.writeDoubleBE(isLegacy ? 0 : compactRevision, hashedCounters.compactRevision);
  bytes.writeDoubleBE(stamps, hashedCounters.stamps);
  if (!isLegacy) {
    bytes.writeDoubleBE(sweep?.revision ?? 0, hashedCounters.sweepRevision);
    bytes.writeDoubleBE(sweep?.sub ?? 0, hashedCounters.sweepSub);
    bytes.write(swept, hashedCounters.swept, 'hex');
  }
  bytes.set(configuration, headerBytes);
  total.add(bytes, 0, bytes.length);
  return total.hex();
}
