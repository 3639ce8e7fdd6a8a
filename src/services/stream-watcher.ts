/** The watchers of a stream, their ids, and whether its caller may have them. */
import type { Linked } from '../base/linked-queue.ts';
import type { Watcher, WatchSpec } from '../watch/watcher.ts';
import { goErrorText } from '../wire/errors.ts';
import type { CallContext } from '../wire/transport.ts';
import type { EventBytes, FieldBytes } from '../wire/watch-encode.ts';
import type { Admission } from './admission/admission.ts';
import type { Member } from './member.ts';
import type { WatchChores } from './watch-chores.ts';
import type { WatchTurns } from './watch-turns.ts';

/** Shared by all watch streams of a member. */
export interface WatchShared {
  readonly admission: Admission;
  readonly events: EventBytes;
  readonly turns: WatchTurns;
  readonly chores: WatchChores;
  /** Called for each watcher that its caller may not have. */
  readonly denied: () => void;
}

export interface StreamWatcher extends Linked<StreamWatcher> {
  readonly id: bigint;
  /** `id`, encoded. */
  readonly idField: FieldBytes;
  readonly watcher: Watcher;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  /** No event was sent since the last progress response. */
  quiet: boolean;
}

export class StreamWatchers {
  readonly live = new Map<bigint, StreamWatcher>();
  /** Ids of watchers ended by compaction. They stay taken until the caller cancels them too, as in etcd. */
  readonly compacted = new Set<bigint>();
  #nextId = 0n;

  /** Ids that are taken. */
  get count(): number {
    return this.live.size + this.compacted.size;
  }

  isTaken(id: bigint): boolean {
    return this.live.has(id) || this.compacted.has(id);
  }

  /** Generated ids count up and are not used twice. */
  freeId(): bigint {
    while (this.isTaken(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }
}

/** Why the caller may not watch this range, as etcd says it in `cancel_reason`. Asked before each pull too (A1). */
export function watchDenial(
  { state }: Member,
  { caller }: CallContext,
  spec: WatchSpec,
  { denied }: WatchShared,
): string | undefined {
  const { permits } = state;
  const denial = permits.enabled ? permits.readDenial(caller, spec) : undefined;
  if (denial === undefined) return undefined;
  denied();
  return goErrorText(denial);
}
