/**
 * Decides when the applied state is written to the backend, and how much of the Raft log is then dropped.
 *
 * After a crash, a member loads the backend and replays the log from there. So the backend must never be ahead of the
 * WAL, and the log is compacted only up to a *completed* backend write.
 *
 * A follower that needs a dropped entry must get a snapshot, which is slow. `#compactLog` therefore keeps more:
 *
 * - The *tail*, a fixed amount of the newest entries. `tailBase` is the index before it.
 * - The entries that a lagging follower needs, if they are much smaller than the state.
 * - The entries after a snapshot that is being sent, or that its receiver is still loading.
 * Invariants: S1 (acknowledged writes survive power loss), D3 (replay is idempotent), V6 (pending work is bounded).
 */

import { assert } from '../../base/assert.ts';
import {
  backendFlushBytesMax,
  backendFlushMsMax,
  logTrailingBytesMax,
  logTrailingEntriesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
} from '../../base/limits.ts';
import { type ActiveTime, TIME_ZERO } from '../lessor/primary/time.ts';
import type { Index, MemberId } from '../raft/entry.ts';
import type { Raft } from '../raft/raft.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { invalidationBatch } from '../store/records/meta-record.ts';
import type { Ports } from './ports.ts';

/** The log is no longer retained for a snapshot's receiver that has been silent this long. Loading takes seconds. */
const silentTicksMax = 100;
/**
 * Entries up to this fraction of the state's size are retained for a lagging member. They catch it up much faster than
 * a snapshot.
 */
const retainedLogRatio = 1 / 8;
/** The minimum size counted per entry, because small entries use far more memory than their payload. */
const entryBytesMin = 1_024;

export class BackendWriter {
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #trailingEntriesMax: number;
  #writing = false;
  /** When the last backend write began or, while idle, when the log was last compacted. */
  #writtenAtMs: ActiveTime = TIME_ZERO;
  /** The size of the next batch at an applied index. Adding it up in every turn would be slow. */
  #pending = { index: -1, bytes: 0 };
  /** Size of the state at the last write. */
  #stateBytes = 0;
  /** Whether the last compaction retained extra entries for a lagging member. */
  #isRetaining = false;
  /** The applied index of the last completed backend write. */
  #backendIndex: Index;
  #waiters: { readonly index: Index; readonly reply: () => void }[] = [];
  /** The progress of invalidating a backend that was written from a corrupt state. */
  #invalidation: 'none' | 'wanted' | 'done' = 'none';
  /** The index of each snapshot being sent. The entries above that index must be retained. */
  readonly #snapshotsSending = new Map<MemberId, Index>();
  /** The index of each delivered snapshot. After loading it, its receiver needs the entries above that index. */
  readonly #snapshotsLoading = new Map<MemberId, Index>();

  constructor(raft: Raft, ports: Ports, backendIndex: Index, trailingEntriesMax = logTrailingEntriesMax) {
    this.#raft = raft;
    this.#ports = ports;
    this.#trailingEntriesMax = trailingEntriesMax;
    this.#backendIndex = backendIndex;
  }

  get backendIndex(): Index {
    return this.#backendIndex;
  }

  /** Whether more than the default log tail is retained, for members that lag or are loading a snapshot. */
  get retainsLog(): boolean {
    return this.#snapshotsLoading.size > 0 || this.#isRetaining;
  }

  get writing(): boolean {
    return this.#writing;
  }

  /** Calls `reply` once the backend has reached `index`, which must be applied. */
  waitForIndex(index: Index, reply: () => void): void {
    this.#waiters.push({ index, reply });
    this.#notifyWaiters();
  }

