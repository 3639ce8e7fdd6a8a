/**
 * Who held a key, or the lock of that name, one after the other, as its history tells. A lock is a queue of keys `NAME/…`: the oldest owns
 * it, the others wait.
 */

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
    if (type === 0)
      this.#live.set(key, { lease, createRevision, from: before?.from === undefined ? undefined : revision });
    else this.#live.delete(key);
    this.#callNext(revision);
  }

  get holdings(): Holdings {
    const live = [...this.#live].map(([key, each]) => ({ key, ...each }));
    const present = live.flatMap(({ key, lease, from }) =>
      from === undefined ? [] : [{ key, lease, from, to: undefined }],
    );
    const waiting = live.filter(({ from }) => from === undefined).map(({ key }) => key);
    return { past: this.#past.slice(-this.#pastMax), pastCount: this.#pastCount, present, waiting };
  }

  #over(holding: Holding): void {
    this.#pastCount++;
    this.#past.push(holding);
    if (this.#past.length > 2 * this.#pastMax) this.#past = this.#past.slice(-this.#pastMax);
  }

  /** The key itself, and the first of the queue, hold from now on if they did not. */
  #callNext(revision: bigint): void {
    const own = this.#live.get(this.#name);
    if (own !== undefined) own.from ??= revision;
    for (const [key, each] of this.#live) {
      if (key === this.#name) continue;
      each.from ??= revision;
      return;
    }
  }
}
