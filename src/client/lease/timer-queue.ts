/**
 * A timer queue for many items. Due times are rounded down to a resolution, items with the same rounded time share a
 * slot, and slots are kept in a heap. Adding, removing and taking are cheap, and removed items are not retained.
 */
import { heapPop, heapPush } from '../heap.ts';

export class TimerQueue<T> {
  /** Time in ms → items due then. No slot is empty. */
  readonly #slots = new Map<number, Set<T>>();
  /** A binary heap of slot times. Entries of removed slots stay until they reach the top or become too many. */
  #heap: number[] = [];
  /** The slot that `takeFirst` is emptying. */
  #cursor: { readonly slot: Set<T>; readonly items: Iterator<T> } | undefined;

  /** For tests. Includes the entries of removed slots. */
  get heapSize(): number {
    return this.#heap.length;
  }

  /** Adds `item` to the slot for `atMs`, rounded down to the resolution. Returns the slot's time, for `remove`. */
  add(item: T, atMs: number, resolutionMs: number): number {
    const slotMs = Math.floor(atMs / resolutionMs) * resolutionMs;
    const slot = this.#slots.get(slotMs);
    if (slot !== undefined) slot.add(item);
    else {
      this.#slots.set(slotMs, new Set([item]));
      heapPush(this.#heap, slotMs, isBefore);
    }
    return slotMs;
  }

  remove(item: T, slotMs: number): void {
    const slot = this.#slots.get(slotMs);
    if (slot?.delete(item) !== true || slot.size > 0) return;
    this.#slots.delete(slotMs);
    if (this.#slots.size === 0) this.#heap = [];
    else if (this.#heap.length > 2 * this.#slots.size + staleMax) this.#heap = [...this.#slots.keys()].sort(ascending);
  }

  /** Time of the next due item. */
  nextMs(): number | undefined {
    for (;;) {
      const first = this.#heap[0];
      if (first === undefined || this.#slots.has(first)) return first;
      heapPop(this.#heap, isBefore);
    }
  }

  /** Removes all due items, earliest first, and calls `onDue` for each. Items added meanwhile must not be due yet. */
  takeDue(nowMs: number, onDue: (item: T) => void): void {
    for (let slotMs = this.nextMs(); slotMs !== undefined && slotMs <= nowMs; slotMs = this.nextMs()) {
      const slot = this.#slots.get(slotMs) as Set<T>;
      this.#slots.delete(slotMs);
      heapPop(this.#heap, isBefore);
      for (const item of slot) onDue(item);
    }
  }

  /** Removes and returns the earliest item; within a slot, the one added first. */
  takeFirst(): T | undefined {
    const slotMs = this.nextMs();
    if (slotMs === undefined) return undefined;
    const slot = this.#slots.get(slotMs) as Set<T>;
    // The iterator is reused, because a new one would skip over all removed items each time.
    if (this.#cursor?.slot !== slot) this.#cursor = { slot, items: slot.values() };
    const first = this.#cursor.items.next().value as T;
    this.remove(first, slotMs);
    return first;
  }
}

/** The heap is rebuilt once its stale entries, whose slots were removed, outnumber the live ones by more than this. */
const staleMax = 64;
const ascending = (a: number, b: number): number => a - b;
const isBefore = (a: number, b: number): boolean => a < b;
