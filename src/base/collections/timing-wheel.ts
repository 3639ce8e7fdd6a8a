/**
 * A hierarchical timing wheel, which keeps a due time for each *slot*, such as the row number of a lease, and finds the
 * slots that are due. The caller supplies the time. Due times are rounded up to whole milliseconds, so that no slot is
 * returned early.
 *
 * There are four levels of 256 *buckets*, which are 1 ms, 256 ms, 65.5 s and 4.66 h wide. A slot goes into the lowest
 * level that reaches its due time, or into the farthest bucket if none does. A *cursor* follows the clock. When it
 * enters a bucket, that bucket *cascades*: each slot moves to a lower level or, if its time has come, to the list of
 * due slots. So a slot that is due in 10 s waits on level 1, and on level 0 for its last 256 ms at most.
 *
 * A million leases are renewed again and again. So postponing a slot only writes its new due time, and the slot moves
 * when its old bucket cascades.
 *
 * The caller calls `advance`, handles the due slots with `peekDue`, and asks `nextDue` when to do so again. It can
 * `take` a due slot out while it works on it, and `putBack` the slot if that work has to be repeated.
 *
 * The buckets and the due list are circular doubly linked lists, stored in the columns `#next` and `#prev`. The nodes
 * below `SENTINELS` are the heads of the lists, and slot n is node `SENTINELS + n`.
 */
import { assert } from '../assert.ts';
import { Float64Column, Int32Column, Uint8Column } from './columns.ts';

const LEVELS = 4;
const BUCKETS = 256;
/** Head of the list of due slots, after those of the buckets. */
const DUE_HEAD = LEVELS * BUCKETS;
const SENTINELS = DUE_HEAD + 1;
/** A slot's *place* is `UNLINKED`, `ON_LEVEL_0` plus the level of its bucket (0 to 3), or `DUE`. */
const UNLINKED = 0;
const ON_LEVEL_0 = 1;
const DUE = ON_LEVEL_0 + LEVELS;
/** Width in milliseconds of one bucket, by level. */
const WIDTHS = [1, 256, 65_536, 16_777_216] as const;
/** How far the highest level reaches: about 50 days. */
const HORIZON_MS = BUCKETS * WIDTHS[3];

/** `Deadline` is the type of the slots' due times, and `Reading` that of the clock with which they are compared. */
export class TimingWheel<Deadline extends number = number, Reading extends number = number> {
  /** Due time of each slot; 0 if it was never set or was removed. */
  readonly #deadlineMs = new Float64Column<Deadline>();
  readonly #place = new Uint8Column();
  readonly #next = new Int32Column();
  readonly #prev = new Int32Column();
  /** Every slot due before this millisecond is in the list of due slots. */
  #cursor: number;
  /** Number of slots in each place, used to skip empty intervals. */
  readonly #counts = new Int32Array(DUE + 1);

  constructor(clockMs: Reading) {
    this.#cursor = Math.floor(clockMs);
    for (let head = 0; head < SENTINELS; head++) {
      this.#next.set(head, head);
      this.#prev.set(head, head);
    }
  }

  /** Slots in the list of due slots; a few of them may not be due (see `putBack`). */
  get dueCount(): number {
    return this.#counts[DUE] as number;
  }

  /** Due time of the slot in milliseconds, also after it was taken out; 0 if it was never set or was removed. */
  dueAt(slot: number): Deadline {
    return this.#deadlineMs.get(slot);
  }

  /** True while the slot is in the wheel or in the list of due slots. */
  has(slot: number): boolean {
    return this.#place.get(slot) !== UNLINKED;
  }

  /** Sets the slot's due time, whether or not it had one. */
  set(slot: number, deadlineMs: Deadline): void {
    this.#unlink(slot);
    this.#deadlineMs.set(slot, deadlineMs);
    this.#schedule(slot);
  }

