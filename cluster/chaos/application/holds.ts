/** The times in which the copies held locks, for the timeline, in bounded memory. */

export interface Hold {
  readonly copy: number;
  readonly lock: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** More than 1 if it stands for several short holds. Other copies may have held the lock between those. */
  readonly count: number;
}

const holdsMax = 2_000;

export class HoldLog {
  #holds: Hold[] = [];
  /** Holds that are no longer than this are merged across gaps of up to this. */
  #resolutionMs = 10;

  get all(): readonly Hold[] {
    return this.#holds;
  }

  /** Holds may be added in any order. */
  add(hold: Omit<Hold, 'count'>): void {
    if (this.#holds.push({ ...hold, count: 1 }) <= holdsMax) return;
    this.#mergeShort();
    while (this.#holds.length > holdsMax / 2) {
      this.#resolutionMs *= 2;
      this.#mergeShort();
    }
  }

  #mergeShort(): void {
    const isShort = ({ fromMs, toMs, count }: Hold): boolean => count > 1 || toMs - fromMs <= this.#resolutionMs;
    const merged: Hold[] = [];
    for (const hold of this.#holds.filter(isShort).sort((a, b) => a.copy - b.copy || a.fromMs - b.fromMs)) {
      const last = merged.at(-1);
      if (last?.copy !== hold.copy || hold.fromMs - last.toMs > this.#resolutionMs) merged.push(hold);
      else {
        const lock = last.lock === hold.lock ? hold.lock : 'several locks';
        const toMs = Math.max(last.toMs, hold.toMs);
        merged[merged.length - 1] = { ...last, lock, toMs, count: last.count + hold.count };
      }
    }
    this.#holds = [...this.#holds.filter((hold) => !isShort(hold)), ...merged];
  }
}
