/**
 * The sending side of a snapshot: streams a consistent view of the backend. The metadata and the records come from one
 * iterator, a damaged backend is never sent completely, and damage is reported. Invariants: R11 (atomic snapshot
 * installation), S2 (corrupt data is never used), V4 (lagging members catch up from snapshots).
 */

import { PauseCounter } from '../../base/steps.ts';
import type { SnapshotMeta } from '../../core/raft/types.ts';
import type { RecordOrPack } from '../../core/store/backend.ts';
import { recordsByteLength } from '../../core/store/records/contiguous-record.ts';
import { BackendCorruption, BackendVerifier } from '../../core/store/records/verifier.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import { DiskBackend } from '../backend/backend.ts';
import { classifyBackendError } from '../backend/errors.ts';
import type { ReadFile } from '../fs/durable.ts';
import { decodeSnapshotMeta } from './meta.ts';
import { findUnreadableTable } from './tables.ts';

const stepBytes = 256 * 1024;

/** The backend on disk, or the state in memory. */
export interface BackendSource extends Pick<DiskBackend, 'directory' | 'isOpen' | 'scheduler' | 'snapshot'> {
  readonly owner: Pick<DiskBackend['owner'], 'onDamage'>;
}

/** A whole backend, to be read once. Always close it. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta;
  /**
   * All records in key order, starting with the meta record. Throws `BackendUnreadableError` before it ends if the
   * backend is damaged.
   */
  readonly chunks: AsyncIterable<RecordOrPack[]>;
  /** The damage that `chunks` found. */
  readonly damage: BackendUnreadableError | undefined;
  close(): Promise<void>;
}

/** This member's own backend is damaged. */
export class BackendUnreadableError extends Error {
  override readonly name = 'BackendUnreadableError';
  readonly description: string;

  constructor(backend: BackendSource, description: string, cause?: unknown) {
    super(`${backend.directory}: the backend is damaged (${description})`, cause === undefined ? undefined : { cause });
    this.description = description;
  }
}

/** The backend has not been written yet: retry in a second. */
export class BackendEmptyError extends Error {
  override readonly name = 'BackendEmptyError';
}

/** Opens the backend for streaming. Rejects with `BackendEmptyError` or `BackendUnreadableError`. */
export async function openSnapshot(backend: BackendSource, read?: ReadFile): Promise<SnapshotSource> {
  await checkReadable(backend, read);
  const snapshot = backend.snapshot(read);
  const iterator = snapshot.chunks()[Symbol.asyncIterator]();
  const close = async (): Promise<void> => {
    await iterator.return?.();
    await snapshot.close();
  };
  let damage: BackendUnreadableError | undefined;
  const reportError = (error: unknown): unknown => {
    const classified = reportIfDamage(backend, error);
    if (classified instanceof BackendUnreadableError) damage = classified;
    return classified;
  };
  try {
    const first = await iterator.next();
    const [firstRecord] = first.done === true ? [] : unpackRecords(first.value);
    if (firstRecord === undefined) throw new BackendEmptyError('the backend is empty');
    const meta = decodeSnapshotMeta(firstRecord);
    if (meta instanceof BackendCorruption) throw new BackendUnreadableError(backend, meta.message);
    return {
      meta,
      chunks: verifyChunks(backend, first, iterator, reportError),
      get damage() {
        return damage;
      },
      close,
    };
  } catch (error) {
    await close();
    throw reportError(error);
  }
}

/**
 * Call this before LevelDB reads much of the backend. Throws `BackendUnreadableError` if such a read could crash the
 * process.
 */
export async function checkReadable(backend: BackendSource, read?: ReadFile): Promise<void> {
  if (!(backend instanceof DiskBackend)) return;
  const description = await findUnreadableTable(backend, read);
  if (description === undefined || !backend.isOpen) return;
  const damage = new BackendUnreadableError(backend, description);
  // A write could make LevelDB compact the table, and so read it and crash the process (see `tables.ts`).
  backend.rejectWrites(damage);
  throw reportIfDamage(backend, damage);
}

async function* verifyChunks(
  backend: BackendSource,
  first: IteratorResult<RecordOrPack[]>,
  rest: AsyncIterator<RecordOrPack[]>,
  reportError: (error: unknown) => unknown,
): AsyncIterable<RecordOrPack[]> {
  const verifier = new BackendVerifier();
  const pauses = new PauseCounter(stepBytes);
  try {
    for (let next = first; next.done !== true; next = await rest.next()) {
      for (const item of next.value) {
        throwIfDamage(backend, verifier.check(item));
        if (pauses.due(recordsByteLength(item))) await backend.scheduler.pause();
      }
      yield next.value;
    }
    // A missing record shows only in the digest, which `finish` compares with the meta record.
    throwIfDamage(backend, verifier.finish());
  } catch (error) {
    throw reportError(error);
  }
}

function throwIfDamage(backend: BackendSource, result: unknown): void {
  if (result instanceof BackendCorruption) throw new BackendUnreadableError(backend, result.message);
}

/**
 * If the error means damage, notifies the backend's owner and returns a `BackendUnreadableError`. Other errors, and all
 * errors after a close, are returned unchanged.
 */
export function reportIfDamage(backend: BackendSource, error: unknown): unknown {
  if (!backend.isOpen) return error;
  const { kind, text } = classifyBackendError(error);
  const needsWrapping = kind === 'damaged' && !(error instanceof BackendUnreadableError);
  const result = needsWrapping ? new BackendUnreadableError(backend, text, error) : error;
  if (result instanceof BackendUnreadableError) backend.owner.onDamage(result.description);
  return result;
}
