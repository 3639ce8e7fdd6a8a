/**
 * Checks delivered watch events against the model, incrementally and across reconnects (W5).
 *
 * Events must be ordered (W1), unique (W2), gapless (W3) and atomic per revision (W4). Progress never runs ahead of
 * delivery (W6). Events match the range and filters (W7) and have the right previous value unless it is compacted (W8).
 * Compaction is reported accurately (W9). Only applied events from the start revision on are delivered (W10), promptly
 * (W11) and in bounded batches (W12).
 */
import { byteString } from '../../../src/base/bytes.ts';
import type { EventView } from '../../../src/core/store/mvcc/events.ts';
import type { Model, ModelEvent } from '../../core/state/support/model.ts';
import type { WatchRecord } from '../history.ts';
import { show } from './equal.ts';
import { fail } from './fail.ts';
import { matchesValue } from './state-diff.ts';

interface Session {
  /** All matching events below this revision have been delivered. */
  next: number;
  /** Number of matching events of revision `next` that have been delivered. */
  delivered: number;
  start: number | undefined;
  /** The last reported progress revision. */
  seen: number;
}

/** Key and value bytes allowed in a batch, not counting its last revision. */
const batchBytesMax = 4_096;

export class WatchChecks {
  readonly #model: Model;
  readonly #sessions = new Map<number, Session>();
  events = 0;

  constructor(model: Model) {
    this.#model = model;
  }

  opened({ number }: WatchRecord): void {
    this.#sessions.set(number, { next: 0, delivered: 0, start: undefined, seen: 0 });
  }

  /**
   * Checks a delivered batch. `revision` is the member's revision. `compacting` is its compacted revision if it is in
   * the middle of an entry, which the model has not applied yet.
   */
  watched(watch: WatchRecord, events: readonly EventView[], revision: number, compacting = -1): void {
    const session = this.#session(watch);
    if (session === undefined) return;
    const { startRevision = 0, compactRevision = 0 } = watch.connections.at(-1) ?? {};
    if (startRevision > 0 && startRevision < compactRevision) {
      fail(
        'W9',
        `${describeWatch(watch)}: resumed from ${startRevision}, below the compacted revision ${compactRevision}, without an error`,
      );
    }
    for (const event of events) this.#checkEvent(watch, session, event, revision, compacting);
    this.events += events.length;
    if (session.delivered > 0) {
      fail('W4', `${describeWatch(watch)}: only a part of revision ${session.next} was delivered`);
    }
    checkBatchSize(watch, events);
    // Progress made through another member may be ahead of this one.
    if (watch.seenRevision > Math.max(revision, session.seen)) {
      fail(
        'W6',
        `${describeWatch(watch)}: reported progress ${watch.seenRevision}, but the member has applied only ${revision}`,
      );
    }
    session.seen = watch.seenRevision;
    const missed = this.#skip(watch, session, watch.seenRevision);
    if (missed !== undefined) {
      fail(
        'W6',
        `${describeWatch(watch)}: reported progress ${watch.seenRevision} without the ${missed.type} of ${missed.key} at ${session.next}`,
      );
    }
  }

  /**
   * W9: if the watch ended as compacted, its next revision must really be compacted. `compacting` is as for `watched`.
   */
  ended(watch: WatchRecord, compacting = -1): void {
    const { compactRevision, seenRevision } = watch;
    if (compactRevision === 0) return;
    const nextRevision = watch.createdRevision === undefined ? watch.startRevision : seenRevision + 1;
    // Only a watch that the client started inside a gap may be refused there, and none that resumes.
    if (nextRevision === watch.startRevision && this.#model.isSkipped(nextRevision - 1)) return;
    if (compactRevision > Math.max(this.#model.compacted, compacting) || compactRevision <= nextRevision) {
      fail(
        'W9',
        `${describeWatch(watch)}: revision ${nextRevision} was reported as compacted at ${compactRevision}; the compacted revision is ${this.#model.compacted}`,
      );
    }
  }

  /** Checks that everything up to `revision` was delivered within the time allowed for catching up. */
  due(watch: WatchRecord, revision: number): void {
    this.#checkCaughtUp(watch, revision, 'W11');
  }

  /** Checks that everything up to `revision` was delivered by the end of the run. */
  complete(watch: WatchRecord, revision: number): void {
    this.#checkCaughtUp(watch, revision, 'W3');
  }

  #checkCaughtUp(watch: WatchRecord, revision: number, id: 'W3' | 'W11'): void {
    const session = this.#session(watch);
    const missed = session === undefined ? undefined : this.#skip(watch, session, revision);
    if (missed !== undefined) {
      fail(id, `${describeWatch(watch)}: the ${missed.type} of ${missed.key} at ${session?.next} was not delivered`);
    }
  }

  /** Returns undefined until the watch has been created on some member. */
  #session(watch: WatchRecord): Session | undefined {
    const session = this.#sessions.get(watch.number);
    if (session === undefined || watch.createdRevision === undefined) return undefined;
    if (session.start === undefined) {
      session.start = watch.startRevision === 0 ? watch.createdRevision + 1 : watch.startRevision;
      session.next = session.start;
      session.seen = session.start - 1;
    }
    return session;
  }

