/**
 * Gives a holder of a semaphore a *slot*: a number below the limit that no other holder has. The holder *claims* a slot
 * by writing the number into its own key, and keeps it if no other key has that number then. Of two holders that write
 * the same number, at least the later one sees the other, and tries again. The claim ends when the key is deleted.
 *
 * If each holder read all the others, n holders would cost n² reads of keys. So each claim also stores a *note*
 * (free-slots.ts), such as "slots 7 to 99 were free at revision 50". The next holder starts from the newest note, and
 * reads only the keys that were written since. It reads all holders only if it finds no note, or the note has no slot
 * left.
 *
 * No claim is overlooked that way. One that was written up to revision 50 is not among the note's slots, and the
 * transaction that writes the new claim reads all that were written after 50. An old note can only lack slots that have
 * become free since.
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

/** What the transaction that writes a claim has read. */
interface Written {
  readonly own: KeyValue;
  /** The slots that other holders have claimed since the read that showed this slot to be free. */
  readonly claims: readonly number[];
  readonly revision: bigint;
}

const read = { kind: 'read', isUrgent: true } as const;
/** Usually enough: the holder's own key, the last claim, one from before that claim's note, and one to spare. */
const recentKeysMin = 4;
/** How many times more keys each further read asks for, so that a large semaphore needs few reads too. */
const recentKeysGrowth = 8;
const lastWrittenFirst = sortFields({ by: 'modRevision', order: 'descending' });

/** For each client and semaphore, a promise that resolves when the client's last claim has succeeded or failed. */
const lastClaims = new WeakMap<ClientContext, Map<string, Promise<unknown>>>();

/**
 * Returns the holder's slot. Rejects with `lease_lost` if its key is deleted. Claims that a client made at the same
 * time would all pick the same slot, and each would read all the others. So its claims in one semaphore take turns.
 */
export async function claimSlot(
  context: ClientContext,
  holder: Holder,
  wait: Wait,
  signal: AbortSignal,
): Promise<number> {
  const lastByQueue = lastClaims.getOrInsertComputed(context, () => new Map());
  const id = keyId(holder.queue.key);
  const earlier = lastByQueue.get(id) ?? Promise.resolve();
  const slot = unlessAborted(earlier, signal).then(() => new Claim(context, holder, wait, signal).run());
  // A cancelled claim can end before the earlier one, so the next waits for both. The last claim removes the entry.
  const end: Promise<void> = Promise.allSettled([earlier, slot]).then(() => {
    if (lastByQueue.get(id) === end) lastByQueue.delete(id);
  });
  lastByQueue.set(id, end);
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
    let free = (await this.#readRecent()) ?? (await this.#readAll());
    // The slot is a random one of the `spread` lowest that are free. The first try takes the lowest, which keeps the
    // note short. Each collision at least doubles the choice, and leaves four slots or more for each claim that it has
    // seen, so that the same holders are unlikely to collide again.
    for (let spread = 1; ;) {
      const slot = pickSlot(free, spread, this.#context.clock.random());
      if (slot === undefined) {
        // This finds a slot, because the other holders are fewer than the limit, and each claims at most one.
        free = await this.#readAll();
        continue;
      }
      const { own, claims, revision } = await this.#write(slot, free, modRevision);
      // The compare also fails in the retry of a write that was applied, so only the key's value tells.
      const isWritten = decodeIdentity(own.value).slot === slot;
      const hasCollided = claims.includes(slot);
      if (isWritten && !hasCollided) return slot;
      ({ modRevision } = own);
      free = withoutClaims(free, claims, revision);
      spread = Math.max(2 * spread, 4 * claims.length);
    }
  }

  /**
   * Reads more and more of the most recently written keys, until they include a note and every key written since that
   * note's revision. Returns undefined once reading all holders would cost less.
   */
  async #readRecent(): Promise<FreeSlots | undefined> {
    const { queue, mode } = this.#holder;
    for (let limit = recentKeysMin; limit < mode.capacity; limit *= recentKeysGrowth) {
      const request = { ...tagRange(queue, mode.tag), ...lastWrittenFirst, limit: BigInt(limit) };
      const response = await this.#retry((signal) => this.#context.calls.call('range', request, read, { signal }));
      const { kvs, more } = response;
      // If the response has all keys, it shows every claim, and no note is needed.
      const free = more ? this.#findUsableNote(kvs) : this.#allFree();
      if (free !== undefined) return withoutClaims(free, this.#claims(kvs), getHeader(response).revision);
    }
    return undefined;
  }

  /** `kvs` has the most recently written keys, newest first. A note is usable if they reach back to its revision. */
  #findUsableNote(kvs: readonly KeyValue[]): FreeSlots | undefined {
    const oldestRevision = kvs.at(-1)?.modRevision ?? 0n;
    const notes = this.#others(kvs).map((kv) => decodeFreeSlots(kv, this.#holder.mode.capacity));
    return notes.find((note) => note !== undefined && note.revision >= oldestRevision);
  }

  async #readAll(): Promise<FreeSlots> {
    // The holders are the first `capacity` keys of the queue. `readQueue` also lists the keys just ahead of this one,
    // which for a semaphore would read the holders twice. So the mode is given as exclusive, which lists only a few.
    const candidate = { ...this.#holder, mode: exclusive };
    const { capacity } = this.#holder.mode;
    const { own, front } = await this.#retry((signal) => readQueue(this.#context, candidate, capacity, signal));
    if (own === undefined) throw keyDeletedError();
    return withoutClaims(this.#allFree(), this.#claims(front.kvs), front.revision);
  }

  /** Writes the claim with `free` as its note, and reads the claims after `free.revision` in the same transaction. */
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
    // The read of the holder's key follows the put, if that was made.
    const own = firstKv(response, response.succeeded ? 1 : 0);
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
