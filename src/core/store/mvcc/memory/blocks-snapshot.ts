/**
 * A point-in-time view of all key versions that does not copy them. Blocks are append-only except for the `freed` flag,
 * so it is enough to record the blocks, their lengths, and which versions were freed later.
 */
import { type Block, FIRST_WORD, isFreedAt, wordsAt } from './block.ts';
import { KeyVersion } from './key-version.ts';

const versionsPerStep = 4_096;

/** The unread part of a sequence of versions in one block that is in revision order. */
interface Run {
  next: KeyVersion;
  /** The word offset of the run's last version. */
  last: number;
}

export class BlocksSnapshot {
  readonly #ends = new Map<Block, number>();
  /** Per block, a bitmap of the versions freed since the snapshot, one bit per 8 bytes, their alignment. */
  readonly #freedLater = new Map<Block, Uint8Array>();

  constructor(blocks: readonly (Block | undefined)[]) {
    for (const block of blocks) if (block !== undefined) this.#ends.set(block, block.end);
  }

  /** Must be called for each version that is freed while this snapshot is in use. */
  onFreed(block: Block, at: number): void {
    const end = this.#ends.get(block) ?? 0;
    if (at >= end) return;
    const bits = this.#freedLater.get(block) ?? new Uint8Array((end >>> 4) + 1);
    this.#freedLater.set(block, bits);
    bits[at >>> 4] = (bits[at >>> 4] as number) | bitMask(at);
  }

  /** All versions in revision order. Yields undefined where the caller may pause. */
  *versions(): Generator<KeyVersion | undefined> {
    // Defragmentation moves old versions after newer ones, so sorted runs must be merged. The run with the oldest
    // version is last.
    const runs: Run[] = [];
    for (const [block, end] of [...this.#ends].reverse()) yield* this.#findRuns(block, end, runs);
    for (let run = runs.pop(); run !== undefined; run = runs.pop()) {
      const { block, at } = run.next;
      yield run.next;
      if (at === run.last) continue;
      run.next = new KeyVersion(block, this.#skipFreed(block, at + wordsAt(block, at), run.last));
      insert(runs, run);
    }
  }

  *#findRuns(block: Block, end: number, runs: Run[]): Generator<undefined> {
    let run: Run | undefined;
    let at = this.#skipFreed(block, FIRST_WORD, end);
    for (let count = 0; at < end; at = this.#skipFreed(block, at + wordsAt(block, at), end)) {
      const version = new KeyVersion(block, at);
      if (run === undefined || isOlder(version, new KeyVersion(block, run.last))) {
        run = { next: version, last: at };
        insert(runs, run);
      }
      run.last = at;
      if (count++ % versionsPerStep === 0) yield;
    }
  }

  /** The first word in [from, end) at which a version of this snapshot begins, or `end`. */
  #skipFreed(block: Block, from: number, end: number): number {
    let at = from;
    while (at < end && !this.#contains(block, at)) at += wordsAt(block, at);
    return at;
  }

  #contains(block: Block, at: number): boolean {
    if (!isFreedAt(block.words, at)) return true;
    return ((this.#freedLater.get(block)?.[at >>> 4] ?? 0) & bitMask(at)) !== 0;
  }
}

function bitMask(at: number): number {
  return 1 << ((at >>> 1) & 7);
}

function isOlder(a: KeyVersion, b: KeyVersion): boolean {
  return (a.modRevision - b.modRevision || a.sub - b.sub) < 0;
}

/** Keeps `runs` in descending order. The search starts at the end, where a run usually belongs. */
function insert(runs: Run[], run: Run): void {
  let low = 0;
  let high = runs.length;
  for (let probe = high - 1; low < high; probe = (low + high) >>> 1) {
    if (isOlder(run.next, (runs[probe] as Run).next)) low = probe + 1;
    else high = probe;
  }
  if (low === runs.length) runs.push(run);
  else runs.splice(low, 0, run);
}
