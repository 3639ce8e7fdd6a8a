/**
 * Implements the queries of `diagnosis/explain.ts` over gRPC, for `leasectl why`. There are two main ones:
 * - `fetchReports` asks each member for its records of a lease.
 * - `replay` gives the puts and deletions of a lock's keys to a `HolderTracker`, which derives from them who held the
 *   lock and who waited. It returns functions with which the diagnosis then reads values and times.
 *
 * The history comes from a watch. If the cluster is at revision 900 and was compacted at 500, the tracker gets the keys
 * that existed at 500, and then the events from 501 to at least 900. Without a leader, it gets only the present keys,
 * from one member's own copy (`isLocal`).
 *
 * The diagnosis sees keys without the namespace, which is added and removed here.
 */

import type { Suggestion } from '../../base/shell.ts';
import type { Timer } from '../../client/clock.ts';
import type { ClientContext } from '../../client/context.ts';
import { hasCode, LeaseError } from '../../client/errors.ts';
import { escapeControls } from '../../client/listing/escape.ts';
import type { HoldTimesReader } from '../../client/listing/held.ts';
import { concatBytes, hasPrefix, toBytes, withoutNamespace } from '../../client/values.ts';
import { WatchStreamPool } from '../../client/watch/stream-pool.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../../client/wire/codec.ts';
import { SortOrder, SortTarget } from '../../proto/generated/enums.ts';
import type { Replayed, Sources } from '../diagnosis/explain.ts';
import type { HolderTracker } from '../diagnosis/holders.ts';
import type { MemberReport } from '../diagnosis/timeline.ts';
import { type Context, localRead, suggestCommand } from './context.ts';
import { formatError, generalError } from './exit.ts';
import { listMemberEndpoints, type MemberEndpoint } from './member-endpoints.ts';
import { isProgress, RawWatcher } from './raw-watcher.ts';

/** Keeps the complete response, for JSON output. */
export interface WireReport extends MemberReport {
  readonly response?: ResponseOf<'explain'>;
}

interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

const progressIntervalMs = 50;
/** As the revision of a read, 0 means the present one. */
const present = 0n;
const oldestFirst = { sortTarget: SortTarget.CREATE, sortOrder: SortOrder.ASCEND };

export async function openWhySources(context: Context, namespace: string): Promise<Sources<WireReport>> {
  const members = await listMemberEndpoints(context);
  return new WhySources(context, (await context.client()).clientContext, members, namespace);
}

class WhySources implements Sources<WireReport> {
  readonly #context: Context;
  readonly #clientContext: ClientContext;
  readonly #members: readonly MemberEndpoint[];
  readonly #namespace: string;
  /** Set when a read has found no leader, so that later ones do not wait for one again. */
  #isLocal = false;
  /** `fetchReports` is given only a lease. If it is denied, its advice names the lock that was replayed before. */
  #replayedName: string | undefined;

  constructor(context: Context, clientContext: ClientContext, members: readonly MemberEndpoint[], namespace: string) {
    this.#context = context;
    this.#clientContext = clientContext;
    this.#members = members;
    this.#namespace = namespace;
  }

  nowMs(): number {
    return this.#clientContext.clock.wallMs();
  }

