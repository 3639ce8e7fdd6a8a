/**
 * Chooses the backend that a member starts with. The current one is used if it is intact and matches the WAL.
 * Otherwise, if the WAL is trimmed and cannot rebuild it, the quarantined ones are tried. An unusable backend is
 * quarantined, never deleted, and an empty one is reused instead of replaced.
 * Invariants: S3 (corrupt members are repaired or stop), S7 (data is kept until durably replaced).
 */

import type { LoadedLog } from '../../core/raft/wal.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { DataDirError } from '../datadir/error.ts';
import type { Identity } from '../datadir/identity.ts';
import type { WalIdentity } from '../format/wal-segment.ts';
import { pathExists } from '../fs/durable.ts';
import { DiskBackend } from './backend.ts';
import { type BackendReadResult, type CapacityCheck, createBackend, readBackend } from './open.ts';
import type { BackendQuarantine } from './quarantine.ts';

/** A decision that `activateBackend` has yet to apply to the disk. */
export type BackendChoice =
  /**
   * The current backend: lost (missing or unusable), or intact and open. An intact one may be empty if the WAL has
   * every entry.
   */
  | BackendReadResult
  /** An intact quarantined backend in `directory`. It is closed. */
  | { readonly type: 'quarantined'; readonly directory: string; readonly machine: StateMachine }
  /** The current backend is open but empty, and the WAL is trimmed, so the member must wait for a snapshot. */
  | { readonly type: 'waiting'; readonly backend: DiskBackend; readonly reason: string };

/** `found` is the result of reading the current backend. */
export async function chooseBackend(
  found: BackendReadResult,
  log: LoadedLog,
  identity: WalIdentity,
  quarantine: BackendQuarantine,
  scheduler: Scheduler,
  checkMemory?: CapacityCheck,
): Promise<BackendChoice> {
  const reason = found.type === 'lost' ? found.reason : findLogMismatch(found.machine, log);
  if (reason === undefined) return found;
  if (log.base.index > 0) {
    for (const directory of quarantine.directories) {
      const other = await readBackend(directory, identity, scheduler, checkMemory).catch((error: unknown) => {
        if (error instanceof DataDirError && (error.kind === 'format' || error.kind === 'fileSystem')) return;
        throw error;
      });
      if (other?.type !== 'intact') continue;
      await other.backend.close();
      const { machine } = other;
      if (findLogMismatch(machine, log) !== undefined) continue;
      if (found.type === 'intact') await found.backend.close();
      return { type: 'quarantined', directory, machine };
    }
  }
  if (found.type === 'lost') return found;
  if (found.machine.appliedIndex === 0) return { type: 'waiting', backend: found.backend, reason };
  await found.backend.close();
  return { type: 'lost', reason, isDiskFailure: false };
}

/**
 * Applies the choice, so that the chosen backend is open in `directory`. `identity.boot` becomes part of a
 * quarantined directory's name. The result has a message for the operator, unless the current backend was usable.
 */
export async function activateBackend(
  choice: BackendChoice,
  directory: string,
  identity: Identity,
  log: LoadedLog,
  quarantine: BackendQuarantine,
  scheduler: Scheduler,
): Promise<{ backend: DiskBackend; message?: string }> {
  const { base, entries } = log;
  const from = base.index > 0 ? 'from another member' : `from the log (${entries.length} entries)`;
  const lostMessage = (reason: string): string =>
    `${directory}: the backend is lost (${reason}); it is rebuilt ${from}`;
  switch (choice.type) {
    case 'intact':
      return { backend: choice.backend };
    case 'waiting':
      return { backend: choice.backend, message: lostMessage(choice.reason) };
    case 'quarantined': {
      if (await pathExists(directory)) await quarantine.add(identity.boot);
      await quarantine.restore(choice.directory);
      const message = `${directory}: restored from ${choice.directory}, which is intact and matches the WAL`;
      return { backend: await DiskBackend.open(directory, scheduler), message };
    }
    case 'lost': {
      let message = lostMessage(choice.reason);
      if (await pathExists(directory)) {
        const quarantinePath = await quarantine.add(identity.boot);
        message += `; the old files are kept in ${quarantinePath} until the new backend has caught up`;
      }
      return { backend: await createBackend(directory, identity, scheduler), message };
    }
  }
}

/**
 * Explains why the backend does not match the log, or returns undefined if it does. A backend that ends before the log
 * begins, or in a different term, is a stale or foreign copy.
 */
function findLogMismatch({ appliedIndex, appliedTerm }: StateMachine, log: LoadedLog): string | undefined {
  const term = appliedIndex === log.base.index ? log.base.term : log.entries[appliedIndex - log.base.index - 1]?.term;
  if (term === appliedTerm) return undefined;
  return term === undefined
    ? `it ends at index ${appliedIndex} and the log begins after ${log.base.index}`
    : `its index ${appliedIndex} is of term ${appliedTerm}, the log has term ${term} there`;
}
