/**
 * An intrusive FIFO queue that supports removal from the middle. An item can be in at most one queue. A `Set` that
 * constantly fills and empties would allocate tables in V8's old generation and cause full garbage collections.
 */

/** The links are managed by the queue, and are undefined while the item is not queued. */
export interface Linked<T> {
  prevInQueue?: T | undefined;
  nextInQueue?: T | undefined;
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
    for (let item = this.#first; item !== undefined; item = item.nextInQueue) items.push(item);
    return items;
  }

  /** An item that is already queued keeps its position. */
  add(item: T): void {
    if (this.#has(item)) return;
    item.prevInQueue = this.#last;
    if (this.#last === undefined) this.#first = item;
    else this.#last.nextInQueue = item;
    this.#last = item;
  }

  take(): T | undefined {
    const first = this.#first;
    if (first !== undefined) this.remove(first);
    return first;
  }

  remove(item: T): void {
    if (!this.#has(item)) return;
    const { prevInQueue, nextInQueue } = item;
    if (prevInQueue === undefined) this.#first = nextInQueue;
    else prevInQueue.nextInQueue = nextInQueue;
    if (nextInQueue === undefined) this.#last = prevInQueue;
    else nextInQueue.prevInQueue = prevInQueue;
    item.prevInQueue = undefined;
    item.nextInQueue = undefined;
  }

  #has(item: T): boolean {
    return item.prevInQueue !== undefined || item === this.#first;
  }
}
