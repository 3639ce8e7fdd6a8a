/**
 * The store's revision (K2): grows by one with every command that changes a key, and otherwise only by a bump. Changes of one command
 * share a main revision and are numbered within it by `sub` from 0.
 */
import { assert } from '../base/assert.ts';

/** Position of one change in history. */
export interface Position {
  readonly revision: number;
  readonly sub: number;
}

/** Whether `a` comes before `b`. */
export function isBefore(a: Position, b: Position): boolean {
  return a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub);
}

/**
 * Returns the same number, stored compactly: V8 stores a 32-bit integer in place, but the result of a 64-bit sum in 16 bytes of its own.
 */
export function inPlace(number: number): number {
  const short = number | 0;
  return short === number ? short : number;
}

export class Revisions {
  /** A new store starts at 1, as in etcd. */
  #current = 1;
  #compacted = -1;
  #sub = 0;

  /** The newest complete revision. */
  get current(): number {
    return this.#current;
  }

  /** Lower revisions are refused; -1: never compacted. A compaction at 0 counts, as in etcd. */
  get compacted(): number {
    return this.#compacted;
  }

  /** The current command has changed something. */
  get open(): boolean {
    return this.#sub > 0;
  }

  /** The revision being written. */
  get writing(): number {
    return this.#current + 1;
  }

  /** Number of the next change within the revision being written. */
  nextSub(): number {
    return this.#sub++;
  }

  /** Ends a command: its changes, if any, become the current revision. */
  close(): void {
    if (this.#sub === 0) return;
    this.#current += 1;
    this.#sub = 0;
  }

  skipTo(revision: number): void {
    assert(revision > this.#current && !this.open, 'K2: a bump raises the revision between commands');
    this.#current = revision;
  }

  /** Refuses reads below `revision` from then on. */
  compact(revision: number): void {
    assert(revision > this.#compacted && revision <= this.#current, 'K6: compaction goes forward, up to the present');
    this.#compacted = revision;
  }

  /** Restores the revisions of an image. */
  restore(current: number, compacted: number): void {
    assert(current >= 1 && compacted >= -1 && compacted <= current && !this.open, 'K2: revisions start at 1');
    this.#current = inPlace(current);
    this.#compacted = compacted;
  }
}
