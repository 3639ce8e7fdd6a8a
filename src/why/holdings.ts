/**
 * Reconstructs from a key's history who held it, or the lock of that name. A lock is a queue of keys `NAME/…`. The oldest keys hold it as
 * far as their mode allows, and the others wait.
 */
import { lockModeOf } from './lock-mode.ts';

type DeletionCause = 'deleted' | 'expired' | 'revoked';

/** An event of a watch. */
export interface KeyEvent {
  /** 0: a put. */
  readonly type: number;
  readonly kv?:
    | {
        readonly key: Uint8Array;
        readonly lease: bigint;
        readonly createRevision: bigint;
        readonly modRevision: bigint;
      }
    | null
    | undefined;
  readonly cause?: DeletionCause | undefined;
}

const utf8 = new TextDecoder();

export interface Holding {
  readonly key: string;
  /** 0: none. */
  readonly lease: bigint;
  /** Its revisions: when it came to hold, 0 if that was before the last compaction, and when it was over, if it is. */
  readonly from: bigint;
  readonly to: bigint | undefined;
  /** Why it was over, if history says so. */
  readonly cause?: DeletionCause | 'replaced' | undefined;
}

export interface Holdings {
  /** The last ones, the oldest first. */
  readonly past: readonly Holding[];
  /** How many there were, as far as history goes back. */
  readonly pastCount: number;
  readonly present: readonly Holding[];
  /** Keys of those who wait, the next one first. */
  readonly waiting: readonly string[];
}

interface Held {
  readonly lease: bigint;
  readonly createRevision: bigint;
  /** Undefined while it waits. */
  from: bigint | undefined;
}

export class HoldingReader {
  readonly #name: string;
  readonly #pastMax: number;
  #past: Holding[] = [];
  #pastCount = 0;
  /** In the order in which they were made. */
  readonly #live = new Map<string, Held>();
  /** The two parts of the queue. */
  readonly #holders = new Set<string>();
  readonly #waiters = new Map<string, Held>();

  constructor(name: string, pastMax: number) {
    this.#name = name;
    this.#pastMax = pastMax;
  }

  /** Takes events in their order. `revision`: 0 for keys of which only this is known, that they were there. */
  take({ type, kv, cause }: KeyEvent, revision = kv?.modRevision ?? 0n): void {
    if (!kv) return;
    const key = utf8.decode(kv.key);
    if (key !== this.#name && !key.startsWith(`${this.#name}/`)) return;
    const { createRevision, lease } = kv;
    const before = this.#live.get(key);
    if (type === 0 && before?.lease === lease && before.createRevision === createRevision) return;
    if (before?.from !== undefined)
      this.#over({ key, lease: before.lease, from: before.from, to: revision, cause: type === 0 ? 'replaced' : cause });
    // A new lease does not change its place in the queue.
    if (type === 0) {
      const entry = { lease, createRevision, from: before?.from === undefined ? undefined : revision };
      this.#live.set(key, entry);
      if (key !== this.#name && entry.from === undefined) this.#waiters.set(key, entry);
    } else for (const keys of [this.#live, this.#holders, this.#waiters]) keys.delete(key);
    this.#admit(revision);
  }

  get holdings(): Holdings {
    const live = [...this.#live].map(([key, each]) => ({ key, ...each }));
    const present = live.flatMap(({ key, lease, from }) =>
      from === undefined ? [] : [{ key, lease, from, to: undefined }],
    );
    const waiting = [...this.#waiters.keys()];
    return { past: this.#past.slice(-this.#pastMax), pastCount: this.#pastCount, present, waiting };
  }

  #over(holding: Holding): void {
    this.#pastCount++;
    this.#past.push(holding);
    if (this.#past.length > 2 * this.#pastMax) this.#past = this.#past.slice(-this.#pastMax);
  }

  /** Admits the key itself, and waiters in order for as long as they can share the lock with its holders. */
  #admit(revision: bigint): void {
    const own = this.#live.get(this.#name);
    if (own !== undefined) own.from ??= revision;
    for (const [key, waiter] of this.#waiters) {
      const [holder = key] = this.#holders;
      const { capacity } = lockModeOf(this.#name, key);
      if (this.#holders.size >= capacity || lockModeOf(this.#name, holder).capacity !== capacity) return;
      waiter.from = revision;
      this.#waiters.delete(key);
      this.#holders.add(key);
    }
  }
}
