/**
 * Queues lease queries at the primary: those that wait for a round or for applies, and those set aside because a decision about their lease
 * is pending. `primary.ts` has the ack rule.
 * Keeps: replies of one round leave in arrival order; a waiting question delays no other lease's; per lease, order is kept.
 */
import { assert } from '../base/assert.ts';
import { inputsPerTurnMax } from '../base/limits.ts';
import type { LeaseId } from '../state/command.ts';
import type { Index } from '../store/entry.ts';

/** One query to the primary. */
export interface LeaseQuery<Key> {
  /** Identifies the caller; opaque here. */
  readonly key: Key;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  /** A quorum round requested after the question arrived. Never lower than that of an earlier question. */
  readonly ticket: number;
  /** Lessor time of the turn that received it. */
  readonly receiptMs: number;
}

/** The questions of one member while it leads. */
export class QueryQueue<Key> {
  /** In arrival order; those before `#start` are answered or set aside. */
  #line: LeaseQuery<Key>[] = [];
  #start = 0;
  /** An answered round covers the questions in `#line` before this index. */
  #covered = 0;
  /** For each answered round: the end of the questions it covers, and the entry to apply before they are answered. */
  #rounds: { readonly end: number; readonly index: Index }[] = [];
  /** Questions set aside, in order, by slot of their lease. */
  readonly #aside = new Map<number, LeaseQuery<Key>[]>();
  /** Questions set aside earlier and ready for another look. */
  #released: LeaseQuery<Key>[] = [];

  /** Questions that wait for a round or for applies. */
  get waiting(): number {
    return this.#line.length - this.#start;
  }

  /** Leases with questions set aside. */
  get leasesAside(): number {
    return this.#aside.size;
  }

  ask(question: LeaseQuery<Key>): void {
    const last = this.#line.at(-1);
    assert(last === undefined || last.ticket <= question.ticket, 'rounds are asked for in order of arrival');
    this.#line.push(question);
  }

  /** Every ticket up to `upTo` is answered; all entries up to `index` were committed when that round began. */
  roundAnswered(upTo: number, index: Index): void {
    let end = this.#covered;
    while (end < this.#line.length && (this.#line[end] as LeaseQuery<Key>).ticket <= upTo) end++;
    if (end === this.#covered) return;
    this.#covered = end;
    this.#rounds.push({ end, index });
  }

  /** Takes the questions to examine now: the released ones, then, in arrival order, those covered by rounds and applies, a turn's share. */
  takeReady(applied: Index): LeaseQuery<Key>[] {
    let end = this.#start;
    let rounds = 0;
    for (const round of this.#rounds) {
      if (round.index > applied) break;
      end = Math.min(round.end, this.#start + inputsPerTurnMax);
      if (end < round.end) break;
      rounds++;
    }
    const released = this.#released;
    if (released.length === 0 && end === this.#start && rounds === 0) return [];
    this.#released = [];
    const ready = released.concat(this.#line.slice(this.#start, end));
    this.#rounds.splice(0, rounds);
    this.#start = end;
    this.#compact();
    return ready;
  }

  /** Whether `takeReady` has left some for the next turn. */
  hasReady(applied: Index): boolean {
    const [round] = this.#rounds;
    return round !== undefined && round.index <= applied;
  }

  /** Whether questions about the lease in this slot are set aside: later ones must queue behind them. */
  isAside(slot: number): boolean {
    return this.#aside.size > 0 && this.#aside.has(slot);
  }

  stepAside(slot: number, question: LeaseQuery<Key>): void {
    const queue = this.#aside.get(slot);
    if (queue === undefined) this.#aside.set(slot, [question]);
    else queue.push(question);
  }

  /** Releases the questions about a slot for another look. */
  release(slot: number): void {
    const queue = this.#aside.get(slot);
    if (queue === undefined) return;
    this.#aside.delete(slot);
    for (const question of queue) this.#released.push(question);
  }

  /** Calls `visit` with every question that waits. */
  forEach(visit: (question: LeaseQuery<Key>) => void): void {
    for (const question of this.#released) visit(question);
    for (const queue of this.#aside.values()) queue.forEach(visit);
    for (let at = this.#start; at < this.#line.length; at++) visit(this.#line[at] as LeaseQuery<Key>);
  }

  /** Forgets everything. */
  clear(): void {
    this.#line = [];
    this.#start = 0;
    this.#covered = 0;
    this.#rounds = [];
    this.#aside.clear();
    this.#released = [];
  }

  /** Drops the answered front of the line once it is the larger half. */
  #compact(): void {
    if (this.#start * 2 < this.#line.length) return;
    const gone = this.#start;
    this.#line = this.#line.slice(gone);
    this.#start = 0;
    this.#covered -= gone;
    this.#rounds = this.#rounds.map(({ end, index }) => ({ end: end - gone, index }));
  }
}
