/**
 * Decides when the image is written and how much of the log may be dropped. The image never runs ahead of the log on disk, and the log is
 * dropped only below an image write that has *returned*. Keeps S1, D3, V6.
 */
import { assert } from '../base/assert.ts';
import {
  imageFlushBytesMax,
  imageFlushMsMax,
  logTrailingBytesMax,
  logTrailingEntriesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
} from '../base/limits.ts';
import type { Raft } from '../raft/raft.ts';
import type { Machine } from '../state/machine.ts';
import { withdrawal } from '../state/withdrawal.ts';
import type { Index, MemberId } from '../store/entry.ts';
import type { Ports } from './ports.ts';

/** Ticks without a word from a member after which no log is held for it. A busy machine may take seconds to load an image. */
const silentTicksMax = 100;
/** A member that lacks no more log than this part of the state gets the log: that is far quicker than an image. */
const sparedShare = 1 / 8;
/** An entry counts at least so much, as small ones take far more memory than their payload. */
const entryBytesMin = 1_024;

export class ImageWriter {
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #trailingEntriesMax: number;
  #writing = false;
  #writtenAtMs = 0;
  /** Size of the state at the last write. */
  #stateBytes = 0;
  /** The last drop left more than the tail. */
  #isSparing = false;
  /** Applied index of the last completed image write. */
  #imageIndex: Index;
  /** Callers waiting for the image on disk to reach an index. */
  #wanted: { readonly index: Index; readonly reply: () => void }[] = [];
  /** Withdrawal of an image on disk that comes from a wrong state. */
  #withdrawal: 'none' | 'wanted' | 'done' = 'none';
  /** Index of each image being streamed: the log after it must stay. */
  readonly #pins = new Map<MemberId, Index>();
  /** Index of each image that has arrived: its member loads it, and then needs the log after it. */
  readonly #arrived = new Map<MemberId, Index>();

  constructor(raft: Raft, ports: Ports, imageIndex: Index, trailingEntriesMax = logTrailingEntriesMax) {
    this.#raft = raft;
    this.#ports = ports;
    this.#trailingEntriesMax = trailingEntriesMax;
    this.#imageIndex = imageIndex;
  }

  get imageIndex(): Index {
    return this.#imageIndex;
  }

  /** Members that are behind, or got an image, may need log beyond the tail. */
  get holdsLog(): boolean {
    return this.#arrived.size > 0 || this.#isSparing;
  }

  /** An image write is on its way to disk. */
  get writing(): boolean {
    return this.#writing;
  }

  /** Calls `reply` once the image on disk reflects everything up to `index`, which is applied. */
  want(index: Index, reply: () => void): void {
    this.#wanted.push({ index, reply });
    this.#answer();
  }

