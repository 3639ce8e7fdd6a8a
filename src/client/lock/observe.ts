/** Reads or observes the leader of an election. An observer tracks all candidates with a watch, to miss no leader. */

import { isInQueue } from '../../proto/lock-key.ts';
import type { ClientContext } from '../context.ts';
import { hasCode, type LeaseError } from '../errors.ts';
import { decodeOptions, KeyValue } from '../kv/results.ts';
import { isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import type { CallSettings } from '../transport/calls.ts';
import { keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchEvent } from '../watch/events.ts';
import { Watch } from '../watch/watch.ts';
import type { QueueParts } from './queue.ts';
import { listCandidates, readOldest } from './queue-reads.ts';

/** A leader, as other clients see it. */
export interface Leader {
  /** The value that the leader proclaims. */
  readonly value: Uint8Array;
  /** The value as UTF-8. */
  readonly text: string;
  /** Fencing token, greater than that of every earlier leader. */
  readonly token: bigint;
  /** The leader's key, without the client's namespace. */
  readonly key: Uint8Array;
}

/** Reads the current leader: the oldest candidate. */
export async function readLeader(
  context: ClientContext,
  queue: WireRange,
  settings: CallSettings,
): Promise<Leader | undefined> {
  const oldest = await readOldest(context, queue, settings);
  return oldest && toLeader(new KeyValue(oldest, decodeOptions(context.namespace)));
}

function toLeader({ bytes, text, createRevision, key }: KeyValue): Leader {
  return { value: bytes, text, token: createRevision, key };
}

/** Yields the current leader, then each change. Ends when `stop` aborts. Throws on a permanent error. */
export async function* observeLeaders(
  { context, watchPool }: QueueParts,
  queue: WireRange,
  subject: string,
  stop: AbortSignal,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const range = { prefix: withoutNamespace(queue.key, context.namespace) };
  const candidates = new Candidates(queue, context.namespace);
  try {
    const options = { subject, signal: stop, shouldRetry: shouldListAgain };
    const { kvs, revision } = await retryOutages(context, options, () =>
      listCandidates(context, queue, { signal: stop }),
    );
    candidates.reset(kvs.map((kv) => new KeyValue(kv, decodeOptions(context.namespace))));
    yield* candidates.takeUnread();
    await using watch = new Watch(watchPool, range, { from: revision + 1n, signal: stop });
    for (let events = await watch.batch(); events !== undefined; events = await watch.batch()) {
      candidates.apply(events);
      yield* candidates.takeUnread();
    }
  } catch (error) {
    if (!stop.aborted || context.closed.aborted) throw error;
  }
}

/** `compacted` means that compactions kept interrupting a list of several pages. */
function shouldListAgain(error: unknown): error is LeaseError {
  return isTransient(error) || hasCode(error, 'compacted');
}

/** The candidates in the queue, and the leaders not yet reported. */
class Candidates {
  readonly #nameLength: number;
  readonly #namespace: string;
  readonly #kvs = new Map<string, KeyValue>();
  /** Undefined if the last report was that there is no leader; `nothing` before the first report. */
  #lastReported: KeyValue | undefined | 'nothing' = 'nothing';
  readonly #unread: (Leader | undefined)[] = [];

  constructor(queue: WireRange, namespace: Uint8Array) {
    this.#nameLength = queue.key.length - 1;
    this.#namespace = keyId(namespace);
  }

  reset(items: readonly KeyValue[]): void {
    this.#kvs.clear();
    for (const kv of items) this.#put(kv);
    this.#checkLeader();
  }

  /** Checks for a new leader after each revision, since every revision may change it. */
  apply(events: readonly WatchEvent[]): void {
    let revision = events[0]?.revision;
    for (const event of events) {
      if (event.revision !== revision) this.#checkLeader();
      revision = event.revision;
      if (event.type === 'put') this.#put(event.kv);
      else if (event.type === 'delete') this.#kvs.delete(keyId(event.key));
      else if (event.type === 'resync') this.reset(event.items);
    }
    this.#checkLeader();
  }

  /** Removes and returns the leaders that have not been reported yet. */
  takeUnread(): readonly (Leader | undefined)[] {
    return this.#unread.splice(0);
  }

  #put(kv: KeyValue): void {
    const id = keyId(kv.key);
    if (isInQueue(this.#nameLength, this.#namespace + id, kv.lease, kv.version > 1n)) this.#kvs.set(id, kv);
    else this.#kvs.delete(id);
  }

  #checkLeader(): void {
    let first: KeyValue | undefined;
    for (const kv of this.#kvs.values()) {
      if (first === undefined || kv.createRevision < first.createRevision) first = kv;
    }
    const lastReported = this.#lastReported;
    const isUnchanged =
      lastReported !== 'nothing' &&
      lastReported?.createRevision === first?.createRevision &&
      lastReported?.modRevision === first?.modRevision;
    if (isUnchanged) return;
    this.#lastReported = first;
    this.#unread.push(first === undefined ? undefined : toLeader(first));
  }
}
