/**
 * Rejects a generation (a WAL and its backend) that contains an unknown format. This runs before the backend and the WAL are opened,
 * because opening writes to both. Another release can read such data, so not a byte of it may change.
 * Invariants (docs/internals/invariants.md): D5 (formats are declared before use), S7 (data is kept until durably replaced).
 */

import { peekMeta } from '../backend/leveldb/peek-meta.ts';
import { checkOwnerFormat } from '../backend/owner-file.ts';
import { checkWalFormat } from '../wal/format-check.ts';
import { DataDirError } from './error.ts';
import type { GenerationPaths } from './paths.ts';

/** Throws a `DataDirError` of kind `format` that names the file and the release that wrote it. Ignores damage. */
export async function checkFormats({ backend, log }: GenerationPaths): Promise<void> {
  await checkOwnerFormat(backend);
  // Opening the backend reports a missing directory or a failing disk.
  const meta = await peekMeta(backend).catch(() => undefined);
  if (meta?.type === 'unknown') throw new DataDirError('format', backend, meta.message);
  await checkWalFormat(log);
}
