/**
 * Runs the startup checks on a backend that is in use: LevelDB's files first, then every record against the stored
 * digest.
 * Invariants: S2 (corrupt data is never used), S11 (periodic checks find file damage).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { recordsByteLength } from '../../core/store/records/contiguous-record.ts';
import { RecordPack } from '../../core/store/records/record-pack.ts';
import type { DiskBackend } from '../backend/backend.ts';
import { findOwnerMismatch } from '../backend/owner-file.ts';
import type { WalIdentity } from '../format/wal-segment.ts';
import { describeReadError } from '../fs/errors.ts';
import { BackendEmptyError, BackendUnreadableError, openSnapshot, reportIfDamage } from '../snapshot/source.ts';
import { findMetadataDamage } from './level-metadata.ts';
import type { ScrubReader } from './reader.ts';

/**
 * Damage to LevelDB's metadata counts only if it is found again, unchanged, after each of these delays. A compaction
 * that replaces a file during a check looks like damage, but never twice for the same file.
 */
const confirmAfterMs = [20, 100];

/** Reports any damage through `backend.owner.onDamage`, and rejects with `BackendUnreadableError`. */
export async function scrubBackend(backend: DiskBackend, identity: WalIdentity, reader: ScrubReader): Promise<void> {
  try {
    const describeOwnerError = (error: unknown): string => `OWNER: ${describeReadError(error)}`;
    const ownerDamage = await findOwnerMismatch(backend.directory, identity, reader.read).catch(describeOwnerError);
    const description = ownerDamage ?? (await confirmedMetadataDamage(backend));
    if (description !== undefined) throw new BackendUnreadableError(backend, description);
    await verifyRecords(backend, reader);
  } catch (error) {
    if (!(error instanceof BackendEmptyError)) throw reportIfDamage(backend, error);
  }
}

async function confirmedMetadataDamage(backend: DiskBackend): Promise<string | undefined> {
  const find = (): Promise<string | undefined> =>
    backend.betweenWrites(() => findMetadataDamage(backend.level.expectedFiles(), backend.scheduler));
  const damage = await find();
  if (damage === undefined) return undefined;
  for (const delayMs of confirmAfterMs) {
    await sleep(delayMs);
    if ((await find()) !== damage) return undefined;
  }
  return damage;
}

async function verifyRecords(backend: DiskBackend, reader: ScrubReader): Promise<void> {
  const source = await openSnapshot(backend, reader.read);
  try {
    // A `RecordPack` comes from a version file, which `reader.read` has already counted toward the rate limit.
    for await (const chunk of source.chunks) {
      await reader.throttle(
        chunk.reduce((sum, item) => sum + (item instanceof RecordPack ? 0 : recordsByteLength(item)), 0),
      );
    }
  } finally {
    await source.close();
  }
}
