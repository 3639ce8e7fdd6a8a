/**
 * Invalidates a backend by deleting its meta record. It then fails verification at startup, and the member requests a snapshot. This is
 * used when the state has diverged although its records are intact.
 * Invariants (docs/internals/invariants.md): D6 (diverged members stop serving).
 */

import type { BackendBatch } from '../../storage/format/backend.ts';
import type { Index } from '../../storage/format/entry.ts';

/** The meta record's key is just the byte that identifies its record type. */
const META_KEY = Uint8Array.of(0);

/** `appliedIndex` is the backend's current index. */
export function invalidationBatch(appliedIndex: Index): BackendBatch {
  return { ops: [{ key: META_KEY, value: undefined }], appliedIndex };
}
