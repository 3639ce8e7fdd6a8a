/**
 * Gives an admitted holder of a semaphore a number that no other holder has. The holder writes a number into its own
 * key, and keeps it if no other key has it then. Of two holders that write the same number, at least the later one sees
 * the other. The claim ends with the key, and is ignored by holders that need no slot.
 *
 * To read every holder for that would make n holders cost n². Each claim therefore also notes which slots were free at
 * some revision. The next holder starts from the newest note, and reads only the keys that were written since. All
 * holders are read only if no note is at hand, or its slots are used up.
 * Invariants: F8 (semaphores respect their limit, and their slots are unique).
 */
import type { KeyValue } from '../../proto/generated/messages.ts';
import { unlessAborted } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { keyHas } from '../kv/guard.ts';
import { sortFields } from '../kv/operations.ts';
import { decodeIdentity, encodeIdentity } from '../listing/identity.ts';
import { keyId, parseJson } from '../values.ts';
import { getHeader } from '../wire/codec.ts';
import { decodeFreeSlots, type FreeSlots, pickSlot, toFields, withoutClaims } from './free-slots.ts';
import { exclusive } from './mode.ts';
import { keyDeletedError } from './queue-monitor.ts';
import { readQueue } from './queue-reads.ts';
import { firstKv, isCandidate, type QueueKey, type Revisions, tagRange, toRangeOp } from './queue-txns.ts';
import type { Wait } from './wait.ts';

interface Holder extends QueueKey, Revisions {
  /** The key's value, without a slot. */
  readonly value: Uint8Array;
}

interface Written {
  readonly own: KeyValue;
  /** Those of the other holders. */
  readonly claims: readonly number[];
  readonly revision: bigint;
}

const read = { kind: 'read', isUrgent: true } as const;
/** Enough for the holder's own key, the last claim, and a key from before its note. */
const recentKeysMin = 4;
const lastWrittenFirst = sortFields({ by: 'modRevision', order: 'descending' });

/** For each client, the end of its last claim in each semaphore. None rejects. */
const lastClaims = new WeakMap<ClientContext, Map<string, Promise<unknown>>>();

/**
 * Rejects with `lease_lost` if the key is deleted. A client's claims in one semaphore take turns, or those of a burst
 * would collide, and each would read all the others.
 */
export async function claimSlot(
  context: ClientContext,
  holder: Holder,
  wait: Wait,
  signal: AbortSignal,
): Promise<number> {
  const [claims, id] = [lastClaims.getOrInsertComputed(context, () => new Map()), keyId(holder.queue.key)];
  const earlier = claims.get(id) ?? Promise.resolve();
  const slot = unlessAborted(earlier, signal).then(() => new Claim(context, holder, wait, signal).run());
  const end: Promise<boolean> = Promise.allSettled([earlier, slot]).then(
    () => claims.get(id) === end && claims.delete(id),
  );
  claims.set(id, end);
  return await slot;
}

class Claim {
  readonly #context: ClientContext;
  readonly #holder: Holder;
  readonly #wait: Wait;
  readonly #signal: AbortSignal;

  constructor(context: ClientContext, holder: Holder, wait: Wait, signal: AbortSignal) {
    this.#context = context;
    this.#holder = holder;
    this.#wait = wait;
    this.#signal = signal;
  }

  async run(): Promise<number> {
    let { modRevision } = this.#holder;
    let free = await this.#readRecent();
    // The lowest slot keeps the note short. After a collision, the choice is random, so that the rivals part.
    for (let spread = 1; ;) {
      const slot = free && pickSlot(free, spread, this.#context.clock.random());
      if (free === undefined || slot === undefined) {
        free = await this.#readAll();
        continue;
      }
      const { own, claims, revision } = await this.#write(slot, free, modRevision);
      if (decodeIdentity(own.value).slot === slot && !claims.includes(slot)) return slot;
      ({ modRevision } = own);
      free = withoutClaims(free, claims, revision);
      spread = 2 * Math.max(spread, 2 * claims.length);
    }
  }

  /** Reads back to the newest note. Returns undefined if there is none, or to read all holders costs less. */
  async #readRecent(): Promise<FreeSlots | undefined> {
    const { queue, mode } = this.#holder;
    for (let limit = recentKeysMin; limit < mode.capacity; limit *= 8) {
      const request = { ...tagRange(queue, mode.tag), ...lastWrittenFirst, limit: BigInt(limit) };
      const response = await this.#retry((signal) => this.#context.calls.call('range', request, read, { signal }));
      const { kvs, more } = response;
      const oldestRevision = kvs.at(-1)?.modRevision ?? 0n;
      const note = more
        ? this.#others(kvs)
            .map((kv) => decodeFreeSlots(kv, mode.capacity))
            .find((each) => each !== undefined && each.revision >= oldestRevision)
        : this.#allFree();
      if (note !== undefined) return withoutClaims(note, this.#claims(kvs), getHeader(response).revision);
    }
    return undefined;
  }

  async #readAll(): Promise<FreeSlots> {
    // With its own mode, the read would also return the keys before the holder, which are among the front.
    const candidate = { ...this.#holder, mode: exclusive };
    const { capacity } = this.#holder.mode;
    const { own, front } = await this.#retry((signal) => readQueue(this.#context, candidate, capacity, signal));
    if (own === undefined) throw keyDeletedError();
    return withoutClaims(this.#allFree(), this.#claims(front.kvs), front.revision);
  }

  /** Writes the claim, and reads the claims since the note in the same transaction. */
  async #write(slot: number, free: FreeSlots, modRevision: bigint): Promise<Written> {
    const { queue, mode, key, token } = this.#holder;
    const value = encodeIdentity({ ...(parseJson(this.#holder.value) as object), ...toFields(free), slot });
    const reads = [{ key }, { ...tagRange(queue, mode.tag), minModRevision: free.revision + 1n }].map(toRangeOp);
    const txn = {
      // An attempt that arrives late must not replace a later claim.
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [{ requestPut: { key, value, ignoreLease: true } }, ...reads],
      failure: reads,
    };
    const response = await this.#retry((signal) =>
      this.#context.calls.call('txn', txn, { kind: 'repeatable' }, { signal }),
    );
    const own = firstKv(response, Number(response.succeeded));
    if (own?.createRevision !== token) throw keyDeletedError();
    const claims = this.#claims(response.responses.at(-1)?.responseRange?.kvs ?? []);
    return { own, claims, revision: getHeader(response).revision };
  }

  #allFree(): FreeSlots {
    return { revision: 0n, intervals: [[0, this.#holder.mode.capacity]] };
  }

  #others(kvs: readonly KeyValue[]): readonly KeyValue[] {
    const { queue, key } = this.#holder;
    return kvs.filter((kv) => isCandidate(queue, kv) && Buffer.compare(kv.key, key) !== 0);
  }

  #claims(kvs: readonly KeyValue[]): readonly number[] {
    return this.#others(kvs).flatMap(({ value }) => decodeIdentity(value).slot ?? []);
  }

  #retry<T>(action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#wait.retry(() => action(this.#signal), this.#signal);
  }
}
