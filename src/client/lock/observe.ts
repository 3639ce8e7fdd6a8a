/** Reads or observes the leader of an election. An observer tracks all candidates with a watch, to miss no leader. */
import type { Core } from '../core.ts';
import { hasCode, type LeaseError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import { decodeOptions, KeyValue } from '../kv/results.ts';
import { isTransient } from '../refusals.ts';
import { retry } from '../retry.ts';
import type { CallSettings } from '../transport/calls.ts';
import { keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchEvent } from '../watch/events.ts';
import { Watch } from '../watch/watch.ts';
import type { QueueContext } from './queue.ts';
import { isNested, oldestKeyRequest } from './queue-txns.ts';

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

/** Reads the current leader: the oldest key in the queue, unless that belongs to a nested name. */
export async function readLeader(core: Core, queue: WireRange, settings: CallSettings): Promise<Leader | undefined> {
  const { kvs } = await core.calls.call('range', oldestKeyRequest(queue), { kind: 'read' }, settings);
  const [oldest] = kvs;
  if (oldest === undefined || isNested(oldest.key, queue.key)) return undefined;
  return toLeader(new KeyValue(oldest, decodeOptions(core.namespace)));
}

function toLeader({ bytes, text, createRevision, key }: KeyValue): Leader {
  return { value: bytes, text, token: createRevision, key };
}

/** Yields the current leader, then each change. Ends when `stop` aborts. Throws on a permanent error. */
export async function* observeLeaders(
  { core, watchPool }: QueueContext,
  queue: WireRange,
  subject: string,
  stop: AbortSignal,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const range = { prefix: withoutNamespace(queue.key, core.namespace) };
  const candidates = new Candidates(range.prefix);
  try {
    const options = { subject, signal: stop, shouldRetry: shouldListAgain };
    const { items, revision } = await retry(core, options, () => listAll<Uint8Array>(core, range, { signal: stop }));
    candidates.reset(items);
    yield* candidates.takeUnread();
    await using watch = new Watch(watchPool, range, { from: revision + 1n, signal: stop });
    for (let events = await watch.batch(); events !== undefined; events = await watch.batch()) {
      candidates.apply(events);
      yield* candidates.takeUnread();
    }
  } catch (error) {
    if (!stop.aborted || core.closed.aborted) throw error;
  }
}

/** `compacted` means that compactions kept interrupting a list of several pages. */
function shouldListAgain(error: unknown): error is LeaseError {
  return isTransient(error) || hasCode(error, 'compacted');
}

/** The candidates in the queue, and the leaders not yet reported. */
class Candidates {
  readonly #prefix: Uint8Array;
  readonly #kvs = new Map<string, KeyValue>();
  /** Undefined if the last report was that there is no leader; `nothing` before the first report. */
  #lastReported: KeyValue | undefined | 'nothing' = 'nothing';
  readonly #unread: (Leader | undefined)[] = [];

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
  }

  reset(items: readonly KeyValue[]): void {
    this.#kvs.clear();
    for (const kv of items) this.#kvs.set(keyId(kv.key), kv);
    this.#checkLeader();
  }

  /** Checks for a new leader after each revision, since every revision may change it. */
  apply(events: readonly WatchEvent[]): void {
    let revision = events[0]?.revision;
    for (const event of events) {
      if (event.revision !== revision) this.#checkLeader();
      revision = event.revision;
      if (event.type === 'put') this.#kvs.set(keyId(event.key), event.kv);
      else if (event.type === 'delete') this.#kvs.delete(keyId(event.key));
      else if (event.type === 'resync') this.reset(event.items);
    }
    this.#checkLeader();
  }

  /** Removes and returns the leaders that have not been reported yet. */
  takeUnread(): readonly (Leader | undefined)[] {
    return this.#unread.splice(0);
  }

  #checkLeader(): void {
    let first: KeyValue | undefined;
    for (const kv of this.#kvs.values()) {
      if (first === undefined || kv.createRevision < first.createRevision) first = kv;
    }
    if (first !== undefined && isNested(first.key, this.#prefix)) first = undefined;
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
