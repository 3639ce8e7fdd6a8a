/**
 * Limits unsent answers, per connection and in total. An answer beyond a connection's limit is refused. Above the total, the connection
 * with the most unsent bytes is cut. Keeps estimates, and counts exactly only when one reaches a limit. Knows no socket.
 */

/** A connection that keeps unsent bytes. */
export interface Keeper {
  /** Its last exact count, plus all bytes admitted since. Begins at 0, and belongs to the budget. */
  estimate: number;
  /** Exact number of bytes it keeps. */
  kept(): number;
  cut(): void;
}

export interface UnreadLimits {
  readonly perConnectionBytesMax: number;
  readonly bytesMax: number;
}

/** Share of a connection's limit reserved for answers that are being made. */
const spareShare = 1 / 4;

export class SendBudget {
  readonly #limits: UnreadLimits;
  readonly #keepers = new Set<Keeper>();
  #estimate = 0;

  constructor(limits: UnreadLimits) {
    this.#limits = limits;
  }

  add(keeper: Keeper): void {
    this.#keepers.add(keeper);
  }

  /** For good: a late answer may still be admitted for it, and must not bring it back. */
  remove(keeper: Keeper): void {
    this.#keepers.delete(keeper);
  }

  /** Whether `bytes` more may wait for this client. A single answer always may, however large. */
  admit(keeper: Keeper, bytes: number): boolean {
    const { perConnectionBytesMax, bytesMax } = this.#limits;
    const estimate = keeper.estimate + bytes;
    if (estimate > perConnectionBytesMax) {
      const kept = keeper.kept();
      if (kept > 0 && kept + bytes > perConnectionBytesMax) {
        keeper.estimate = kept;
        return false;
      }
      keeper.estimate = kept + bytes;
    } else keeper.estimate = estimate;
    this.#estimate += bytes;
    if (this.#estimate > bytesMax) this.#makeRoom(bytes);
    return true;
  }

  /** Whether so little room is left for this client that its next answer need not be made. */
  full(keeper: Keeper): boolean {
    const nearly = (1 - spareShare) * this.#limits.perConnectionBytesMax;
    if (keeper.estimate <= nearly) return false;
    keeper.estimate = keeper.kept();
    return keeper.estimate > nearly;
  }

  /** Counts exactly, then cuts the connections that keep the most until the total fits. */
  #makeRoom(bytes: number): void {
    const all = [...this.#keepers].map((keeper) => ({ keeper, kept: keeper.kept() }));
    all.sort((a, b) => b.kept - a.kept);
    this.#estimate = bytes;
    for (const { kept } of all) this.#estimate += kept;
    for (const { keeper, kept } of all) {
      if (this.#estimate <= this.#limits.bytesMax || kept === 0) break;
      this.#estimate -= kept;
      this.#keepers.delete(keeper);
      keeper.cut();
    }
  }
}