  #checkEvent(watch: WatchRecord, session: Session, event: EventView, applied: number, compacting: number): void {
    const { kv, type } = event;
    const key = byteString(kv.key);
    const revision = kv.modRevision;
    const label = `${describeWatch(watch)}: the ${type} of ${key} at ${revision}`;
    const expected = this.#model.events.get(revision)?.find((each) => each.key === key && each.type === type);
    if (expected === undefined || revision > applied) fail('W10', `${label} is delivered and was not applied`);
    if (!matches(watch, expected)) fail('W7', `${label} does not match the watch`);
    if (revision < (session.start as number)) fail('W10', `${label} comes before its start ${session.start}`);
    if (
      revision < session.next ||
      (revision === session.next && this.#matchingEvents(watch, revision).indexOf(expected) < session.delivered)
    ) {
      fail(
        isRepeated(watch.events, key, revision) ? 'W2' : 'W1',
        `${label} comes after ${session.next - 1} was delivered`,
      );
    }
    if (revision > session.next && session.delivered > 0) {
      fail('W4', `${label} arrives before revision ${session.next} is complete`);
    }
    const missed = this.#skip(watch, session, revision - 1);
    if (missed !== undefined) {
      const later = containsEvent(watch.events, missed.key, session.next);
      fail(
        later ? 'W1' : 'W3',
        `${label} arrives without the earlier ${missed.type} of ${missed.key} at ${session.next}`,
      );
    }
    const matching = this.#matchingEvents(watch, revision);
    if (matching[session.delivered] !== expected) {
      fail('W3', `${label} arrives without the earlier event for ${matching[session.delivered]?.key}`);
    }
    if (expected.now !== undefined && !matchesValue(kv, expected.now)) {
      fail('W8', `${label} is ${show(kv)}, must be ${show(expected.now)}`);
    }
    const before = watch.prevKv ? expected.before : undefined;
    const { prevKv } = event;
    // The previous value may be missing if the member had applied the compaction, which is not visible here.
    const unknown = prevKv === undefined && revision <= Math.max(this.#model.compacted, compacting);
    const right = prevKv === undefined ? before === undefined : before !== undefined && matchesValue(prevKv, before);
    if (!unknown && !right) fail('W8', `${label}: prev_kv is ${show(prevKv)}, must be ${show(before)}`);
    session.delivered++;
    if (session.delivered < matching.length) return;
    session.next = revision + 1;
    session.delivered = 0;
  }

  /** Advances through `revision`. Stops at and returns the first undelivered matching event. */
  #skip(watch: WatchRecord, session: Session, revision: number): ModelEvent | undefined {
    while (session.next <= revision) {
      const missed = this.#matchingEvents(watch, session.next)[session.delivered];
      if (missed !== undefined) return missed;
      session.next = Math.min(this.#model.nextRevision(session.next), revision + 1);
      session.delivered = 0;
    }
    return undefined;
  }

  #matchingEvents(watch: WatchRecord, revision: number): ModelEvent[] {
    const events = this.#model.events.get(revision) ?? [];
    return events.filter((event) => matches(watch, event));
  }
}

function containsEvent(events: readonly EventView[], key: string, revision: number): boolean {
  return events.some(({ kv }) => kv.modRevision === revision && byteString(kv.key) === key);
}

function isRepeated(events: readonly EventView[], key: string, revision: number): boolean {
  return events.filter(({ kv }) => kv.modRevision === revision && byteString(kv.key) === key).length > 1;
}

/** W12. */
function checkBatchSize(watch: WatchRecord, events: readonly EventView[]): void {
  const last = events.at(-1)?.kv.modRevision;
  let bytes = 0;
  for (const { kv, prevKv } of events) {
    if (kv.modRevision === last) break;
    bytes += kv.key.length + kv.value.length + (prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length);
  }
  if (bytes > batchBytesMax) fail('W12', `${describeWatch(watch)}: ${bytes} bytes in one batch`);
}

function matches({ key, rangeEnd, noPut, noDelete }: WatchRecord, event: ModelEvent): boolean {
  if (event.type === 'put' ? noPut : noDelete) return false;
  const low = byteString(key);
  const high = byteString(rangeEnd);
  if (high === '') return event.key === low;
  return event.key >= low && (high === '\0' || event.key < high);
}

function describeWatch({ number, client }: WatchRecord): string {
  return `watch #${number} of client ${client}`;
}
