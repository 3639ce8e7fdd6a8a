/**
 * Items that wait for their turn, each once, and may leave early. They carry the links themselves, so an item stands in one queue at most.
 * A `Set` that fills and empties all the time makes new tables in V8's old generation, and so full collections.
 */

/** Undefined outside a queue. Only the queue sets them. */
export interface Linked<T> {
  before?: T | undefined;
  behind?: T | undefined;
}

export class LinkedQueue<T extends Linked<T>> {
  #first: T | undefined;
  #last: T | undefined;

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  get first(): T | undefined {
    return this.#first;
  }

  toArray(): T[] {
    const items: T[] = [];
    for (let item = this.#first; item !== undefined; item = item.behind) items.push(item);
    return items;
  }

  /** An item that waits already keeps its place. */
  add(item: T): void {
    if (this.#has(item)) return;
    item.before = this.#last;
    if (this.#last === undefined) this.#first = item;
    else this.#last.behind = item;
    this.#last = item;
  }

  /** Removes the first item. */
  take(): T | undefined {
    const first = this.#first;
    if (first !== undefined) this.remove(first);
    return first;
  }

  remove(item: T): void {
    if (!this.#has(item)) return;
    const { before, behind } = item;
    if (before === undefined) this.#first = behind;
    else before.behind = behind;
    if (behind === undefined) this.#last = before;
    else behind.before = before;
    item.before = undefined;
    item.behind = undefined;
  }

  #has(item: T): boolean {
    return item.before !== undefined || item === this.#first;
  }
}
