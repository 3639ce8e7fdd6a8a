/**
 * Creates a backend, or loads one at startup and classifies it as intact or lost (missing or damaged). Loading changes
 * no data.
 * Invariants: S2 (corrupt data is never used), S6 (wrong data directories are rejected).
 */
import { randomInt } from 'node:crypto';
import { requestGc } from '../../base/gc.ts';
import { StateLoader } from '../../core/state/state-loader.ts';
import { StateMachine } from '../../core/state/state-machine.ts';
import { BackendCorruption, UnsupportedBackend } from '../../core/store/records/verifier.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { DataDirError } from '../datadir/error.ts';
import type { WalIdentity } from '../format/wal-segment.ts';
import { makeDirectory, pathExists } from '../fs/durable.ts';
import { hasErrorCode } from '../fs/errors.ts';
import { DiskBackend } from './backend.ts';
import { classifyBackendError } from './errors.ts';
import { checkTables, loadFiles } from './load.ts';
import { findOwnerMismatch, writeOwner } from './owner-file.ts';

export interface IntactBackend {
  readonly type: 'intact';
  readonly machine: StateMachine;
  readonly backend: DiskBackend;
}

/** A missing or damaged backend. It is rebuilt from the WAL or from a peer. */
export interface LostBackend {
  readonly type: 'lost';
  readonly reason: string;
  /** The disk failed to read the backend; the bytes may be intact. */
  readonly isDiskFailure: boolean;
}

/** Throws if the backend does not fit into this process's memory. */
export type CapacityCheck = (backend: DiskBackend) => Promise<void>;

export type BackendReadResult = IntactBackend | LostBackend;

/** Creates an empty backend owned by `identity`. Resolves when it would survive power loss. */
export async function createBackend(
  directory: string,
  identity: WalIdentity,
  scheduler: Scheduler,
): Promise<DiskBackend> {
  await makeDirectory(directory);
  const backend = await DiskBackend.create(directory, scheduler);
  try {
    await writeOwner(directory, identity);
    return backend;
  } catch (error) {
    // An open store would keep its lock, and so fail every later attempt in this directory.
    await backend.close();
    throw error;
  }
}

/**
 * Loads the whole backend, verifying every record and the stored digest (S2). Throws only if the data may be intact:
 * for environment errors (permissions, a lock), an unknown format, or an error from `checkMemory`.
 */
export async function readBackend(
  directory: string,
  identity: WalIdentity,
  scheduler: Scheduler,
  checkMemory?: CapacityCheck,
): Promise<BackendReadResult> {
  try {
    if (!(await pathExists(directory))) return lost('its directory is missing');
    const reason = (await findOwnerMismatch(directory, identity)) ?? (await checkTables(directory, scheduler));
    return reason === undefined ? await openBackend(directory, checkMemory, scheduler) : lost(reason);
  } catch (error) {
    if (hasErrorCode(error, 'EIO')) return lost(error.message, { isDiskFailure: true });
    throw error;
  }
}

async function openBackend(
  directory: string,
  checkMemory: CapacityCheck | undefined,
  scheduler: Scheduler,
): Promise<BackendReadResult> {
  let backend: DiskBackend | undefined;
  try {
    backend = await DiskBackend.open(directory, scheduler);
    await checkMemory?.(backend);
    const fromFiles = await backend.level.readTables((all) => loadFiles(all, scheduler));
    // Parsing the files directly can also fail on intact data, so retry through LevelDB before declaring damage. Free
    // the first attempt, since two states may not fit in memory.
    if (fromFiles === undefined) requestGc();
    const loaded = fromFiles ?? (await loadThroughLevel(backend));
    if (!(loaded instanceof BackendCorruption)) return { type: 'intact', backend, machine: loaded };
    await backend.close();
    if (loaded instanceof UnsupportedBackend) throw new DataDirError('format', directory, loaded.message);
    return lost(loaded.message);
  } catch (error) {
    await backend?.close();
    if (error instanceof DataDirError) throw error;
    const { kind, text } = classifyBackendError(error);
    if (kind === 'other') throw error;
    if (/\bEIO\b|input\/output error/i.test(text)) return lost(text, { isDiskFailure: true });
    if (kind === 'damaged') return lost(text);
    if (kind === 'locked') throw new DataDirError(kind, directory, 'in use by another process; stop it', error);
    throw new DataDirError(kind, directory, `cannot be read (${text}); check its owner and permissions`, error);
  }
}

/** Builds the state machine from the records. It is empty if the backend was never written. */
async function loadThroughLevel(backend: DiskBackend): Promise<StateMachine | BackendCorruption> {
  const seed = randomInt(2 ** 32);
  const loader = new StateLoader(seed);
  let isEmpty = true;
  for await (const chunk of backend.scan()) {
    for (const record of chunk) {
      const damage = loader.add(record);
      if (damage !== undefined) return damage;
      isEmpty = false;
    }
  }
  return isEmpty ? new StateMachine(seed) : backend.scheduler.runSteps('background', loader.finishInSteps());
}

function lost(reason: string, { isDiskFailure = false } = {}): LostBackend {
  return { type: 'lost', reason, isDiskFailure };
}
