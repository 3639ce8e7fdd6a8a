/**
 * Follows the leaders of an election for an observer (etcd: concurrency.Election.Observe): the current leader, then every value of every
 * leader, in revision order. A cursor, like a watcher: it follows the leader's key, and when that is deleted it finds the oldest key *as of
 * that revision*, so that a slow reader misses no leader (F5). Only if compaction overtakes it does it skip to the current leader. Does not
 * own delivery.
 */
import { compareBytes, emptyBytes } from '../base/bytes.ts';
import { finish } from '../base/steps.ts';
import type { Range } from '../state/command.ts';
import { viewsOf } from '../state/events.ts';
import type { Refused } from '../state/kv.ts';
import type { OpenRead } from '../state/open-read.ts';
import type { KeyValue, RangeResult } from '../state/outcome.ts';
import type { Hub } from '../watch/hub.ts';
import type { Watcher, WatchSpec } from '../watch/watcher.ts';
import { oldestIn, prefixEnd, watchFor } from './queue.ts';

/** A leader's key with one of its values, as of `revision`. */
export interface LeaderSeen {
  readonly kv: KeyValue;
  readonly revision: number;
}

export interface LeadersPulled {
  readonly seen: readonly LeaderSeen[];
  /** Pull again at once; otherwise wait for `wake`. */
  readonly more: boolean;
  /** This was a step through a long queue: others come before the next pull. */
  readonly stepped?: true;
}

/** The applied state. Pass the current one at every pull, as a snapshot replaces it. */
export interface LeadersState {
  readonly revision: number;
  openRange(range: Range): OpenRead<RangeResult | Refused>;
}

/** The search for the leader as of revision `at`. */
interface Search {
  readonly state: LeadersState;
  readonly at: number;
  readonly read: OpenRead<RangeResult | Refused>;
}

export class Leaders {
  readonly #hub: Hub;
  readonly #prefix: Uint8Array;
  readonly #wake: () => void;
  #watcher: Watcher | undefined;
  /** True if `#watcher` follows a leader's key, false if it waits for a leader. */
  #led = false;
  /** Revision at which to find the leader; 0 for the current one. */
  #from = 0;
  #search: Search | undefined;
  #lastSeen: KeyValue | undefined;

  /** `wake` is called inside a turn and may only set a flag. */
  constructor(hub: Hub, prefix: Uint8Array, wake: () => void) {
    this.#hub = hub;
    this.#prefix = prefix;
    this.#wake = wake;
  }

  /** The next values, about `bytesMax` of them. The first call, after a read barrier, starts with the current leader. */
  pull(state: LeadersState, bytesMax: number): LeadersPulled {
    if (this.#watcher === undefined) return this.#seek(state);
    const pulled = this.#hub.pull(this.#watcher, bytesMax);
    if (pulled.type === 'compacted') return this.#restart(0, []);
    const seen: LeaderSeen[] = [];
    const events = pulled.type === 'long' ? viewsOf(finish(pulled.reading)) : pulled.events;
    for (const { type, kv } of events) {
      if (!this.#led || type === 'delete') return this.#restart(kv.modRevision, seen);
      seen.push({ kv, revision: kv.modRevision });
      this.#lastSeen = kv;
    }
    return { seen, more: !this.#hub.synced(this.#watcher) };
  }

  /** Removes its watcher and ends its search; repeated calls are harmless. */
  end(): void {
    if (this.#watcher !== undefined) this.#hub.cancel(this.#watcher);
    this.#watcher = undefined;
    this.#search?.read.close();
    this.#search = undefined;
  }

  /** Finds the leader again, as of `from`. */
  #restart(from: number, seen: readonly LeaderSeen[]): LeadersPulled {
    this.end();
    this.#from = from;
    return { seen, more: true };
  }

  /** Does a step of the search, which begins anew in another state. */
  #searched(state: LeadersState): Search {
    if (this.#search?.state === state) this.#search.read.step();
    else {
      this.end();
      const at = this.#from === 0 ? state.revision : this.#from;
      this.#search = { state, at, read: state.openRange(oldestIn(this.#prefix, at)) };
    }
    return this.#search;
  }

  #seek(state: LeadersState): LeadersPulled {
    const { at, read } = this.#searched(state);
    const found = read.result?.value;
    if (found === undefined) return { seen: [], more: true, stepped: true };
    this.#search = undefined;
    if (found.type === 'refused') return this.#restart(0, []);
    const [kv] = found.kvs;
    this.#led = kv !== undefined;
    const made = this.#hub.watch(this.#next(kv, at + 1), this.#wake);
    if ('type' in made) return this.#restart(0, []);
    this.#watcher = made;
    const more = !this.#hub.synced(made);
    if (kv === undefined || this.#wasSeen(kv)) return { seen: [], more };
    this.#lastSeen = kv;
    return { seen: [{ kv, revision: at }], more };
  }

  /** Whether this value was delivered already, as may happen after a compaction. */
  #wasSeen({ key, modRevision }: KeyValue): boolean {
    const last = this.#lastSeen;
    return last !== undefined && last.modRevision === modRevision && compareBytes(last.key, key) === 0;
  }

  /** Watches the leader's key, or without a leader, the whole queue for its first key. */
  #next(leader: KeyValue | undefined, start: number): WatchSpec {
    return leader === undefined
      ? watchFor(this.#prefix, prefixEnd(this.#prefix), start, false)
      : watchFor(leader.key, emptyBytes, start, false);
  }
}