  suggest(command: string, target: Suggestion): string {
    return suggestCommand(this.#context, command, target);
  }

  fetchReports(lease: bigint): Promise<readonly WireReport[]> {
    return Promise.all(this.#members.map((member) => this.#fetchReport(member, lease)));
  }

  async replay(name: string, tracker: HolderTracker): Promise<Replayed> {
    this.#replayedName = name;
    // The range covers the key itself and its lock queue, because `0` is the character after `/`. It also covers keys
    // such as `NAME-x`, which the tracker ignores.
    const range = { key: toBytes(this.#namespace + name), rangeEnd: toBytes(`${this.#namespace}${name}0`) };
    const confirmedRevision = await this.#readRevision(range);
    const hasLeader = confirmedRevision !== undefined;
    let replayedRevision = present;
    // The client opens a watch only on a member that has a leader, so the local copy has no history.
    if (hasLeader) replayedRevision = await this.#watch(range, confirmedRevision, tracker);
    else await this.#addExisting(range, present, tracker);
    return {
      isLocal: this.#isLocal,
      readValue: (key) => this.#readValue(key, this.#isLocal ? present : replayedRevision),
      readHoldTimes: (holders) => this.#readHoldTimes(holders),
      readCommitTimes: async (revisions) => (await this.#callHoldTimes({ revisions }))?.commitTimes ?? [],
    };
  }

  async #fetchReport({ endpoint, ...member }: MemberEndpoint, lease: bigint): Promise<WireReport> {
    if (endpoint === '') return { ...member, failure: 'has not started yet' };
    try {
      // `life` describes the lease if it exists, and `end` how it last ended. Each names a key.
      const { life, end, ...rest } = await this.#context.readFrom(endpoint, 'explain', { id: lease });
      const response = { ...rest, life: life && this.#stripNamespace(life), end: end && this.#stripNamespace(end) };
      return { ...member, response, receivedAtMs: this.nowMs() };
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      if (error.code === 'permission_denied') {
        const command = this.suggest('locks', { name: this.#replayedName });
        const remedy = `${escapeControls(command)} shows a lock's holder without its lease`;
        throw generalError(`${formatError(error)}; the lease has a key that the user may not read. ${remedy}`);
      }
      const failure = error.code === 'unimplemented' ? 'does not support this query' : 'is not responding';
      return { ...member, failure };
    }
  }

  /** Removes the namespace from a key that has it. */
  #stripNamespace<T extends { readonly key: Uint8Array }>(item: T): T {
    const namespace = toBytes(this.#namespace);
    return hasPrefix(item.key, namespace) ? { ...item, key: withoutNamespace(item.key, namespace) } : item;
  }

  /** Returns the cluster's current revision, or undefined if no leader confirms it, which also sets `#isLocal`. */
  async #readRevision(range: KeyRange): Promise<bigint | undefined> {
    if (this.#isLocal) return undefined;
    try {
      return getHeader(await this.#context.call('range', { ...range, countOnly: true }, 'read')).revision;
    } catch (error) {
      if (!(error instanceof LeaseError && ['no_leader', 'timeout', 'unavailable'].includes(error.code))) throw error;
      this.#isLocal = true;
      return undefined;
    }
  }

  #read(range: Partial<KeyRange>, revision: bigint): Promise<ResponseOf<'range'>> {
    const request = { ...range, ...oldestFirst, revision, serializable: this.#isLocal };
    return this.#context.call('range', request, this.#isLocal ? localRead : 'read');
  }

  async #readValue(key: string, revision: bigint): Promise<Uint8Array | undefined> {
    try {
      return (await this.#read({ key: toBytes(this.#namespace + key) }, revision)).kvs[0]?.value;
    } catch (error) {
      if (hasCode(error, 'permission_denied')) return undefined;
      throw error;
    }
  }

  async #readHoldTimes(keys: Parameters<HoldTimesReader>[0]): ReturnType<HoldTimesReader> {
    const holders = keys.map(({ key, token }) => ({ key: concatBytes(toBytes(this.#namespace), key), token }));
    return (await this.#callHoldTimes({ holders }))?.times ?? [];
  }

  async #callHoldTimes(request: RequestOf<'holdTimes'>): Promise<ResponseOf<'holdTimes'> | undefined> {
    const serializable = this.#isLocal;
    try {
      return await this.#context.call('holdTimes', { ...request, serializable }, serializable ? localRead : 'read');
    } catch (error) {
      // The rest is still of use, and etcd lacks this method.
      if (error instanceof LeaseError) return undefined;
      throw error;
    }
  }

  /** Gives the tracker the keys that existed at the revision. */
  async #addExisting(range: KeyRange, revision: bigint, tracker: HolderTracker): Promise<void> {
    const response = await this.#read(range, revision);
    for (const kv of response.kvs) tracker.addExisting(this.#stripNamespace(kv));
  }

  /**
   * Replays the events from the last compaction to at least `revisionMin`, and returns the revision reached. The first
   * watch starts at revision 1. If that is compacted, the member cancels the watch and names the compaction revision,
   * from which the next watch continues.
   */
  async #watch(range: KeyRange, revisionMin: bigint, tracker: HolderTracker): Promise<bigint> {
    const streams = new WatchStreamPool(this.#clientContext);
    // A member responds to a progress request only after it has sent all pending events, so that response marks the end
    // of its history. The request is repeated, because it reaches only a stream that is open, and because the member
    // may not have applied `revisionMin` yet.
    const requestProgress = (): Timer =>
      this.#clientContext.clock.after(progressIntervalMs, () => {
        streams.requestProgress();
        progressTimer = requestProgress();
      });
    let progressTimer = requestProgress();
    try {
      let startRevision = 1n;
      for (;;) {
        const watcher = new RawWatcher(streams, { ...range, startRevision });
        let compactRevision = 0n;
        try {
          for await (const response of watcher.responses()) {
            for (const event of response.events) {
              tracker.apply({ ...event, kv: event.kv && this.#stripNamespace(event.kv) });
            }
            const isAtEnd = isProgress(response) && getHeader(response).revision >= revisionMin;
            if (isAtEnd) return getHeader(response).revision;
            // A cancellation is the last response, so the inner loop ends after it.
            if (response.canceled) {
              compactRevision = response.compactRevision;
              const isCompacted = compactRevision !== 0n;
              if (!isCompacted) throw generalError(response.cancelReason);
            }
          }
        } finally {
          watcher.close();
        }
        // Earlier events were compacted, so start from the keys that existed at the compaction revision.
        tracker.forgetKeys();
        await this.#addExisting(range, compactRevision, tracker);
        startRevision = compactRevision + 1n;
      }
    } finally {
      progressTimer.cancel();
    }
  }
}
