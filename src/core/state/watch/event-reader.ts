/**
 * Reads a watcher's events from the history, in batches of whole revisions whose size and cost are bounded.
 *
 * One revision can have a million changes. So a watcher notes its *span*: the changes from the first to the last that
 * matched it in the revision that woke it. Only those are scanned. If more than `scansPerStep` changes remain to be
 * scanned, the revision is *large*, and is read alone and in steps.
 * Invariants: W4 (atomic per revision), W7 (only matching events), W8 (exact previous values), W12 (bounded memory).
 */
import { watchCachedBatchBytesMax, watchRevisionsPerPullMax } from '../../../base/limits.ts';
import type { Steps } from '../../../base/steps.ts';
import { type EventView, KvEvent, type LargeRevisionEvents } from '../../store/mvcc/events.ts';
import type { History } from '../../store/mvcc/history.ts';
import type { KeyVersion } from '../../store/mvcc/memory/key-version.ts';
import { readLargeRevision, scansPerStep } from './large-revision.ts';
import type { Watcher } from './watcher.ts';

/** A batch takes no further revision once it has this many events, because each must be copied and encoded. */
export const eventsPerPullMax = 512;
/** The same for its scanned changes, because a revision can have many. */
const scannedChangesMax = watchRevisionsPerPullMax;
/** To find a key or one of its changes in the index costs about as much as to scan this many revisions. */
const scansPerLookup = 8;

/** All that a batch depends on. The compact revision counts because compaction may hide previous values. */
interface Request {
  readonly watcher: Watcher;
  readonly first: number;
  readonly last: number;
  readonly bytesMax: number;
  readonly compactRevision: number;
}

export interface EventBatch {
  readonly request: Request;
  readonly events: EventView[];
  /** The first revision that was not read. */
  next: number;
  bytes: number;
  scannedChanges: number;
}

export class EventReader {
  scansPerStep = scansPerStep;
  #history: History;
  #cached: EventBatch | undefined;

  constructor(history: History) {
    this.#history = history;
  }

  replaceHistory(history: History): void {
    this.#history = history;
    this.#cached = undefined;
  }

  /**
   * Reads the watcher's next revisions, up to a gap at most. Many watchers of one prefix are woken together, and then
   * make the same read one after another. They share one batch, whose events the encoder recognizes by identity.
   */
  read(watcher: Watcher, bytesMax: number): Readonly<EventBatch> {
    const { nextRevision: first, lastRevision } = watcher;
    const last = Math.min(lastRevision, this.#history.gapFrom(first)?.after ?? lastRevision);
    const { compactRevision } = this.#history;
    if (this.#cached !== undefined) {
      const { request } = this.#cached;
      const hasSameBounds = request.first === first && request.last === last && request.bytesMax === bytesMax;
      const hasSameEvents = request.compactRevision === compactRevision && watcher.hasSameQuery(request.watcher);
      if (hasSameBounds && hasSameEvents) return this.#cached;
    }
    const batch = this.#readBatch({ watcher, first, last, bytesMax, compactRevision });
    this.#cached = batch.bytes <= watchCachedBatchBytesMax ? batch : undefined;
    return batch;
  }

  #readBatch(request: Request): EventBatch {
    const { first, last } = request;
    const batch: EventBatch = { request, events: [], next: first, bytes: 0, scannedChanges: 0 };
    const changed = this.#findChanged(request);
    if (changed === undefined) {
      const end = Math.min(last + 1, first + watchRevisionsPerPullMax);
      while (batch.next < end && this.#hasRoomForNext(batch)) this.#addNext(batch);
      return batch;
    }
    for (const revision of changed) {
      batch.next = revision;
      if (!this.#hasRoomForNext(batch)) return batch;
      this.#addNext(batch);
    }
    batch.next = last + 1;
    return batch;
  }

  /**
   * Thousands of watchers of a few keys each can be behind at once, for example when their client reconnects. If each
   * scanned all changes since its start, the work would be quadratic. So this lists the revisions that changed the
   * watcher's keys, in order. Returns undefined if a scan is cheaper.
   */
  #findChanged({ watcher, first, last }: Request): number[] | undefined {
    const scanCost = Math.min(last - first, watchRevisionsPerPullMax);
    const lookupsMax = Math.floor(scanCost / scansPerLookup);
    if (lookupsMax <= 0) return undefined;
    return this.#history.revisionsThatChanged(watcher.range, first, last, lookupsMax)?.reverse();
  }

  #hasRoomForNext({ request, events, next, bytes, scannedChanges }: EventBatch): boolean {
    if (bytes >= request.bytesMax || events.length >= eventsPerPullMax || scannedChanges >= scannedChangesMax) {
      return false;
    }
    // The caller of `read` has checked the first revision.
    return next === request.first || !this.isLarge(request.watcher, next);
  }

  #addNext(batch: EventBatch): void {
    const { watcher } = batch.request;
    const candidates = this.#eventsThatMayMatch(watcher, batch.next++);
    batch.scannedChanges += candidates.length;
    for (const event of candidates) {
      if (!watcher.wants(event.type) || !watcher.covers(event.key)) continue;
      const view = event.view(watcher.spec.prevKv);
      batch.events.push(view);
      batch.bytes += eventBytes(view);
    }
  }

  #eventsThatMayMatch(watcher: Watcher, revision: number): readonly KvEvent[] {
    const history = this.#history;
    const count = history.changeCount(revision);
    if (count <= this.scansPerStep) return history.eventsAt(revision);
    const changes = history.versionsAt(revision);
    const [from, to] = watcher.matchSpan(revision, count);
    return Array.from({ length: to - from }, (_, at) => new KvEvent(changes.at(from + at) as KeyVersion, history));
  }

  /** Whether a revision has more changes to scan for this watcher than fit in one step. */
  isLarge(watcher: Watcher, revision: number): boolean {
    const count = this.#history.changeCount(revision);
    if (count <= this.scansPerStep) return false;
    const [from, to] = watcher.matchSpan(revision, count);
    return to - from > this.scansPerStep;
  }

  /** Captures the changes immediately, because compaction may remove them from the history before they are read. */
  readLarge(watcher: Watcher, revision: number): Steps<LargeRevisionEvents> {
    const changes = this.#history.versionsAt(revision);
    const span = watcher.matchSpan(revision, changes.length);
    return readLargeRevision(watcher, this.#history, changes, span, this.scansPerStep);
  }
}

/** An event's size on the wire, with a fixed estimate for its numeric fields and tags. It only bounds a pull. */
export function eventBytes({ kv, prevKv }: EventView): number {
  const prevBytes = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length + 32;
  return kv.key.length + kv.value.length + 48 + prevBytes;
}
