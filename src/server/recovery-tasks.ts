/**
 * What a running member does in case its cluster's data has been lost or copied, or will be. It keeps evidence outside
 * the data directory, and acts on what it finds at the start (docs/internals/recovery.md).
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Lessor } from '../core/lessor/lessor.ts';
import type { RevisionOptions } from '../core/node/options.ts';
import type { StateMachine } from '../core/state/state-machine.ts';
import type { AppliedCommand } from '../core/store/commands/outcome.ts';
import { recordLocation } from '../storage/datadir/location.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { LockMarkers } from './bootstrap/lock-markers.ts';
import type { MemberConfig } from './config/config.ts';
import { Withdrawals } from './enrollment/withdrawals.ts';
import type { LocalMember } from './local-member.ts';
import type { Logger } from './log/logger.ts';

const waitPollMs = 100;

/** What startup has found in the data directory. */
export interface DataAtStart {
  /** Whether this is the first start of a new cluster's member, without any data. */
  readonly isFounding: boolean;
  /** Whether the directory has been copied since it last served. */
  readonly isCopy: boolean;
  /** When it was last written before this start. The node checks the wall clock against it. */
  readonly lastWriteMs: number | undefined;
}

export class RecoveryTasks {
  /** Files that tell a later cluster on this machine until when locks may be held. */
  readonly lockMarkers: LockMarkers;
  /** Remembers the client files that operators have withdrawn, because older data would make them valid again. */
  readonly withdrawals: Withdrawals;
  readonly #dataDir: string;
  readonly #data: DataAtStart;
  #isRecovered = false;

  constructor(config: MemberConfig, data: DataAtStart) {
    this.lockMarkers = new LockMarkers(config);
    this.withdrawals = new Withdrawals(config.clusterFile);
    this.#dataDir = config.dataDir;
    this.#data = data;
  }

  /** What this machine shows of a lost history, from which the node decides on a recovery. */
  evidence(): Pick<RevisionOptions, 'predecessor' | 'lastWriteMs' | 'isCopy'> {
    const { lastWriteMs, isCopy } = this.#data;
    return { predecessor: this.lockMarkers, lastWriteMs, isCopy: () => isCopy && !this.#isRecovered };
  }

  onApplied(commands: readonly AppliedCommand[], lessor: Lessor): void {
    this.lockMarkers.onApplied(commands, lessor);
    this.withdrawals.onApplied(commands);
  }

  /** Call it once the member has caught up. Resolves with true when it may report readiness, or false if it stops. */
  async recover(member: LocalMember, log: Logger, isStopping: () => boolean): Promise<boolean> {
    await this.withdrawals.deleteAgain(member, log);
    // A new cluster may have replaced another, whose clients still believe in their locks. Any key with a lease may be
    // such a lock, so puts with a lease wait for `leasedKeysMs` at first. A script expects every write to work once the
    // cluster is ready. So the member serves during that wait, but reports readiness after it.
    while (!isStopping() && this.#data.isFounding && member.recoveryWait.leasedKeysMs > 0) await sleep(waitPollMs);
    if (isStopping()) return false;
    this.#isRecovered = true;
    // A copied directory is up to date now, so the next start must not take it for a copy.
    if (this.#data.isCopy) void recordLocation(dataPaths(this.#dataDir));
    return true;
  }

  /** Makes the markers cover this cluster's locks, and those that an earlier cluster may have left. Never rejects. */
  updateMarkers(member: LocalMember, machine: StateMachine): Promise<void> {
    const { locksMs } = member.recoveryWait;
    if (this.#isRecovered) return this.lockMarkers.update(machine, locksMs);
    // A member that stops this early may not know of the cluster's wait yet. If it removed the markers that it found at
    // the start, the next start could grant a lock that is still held.
    return this.lockMarkers.update(machine, Math.max(locksMs, this.lockMarkers.locksLeftMs()));
  }
}