  /**
   * Starts a backend write if none is in flight and one is due, which is after one second or 1 MiB of changes. It is
   * due at once if a caller waits, or if disk space is low, because the log can be compacted only afterwards.
   */
  flush(machine: StateMachine, nowMs: ActiveTime, diskLow: boolean): void {
    if (this.#writing) return;
    if (this.#invalidation === 'done') return;
    if (this.#invalidation === 'wanted') {
      this.#invalidation = 'done';
      this.#writing = true;
      this.#ports.backend.write(invalidationBatch(this.#backendIndex));
      return;
    }
    if (machine.appliedIndex !== this.#pending.index) {
      this.#pending = { index: machine.appliedIndex, bytes: machine.pendingBackendBytes };
    }
    if (this.#pending.bytes === 0) {
      this.#compactWhileIdle(nowMs, diskLow);
      return;
    }
    const due =
      this.#waiters.length > 0 ||
      diskLow ||
      this.#pending.bytes >= backendFlushBytesMax ||
      nowMs - this.#writtenAtMs >= backendFlushMsMax;
    if (!due) return;
    // The backend must never be ahead of the WAL (S1).
    if (machine.appliedIndex > this.#raft.persistedIndex) return;
    const batch = machine.takeBackendBatch();
    this.#pending.bytes = 0;
    if (batch === undefined) return;
    this.#writing = true;
    this.#writtenAtMs = nowMs;
    this.#stateBytes = machine.sizeBytes;
    this.#ports.backend.write(batch);
  }

  /**
   * Completes a write and compacts the log, keeping a tail so that slow members need no snapshot. When disk space is
   * low the tail is dropped too, because deletes, revokes and expiry need the space (S5).
   */
  onWritten(appliedIndex: Index, diskLow: boolean): void {
    assert(this.#writing && appliedIndex >= this.#backendIndex, 'S1: backend writes must complete singly, in order');
    this.#writing = false;
    this.#backendIndex = appliedIndex;
    this.#notifyWaiters();
    // Without a valid backend, the log is the only copy.
    if (this.#invalidation === 'none') this.#compactLog(diskLow);
  }

  /** Durably marks the backend as invalid, and stops writing to it until a snapshot is installed. */
  invalidate(): void {
    this.#invalidation = 'wanted';
  }

  /** Sends a snapshot of the backend to `member`. If that is not allowed, reports a failure to Raft. */
  sendSnapshot(member: MemberId, isAllowed: boolean): void {
    if (!isAllowed) {
      this.#raft.reportSnapshot(member, 0, false);
      return;
    }
    this.#snapshotsSending.set(member, this.#backendIndex);
    this.#ports.snapshots.send(member, this.#raft.term);
  }

  onSnapshotSent(member: MemberId, index: Index, ok: boolean): void {
    this.#snapshotsSending.delete(member);
    if (ok) this.#snapshotsLoading.set(member, index);
    this.#raft.reportSnapshot(member, index, ok);
  }

  onSnapshotInstalled(index: Index): void {
    this.#backendIndex = index;
    this.#pending.index = -1;
    this.#invalidation = 'none';
    this.#snapshotsSending.clear();
    this.#snapshotsLoading.clear();
    this.#notifyWaiters();
  }

  /** Compacts the log while there are no writes, because lagging members may have caught up. */
  #compactWhileIdle(nowMs: ActiveTime, diskLow: boolean): void {
    if (!this.retainsLog || nowMs - this.#writtenAtMs < backendFlushMsMax) return;
    this.#writtenAtMs = nowMs;
    this.#compactLog(diskLow);
  }

  #notifyWaiters(): void {
    const reached = this.#waiters.filter(({ index }) => index <= this.#backendIndex);
    if (reached.length > 0) this.#waiters = this.#waiters.filter(({ index }) => index > this.#backendIndex);
    for (const { reply } of reached) reply();
  }

  #compactLog(diskLow: boolean): void {
    const bytesMax = diskLow ? 0 : logTrailingBytesMax;
    const tailBase = Math.min(this.#backendIndex, this.#raft.indexBeforeTail(this.#trailingEntriesMax, bytesMax));
    if (diskLow) this.#snapshotsLoading.clear();
    const laggingBase = diskLow ? tailBase : this.#retainForLagging(tailBase);
    this.#isRetaining = laggingBase < tailBase;
    const loadingBase = this.#snapshotsLoading.size === 0 ? tailBase : this.#pruneLoadingSnapshots(tailBase);
    let upTo = Math.min(laggingBase, loadingBase);
    for (const pinned of this.#snapshotsSending.values()) upTo = Math.min(upTo, pinned);
    if (upTo <= this.#raft.base.index) return;
    this.#raft.compact(upTo);
    this.#ports.wal.dropUpTo(upTo);
  }

  /**
   * Returns the index after which the log is retained for lagging followers. One that lacks more than a small part of
   * the state's size is left to get a snapshot.
   */
  #retainForLagging(tailBase: Index): Index {
    const bytesMax = Math.min(logWaitingBytesMax, this.#stateBytes * retainedLogRatio);
    const lowestIndex = this.#raft.indexBeforeTail(Math.floor(bytesMax / entryBytesMin), bytesMax);
    if (lowestIndex >= tailBase) return tailBase;
    const { followers } = this.#raft.status();
    return Math.min(tailBase, ...followers.map(({ match }) => match).filter((match) => match >= lowestIndex));
  }

  /**
   * Returns the index after which the log is retained for members that received a snapshot. Otherwise a member that
   * loads for longer than the tail lasts would need one snapshot after another. Forgets the members that are down, have
   * caught up or are too far behind.
   */
  #pruneLoadingSnapshots(tailBase: Index): Index {
    const { followers } = this.#raft.status();
    const lowestIndex = this.#raft.indexBeforeTail(logWaitingEntriesMax, logWaitingBytesMax);
    let from = tailBase;
    for (const [member, index] of this.#snapshotsLoading) {
      const follower = followers.find((each) => each.member === member);
      const reachedIndex = Math.max(index, follower?.match ?? 0);
      const isAlive = follower !== undefined && follower.silentTicks <= silentTicksMax;
      if (!isAlive || reachedIndex >= tailBase || reachedIndex < lowestIndex) this.#snapshotsLoading.delete(member);
      else from = Math.min(from, reachedIndex);
    }
    return from;
  }
}