  /** Postpones a slot if `deadlineMs` is later than its due time; does not add a slot to the wheel. */
  postpone(slot: number, deadlineMs: Deadline): void {
    if (deadlineMs <= this.#deadlineMs.get(slot)) return;
    this.#deadlineMs.set(slot, deadlineMs);
    if (this.#place.get(slot) !== DUE) return;
    this.#unlink(slot);
    this.#schedule(slot);
  }

  /** Removes a slot from the wheel but keeps its due time, so that it can be put back. */
  take(slot: number): void {
    assert(this.has(slot), 'wheel: a slot that is taken must be in the wheel');
    this.#unlink(slot);
  }

  /**
   * Returns a taken slot to the head of the due list, which keeps earlier slots first. If it was postponed while it was
   * out, it is in that list without being due, until `peekDue` moves it.
   */
  putBack(slot: number): void {
    assert(!this.has(slot), 'wheel: a slot that is put back must not be in the wheel');
    this.#link(slot, DUE, DUE_HEAD, this.#next.get(DUE_HEAD));
  }

  remove(slot: number): void {
    this.#unlink(slot);
    if (this.#deadlineMs.get(slot) !== 0) this.#deadlineMs.set(slot, 0);
  }

  /**
   * Moves slots due at `clockMs` into the due list, in order of time to the millisecond. Stops after about `movesMax`
   * moves; returns false if work is left, and continues there at the next call.
   */
  advance(clockMs: Reading, movesMax: number): boolean {
    const end = Math.floor(clockMs);
    let moves = 0;
    while (this.#cursor <= end) {
      // Each bucket that starts at the cursor cascades, the highest first. If the moves run out, the next call comes
      // here with the same cursor, and finds only the slots that have not moved yet.
      for (let level = LEVELS - 1; level >= 0; level--) {
        const width = WIDTHS[level] as number;
        if (this.#cursor % width !== 0) continue;
        const head = level * BUCKETS + (Math.floor(this.#cursor / width) % BUCKETS);
        // No slot returns to this bucket. A postponed one that stays on this level lands 1 to 255 buckets further on.
        for (let node = this.#next.get(head); node !== head; node = this.#next.get(head)) {
          if (++moves > movesMax) return false;
          const slot = node - SENTINELS;
          this.#unlink(slot);
          if (this.#deadlineMs.get(slot) <= this.#cursor) {
            this.#link(slot, DUE, this.#prev.get(DUE_HEAD), DUE_HEAD);
          } else this.#schedule(slot);
        }
      }
      this.#cursor = Math.min(this.#cursor + this.#stride(), end + 1);
    }
    return true;
  }

  /** Returns the earliest due slot, or -1. Reschedules any postponed slots that it finds. */
  peekDue(clockMs: Reading): number {
    for (;;) {
      const node = this.#next.get(DUE_HEAD);
      if (node === DUE_HEAD) return -1;
      const slot = node - SENTINELS;
      if (this.#deadlineMs.get(slot) <= clockMs) return slot;
      this.#unlink(slot);
      this.#schedule(slot);
    }
  }

  /**
   * Tells the caller when to call `advance` next: the first millisecond up to `untilMs` at which a slot is due or a
   * higher bucket cascades, or undefined if there is none. Call it right after `advance` has returned true.
   *
   * The buckets may be full of slots that have been postponed. The search gives up after `scanMax` of those, and
   * returns the time that it has reached plus `lateMsMax`. A due slot may then be found that much late.
   */
  nextDue(untilMs: Reading, scanMax: number, lateMsMax = 0): number | undefined {
    let scanned = 0;
    for (let ms = this.#cursor; ms <= untilMs; ms++) {
      if (ms % BUCKETS === 0 && this.#cascadesAt(ms)) return ms;
      if (this.#isLevelEmpty(0)) {
        // The lowest level is empty, so nothing can happen before the next multiple of 256 ms.
        ms += BUCKETS - 1 - (ms % BUCKETS);
        continue;
      }
      const head = ms % BUCKETS;
      for (let node = this.#next.get(head); node !== head; node = this.#next.get(node)) {
        if (this.#deadlineMs.get(node - SENTINELS) <= ms) return ms;
        if (++scanned === scanMax) return Math.min(untilMs, ms + lateMsMax);
      }
    }
    return undefined;
  }

  /** Returns how far the cursor can advance without passing an occupied bucket. */
  #stride(): number {
    let width = 1;
    // While a level and all below it are empty, the cursor can move by whole buckets of the next higher one.
    for (let level = 0; level < LEVELS - 1 && this.#isLevelEmpty(level); level++) width = WIDTHS[level + 1] as number;
    return width - (this.#cursor % width);
  }

  #isLevelEmpty(level: number): boolean {
    return this.#counts[ON_LEVEL_0 + level] === 0;
  }

  /** Whether a non-empty higher bucket cascades at `ms`, which is a multiple of 256. */
  #cascadesAt(ms: number): boolean {
    for (let level = 1; level < LEVELS; level++) {
      const width = WIDTHS[level] as number;
      if (ms % width !== 0) return false;
      const head = level * BUCKETS + (Math.floor(ms / width) % BUCKETS);
      if (this.#next.get(head) !== head) return true;
    }
    return false;
  }

  /** Inserts an unlinked slot into the bucket for its due time. */
  #schedule(slot: number): void {
    // Overdue slots go through the cursor's own bucket, which keeps the order in time.
    const due = Math.max(Math.ceil(this.#deadlineMs.get(slot)), this.#cursor);
    const ahead = due - this.#cursor;
    let level = 0;
    while (level < LEVELS - 1 && ahead >= (WIDTHS[level + 1] as number)) level++;
    const bucketMs = ahead < HORIZON_MS ? due : this.#cursor + HORIZON_MS - 1;
    const head = level * BUCKETS + (Math.floor(bucketMs / (WIDTHS[level] as number)) % BUCKETS);
    this.#link(slot, ON_LEVEL_0 + level, this.#prev.get(head), head);
  }

  #link(slot: number, place: number, before: number, after: number): void {
    const node = slot + SENTINELS;
    this.#next.set(before, node);
    this.#prev.set(node, before);
    this.#next.set(node, after);
    this.#prev.set(after, node);
    this.#place.set(slot, place);
    this.#counts[place] = (this.#counts[place] as number) + 1;
  }

  #unlink(slot: number): void {
    const place = this.#place.get(slot);
    if (place === UNLINKED) return;
    const node = slot + SENTINELS;
    const before = this.#prev.get(node);
    const after = this.#next.get(node);
    this.#next.set(before, after);
    this.#prev.set(after, before);
    this.#place.set(slot, UNLINKED);
    this.#counts[place] = (this.#counts[place] as number) - 1;
  }
}
