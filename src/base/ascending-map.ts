/**
 * A map whose numbers come in ascending order and mostly go soon: calls that wait, open streams. V8's `Map` makes a new table after some
 * deletions, in the old generation, and leaves the values in the one before. So each of them, with all that it holds, lives until a full
 * collection.
 */
import { assert } from './assert.ts';

/** Places of deleted values that stay, however few the others are. */
const holesMin = 16;
/** Larger arrays are shortened when most of them is unused. */
const roomMin = 4_096;

export class AscendingMap<T extends object> {
  readonly #keys: number[] = [];
  readonly #values: (T | undefined)[] = [];
  /** Places in use, with those of deleted values. */
  #end = 0;
  #size = 0;
  /** The place found last: mostly it is wanted again, or the next one. */
  #near = 0;

  get size(): number {
    return this.#size;
  }

  /** `key` is above all that were added before. */
  add(key: number, value: T): void {
    assert(this.#end === 0 || (this.#keys[this.#end - 1] as number) < key, 'ascending-map: keys ascend');
    this.#keys[this.#end] = key;
    this.#values[this.#end++] = value;
    this.#size++;
  }

  get(key: number): T | undefined {
    const at = this.#placeOf(key);
    return at < 0 ? undefined : this.#values[at];
  }

  has(key: number): boolean {
    return this.get(key) !== undefined;
  }

  /** Returns whether it was there. */
  delete(key: number): boolean {
    const at = this.#placeOf(key);
    if (at < 0 || this.#values[at] === undefined) return false;
    this.#values[at] = undefined;
    if (this.#end > 4 * --this.#size + holesMin) this.#closeHoles();
    return true;
  }

  /** A copy, in the order of the keys. */
  values(): T[] {
    return this.#values.slice(0, this.#end).filter((value) => value !== undefined);
  }

  /** -1 if the key has none. */
  #placeOf(key: number): number {
    const keys = this.#keys;
    let high = this.#end - 1;
    if (high < 0 || key > (keys[high] as number)) return -1;
    if (keys[this.#near] === key) return this.#near;
    if (this.#near < high && keys[this.#near + 1] === key) return ++this.#near;
    for (let low = 0; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((keys[middle] as number) < key) low = middle + 1;
      else high = middle;
    }
    this.#near = high;
    return keys[high] === key ? high : -1;
  }

  #closeHoles(): void {
    const keys = this.#keys;
    const values = this.#values;
    for (let from = 0, to = 0; to < this.#size; from++) {
      const value = values[from];
      if (value === undefined) continue;
      values[from] = undefined;
      keys[to] = keys[from] as number;
      values[to++] = value;
    }
    this.#end = this.#size;
    this.#near = 0;
    if (keys.length <= roomMin) return;
    keys.length = this.#end;
    values.length = this.#end;
  }
}