  /**
   * Writes the image when it is due: after a second or 1 MiB, one write at a time. On a low disk it is due at once, as the log can
   * shrink only afterwards.
   */
  flush(machine: Machine, nowMs: number, diskLow: boolean): void {
    if (this.#writing) return;
    if (this.#withdrawal !== 'none') {
      this.#takeBack();
      return;
    }
    if (machine.pendingImageBytes === 0) {
      this.#dropSpared(nowMs, diskLow);
      return;
    }
    const due =
      this.#wanted.length > 0 ||
      diskLow ||
      machine.pendingImageBytes >= imageFlushBytesMax ||
      nowMs - this.#writtenAtMs >= imageFlushMsMax;
    if (!due) return;
    if (machine.appliedIndex > this.#raft.persistedIndex) return;
    const batch = machine.takeImageBatch();
    if (batch === undefined) return;
    this.#writing = true;
    this.#writtenAtMs = nowMs;
    this.#stateBytes = machine.sizeBytes;
    this.#ports.image.write(batch);
  }

  /**
   * The image on disk reflects `appliedIndex`: drops the log below it, except a tail that spares slow members a snapshot. On a low disk
   * the tail goes too: deletes, revokes and expiry need the space (S5).
   */
  imageWritten(appliedIndex: Index, diskLow: boolean): void {
    assert(this.#writing && appliedIndex >= this.#imageIndex, 'S1: image writes return in order, one at a time');
    this.#writing = false;
    this.#imageIndex = appliedIndex;
    this.#answer();
    // Without a valid image, the log is the only copy.
    if (this.#withdrawal === 'none') this.#dropLog(diskLow);
  }

  /** Invalidates our image for every start, and stops writing to it, until another member's is installed. */
  withdraw(): void {
    this.#withdrawal = 'wanted';
  }

  #takeBack(): void {
    if (this.#withdrawal === 'done') return;
    this.#withdrawal = 'done';
    this.#writing = true;
    this.#ports.image.write(withdrawal(this.#imageIndex));
  }

  /** Streams the image on disk to `member`; without permission, reports a failed stream. */
  lend(member: MemberId, mayGo: boolean): void {
    if (!mayGo) {
      this.#raft.snapshotSent(member, 0, false);
      return;
    }
    this.#pins.set(member, this.#imageIndex);
    this.#ports.snapshots.send(member, this.#raft.term);
  }

  /** The stream to `member` has ended; if `ok`, it has our image of `index`. */
  sent(member: MemberId, index: Index, ok: boolean): void {
    this.#pins.delete(member);
    if (ok) this.#arrived.set(member, index);
    this.#raft.snapshotSent(member, index, ok);
  }

  /** A snapshot replaced image and log. */
  installed(index: Index): void {
    this.#imageIndex = index;
    this.#withdrawal = 'none';
    this.#pins.clear();
    this.#arrived.clear();
    this.#answer();
  }

  /** Members also catch up while nothing is written. */
  #dropSpared(nowMs: number, diskLow: boolean): void {
    if (!this.#isSparing || nowMs - this.#writtenAtMs < imageFlushMsMax) return;
    this.#writtenAtMs = nowMs;
    this.#dropLog(diskLow);
  }

  #answer(): void {
    const reached = this.#wanted.filter(({ index }) => index <= this.#imageIndex);
    if (reached.length > 0) this.#wanted = this.#wanted.filter(({ index }) => index > this.#imageIndex);
    for (const { reply } of reached) reply();
  }

  #dropLog(diskLow: boolean): void {
    const bytesMax = diskLow ? 0 : logTrailingBytesMax;
    const tail = Math.min(this.#imageIndex, this.#raft.indexBeforeTail(this.#trailingEntriesMax, bytesMax));
    if (diskLow) this.#arrived.clear();
    const spared = diskLow ? tail : this.#sparedFrom(tail);
    this.#isSparing = spared < tail;
    let upTo = this.#arrived.size === 0 ? spared : Math.min(spared, this.#neededFrom(tail));
    for (const pinned of this.#pins.values()) upTo = Math.min(upTo, pinned);
    if (upTo <= this.#raft.base.index) return;
    this.#raft.compact(upTo);
    this.#ports.wal.dropUpTo(upTo);
  }

  /** The log that spares members an image of a large state, while they start again or their disks are slow. */
  #sparedFrom(tail: Index): Index {
    const bytesMax = Math.min(logWaitingBytesMax, this.#stateBytes * sparedShare);
    const heldFrom = this.#raft.indexBeforeTail(Math.floor(bytesMax / entryBytesMin), bytesMax);
    if (heldFrom >= tail) return tail;
    const { followers } = this.#raft.describe();
    return Math.min(tail, ...followers.flatMap(({ match }) => (match >= heldFrom ? match : [])));
  }

  /**
   * The log that members need who got an image and are further behind than `tail`. Without it, a member that loads its image for longer
   * than the tail lasts would need the next image, and so on for ever.
   */
  #neededFrom(tail: Index): Index {
    const { followers } = this.#raft.describe();
    const heldFrom = this.#raft.indexBeforeTail(logWaitingEntriesMax, logWaitingBytesMax);
    let from = tail;
    for (const [member, index] of this.#arrived) {
      const follower = followers.find((each) => each.member === member);
      const has = Math.max(index, follower?.match ?? 0);
      if (follower === undefined || follower.silentTicks > silentTicksMax || has >= tail || has < heldFrom)
        this.#arrived.delete(member);
      else from = Math.min(from, has);
    }
    return from;
  }
}
