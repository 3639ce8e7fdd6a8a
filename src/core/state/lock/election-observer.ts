/**
 * Observes an election, like etcd's concurrency.Election.Observe. It reports the current leader (the winning candidate,
 * not the Raft leader) and then every value of every leader, in revision order. It watches the leader's key. When that
 * key is deleted, it finds the oldest key as of that revision, so a slow reader misses no leader. If that revision has
 * been compacted, it skips to the current leader.
 * Invariants: F5 (former election leaders cannot proclaim).
 */

import { byteString, compareBytes, emptyBytes } from '../../../base/bytes.ts';
import { runToCompletion } from '../../../base/steps.ts';
import { isInQueue } from '../../../proto/lock-key.ts';
import type { Range } from '../../store/commands/command.ts';
import type { KeyValue, RangeResult } from '../../store/commands/outcome.ts';
import { toEventViews } from '../../store/mvcc/events.ts';
import type { Rejection } from '../../store/mvcc/kv-store.ts';
import type { OpenRead } from '../../store/mvcc/open-read.ts';
import type { WatchHub } from '../watch/hub.ts';
import type { Watcher, WatchSpec } from '../watch/watcher.ts';
import { oldestKeyRange, prefixEnd, queueWatchSpec } from './queue.ts';

/** A leader's key with one of its values, as of `revision`. */
export interface LeaderUpdate {
  readonly kv: KeyValue;
  readonly revision: number;
}

export interface ObserveResult {
  readonly updates: readonly LeaderUpdate[];
  /** If true, pull again. Otherwise wait for `wake`. */
  readonly more: boolean;
}

/** The applied state (`StateMachine`). Pass the member's current instance at every pull, as a snapshot replaces it. */
export interface ElectionState {
  readonly revision: number;
  openRange(range: Range): OpenRead<RangeResult | Rejection>;
}

/** The search for the leader as of `revision`. */
interface Search {
  readonly state: ElectionState;
  readonly revision: number;
  readonly read: OpenRead<RangeResult | Rejection>;
}

export class ElectionObserver {
  readonly #hub: WatchHub;
  readonly #prefix: Uint8Array;
  readonly #wake: () => void;
  #watcher: Watcher | undefined;
  /** True if `#watcher` follows a leader's key, false if it waits for a leader. */
  #hasLeader = false;
  /** Revision at which to find the leader; undefined for the current one. */
  #searchRevision: number | undefined;
  #search: Search | undefined;
  #lastSeen: KeyValue | undefined;

  /** `wake` is called while entries are applied, so it may only set a flag. */
  constructor(hub: WatchHub, prefix: Uint8Array, wake: () => void) {
    this.#hub = hub;
    this.#prefix = prefix;
    this.#wake = wake;
  }

  /** Returns about `bytesMax` of updates. The first call must follow a read barrier, and returns the current leader. */
  pull(state: ElectionState, bytesMax: number): ObserveResult {
    if (this.#watcher === undefined) return this.#findLeader(state);
    const result = this.#hub.pull(this.#watcher, bytesMax);
    if (result.type === 'compacted') return this.#restart();
    const updates: LeaderUpdate[] = [];
    const events = result.type === 'large' ? toEventViews(runToCompletion(result.steps)) : result.events;
    for (const { type, kv } of events) {
      if (!this.#hasLeader && !isInQueue(this.#prefix.length - 1, byteString(kv.key), kv.lease, kv.version > 1)) {
        continue;
      }
      if (!this.#hasLeader || type === 'delete') return this.#restart(kv.modRevision, updates);
      updates.push({ kv, revision: kv.modRevision });
      this.#lastSeen = kv;
    }
    return { updates, more: !this.#hub.isSynced(this.#watcher) };
  }

  close(): void {
    if (this.#watcher !== undefined) this.#hub.cancel(this.#watcher);
    this.#watcher = undefined;
    this.#search?.read.close();
    this.#search = undefined;
  }

  #restart(revision?: number, updates: readonly LeaderUpdate[] = []): ObserveResult {
    this.close();
    this.#searchRevision = revision;
    return { updates, more: true };
  }

  /** Runs one step of the search. The search restarts if the state has been replaced. */
  #stepSearch(state: ElectionState): Search {
    if (this.#search?.state === state) this.#search.read.step();
    else {
      this.close();
      const revision = this.#searchRevision ?? state.revision;
      this.#search = { state, revision, read: state.openRange(oldestKeyRange(this.#prefix, revision)) };
    }
    return this.#search;
  }

  #findLeader(state: ElectionState): ObserveResult {
    const { revision, read } = this.#stepSearch(state);
    const found = read.result?.value;
    if (found === undefined) return { updates: [], more: true };
    this.#search = undefined;
    if (found.type === 'rejected') return this.#restart();
    const [kv] = found.kvs;
    this.#hasLeader = kv !== undefined;
    const watcher = this.#hub.watch(this.#nextWatchSpec(kv, revision + 1), this.#wake);
    if ('type' in watcher) return this.#restart();
    this.#watcher = watcher;
    const more = !this.#hub.isSynced(watcher);
    if (kv === undefined || this.#wasSeen(kv)) return { updates: [], more };
    this.#lastSeen = kv;
    return { updates: [{ kv, revision }], more };
  }

  /** Whether this value was delivered already, as may happen after a compaction. */
  #wasSeen({ key, modRevision }: KeyValue): boolean {
    const last = this.#lastSeen;
    return last !== undefined && last.modRevision === modRevision && compareBytes(last.key, key) === 0;
  }

  /** Returns the watch for the leader's key, or for the whole prefix if there is no leader. */
  #nextWatchSpec(leader: KeyValue | undefined, start: number): WatchSpec {
    return leader === undefined
      ? queueWatchSpec(this.#prefix, prefixEnd(this.#prefix), start, 'puts')
      : queueWatchSpec(leader.key, emptyBytes, start, 'all');
  }
}
