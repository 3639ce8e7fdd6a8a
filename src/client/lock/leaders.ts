/** The leader of an election: read once, or followed. Keeps all candidates up to date from a watch, so that no leader is missed. */
import { withAnySignal } from '../abort.ts';
import { sleep } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError } from '../errors.ts';
import { listAll, type Page } from '../kv/pages.ts';
import { KeyValue, raw } from '../kv/views.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type KeyRange, keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchEvent } from '../watch/events.ts';
import { pauseAfter } from '../watch/lanes.ts';
import { Watch } from '../watch/watch.ts';
import type { QueueParts } from './queue.ts';
import { oldestRange } from './queue-wire.ts';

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

/** Reads the present leader. */
export async function oldest(core: Core, queue: WireRange, settings: CallSettings): Promise<Leader | undefined> {
  const { kvs } = await core.calls.call('range', oldestRange(queue), { kind: 'read' }, settings);
  return kvs[0] === undefined ? undefined : leaderOf(new KeyValue(kvs[0], { namespace: core.namespace, codec: raw }));
}

function leaderOf({ bytes, text, createRevision, key }: KeyValue): Leader {
  return { value: bytes, text, token: createRevision, key };
}

/** Yields the present leader, then each change. Ends when `stop` fires. Throws if the cluster refuses for good. */
export async function* leaders(
  { core, lanes }: QueueParts,
  queue: WireRange,
  stop: AbortSignal,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const seen = new Candidates();
  const range = { prefix: withoutNamespace(queue.key, core.namespace) };
  try {
    const { items, revision } = await listed(core, range, stop);
    seen.list(items);
    yield* seen.unread();
    await using watch = new Watch(lanes, range, { from: revision + 1n, signal: stop });
    for (let events = await watch.batch(); events !== undefined; events = await watch.batch()) {
      seen.apply(events);
      yield* seen.unread();
    }
  } catch (error) {
    if (!stop.aborted || core.closed.aborted) throw error;
  }
}

/** Lists all candidates; retries until it succeeds. */
async function listed(core: Core, range: KeyRange, stop: AbortSignal): Promise<Page<Uint8Array>> {
  for (let failures = 0; ; failures++) {
    try {
      return await listAll(core, range, { codec: raw, signal: stop });
    } catch (error) {
      if (stop.aborted || !(error instanceof LeaseError) || !error.retryable) throw error;
      await withAnySignal([stop, core.closed], (signal) => sleep(core.clock, pauseAfter(core, failures), signal));
    }
  }
}

/** The candidates in the queue, and the leaders not yet reported. */
class Candidates {
  readonly #kvs = new Map<string, KeyValue>();
  #told: KeyValue | undefined | 'nothing' = 'nothing';
  readonly #unread: (Leader | undefined)[] = [];

  list(items: readonly KeyValue[]): void {
    this.#kvs.clear();
    for (const kv of items) this.#kvs.set(keyId(kv.key), kv);
    this.#look();
  }

  /** Looks for a new leader after each revision, as each may have its own. */
  apply(events: readonly WatchEvent[]): void {
    let at = events[0]?.revision;
    for (const event of events) {
      if (event.revision !== at) this.#look();
      at = event.revision;
      if (event.type === 'put') this.#kvs.set(keyId(event.key), event.kv);
      else if (event.type === 'delete') this.#kvs.delete(keyId(event.key));
      else if (event.type === 'resync') this.list(event.items);
    }
    this.#look();
  }

  /** Leaders not yet reported. */
  *unread(): Generator<Leader | undefined, void, undefined> {
    while (this.#unread.length > 0) yield this.#unread.shift();
  }

  #look(): void {
    let first: KeyValue | undefined;
    for (const kv of this.#kvs.values())
      if (first === undefined || kv.createRevision < first.createRevision) first = kv;
    const told = this.#told;
    if (
      told !== 'nothing' &&
      told?.createRevision === first?.createRevision &&
      told?.modRevision === first?.modRevision
    )
      return;
    this.#told = first;
    this.#unread.push(first === undefined ? undefined : leaderOf(first));
  }
}
