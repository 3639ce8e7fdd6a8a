/**
 * Decides whether there is memory for growth, and when V8 collects what the state has given up. Owns these decisions; `ops/memory.ts` knows
 * the limits.
 */
import { collectSoon } from '../base/collect.ts';
import { memoryReserve } from '../ops/memory.ts';
import { availableMemory, memoryLimit } from '../platform/memory.ts';
import type { Blocks } from '../state/blocks.ts';
import type { KeyTable } from '../state/key-table.ts';

/** Large answers raise memory use briefly. Growth is refused only if two looks at least this far apart find too little. */
const standsMs = 900;
/** Memory given up before V8 is made to collect it: that takes some 10 ms. While there is a shortage, any is worth it. */
const garbageBytesMax = 64 * 1024 * 1024;

interface StateMemory extends Pick<KeyTable, 'roomBytes'> {
  readonly blocks: Pick<Blocks, 'givenUpBytes'>;
}

export class MemoryWatch {
  readonly reserveBytes: number;
  readonly #available: () => number;
  #availableBytes = Number.POSITIVE_INFINITY;
  #isAtLimit = false;
  /** Start of the current shortage. */
  #shortSinceMs: number | undefined;
  readonly #collect: () => void;
  /** The state's memory at the last look, which is another one after a snapshot, and how much it had given up by the last collection. */
  #blocks: StateMemory['blocks'] | undefined;
  #collectedBytes = 0;

  constructor(available = availableMemory, limitBytes = memoryLimit(), collect = collectSoon) {
    this.reserveBytes = memoryReserve(limitBytes);
    this.#available = available;
    this.#collect = collect;
  }

  /** At the last look. */
  get availableBytes(): number {
    return this.#availableBytes;
  }

  /** Whether the state was as large as a member can hold, at the last look: then more memory does not help. */
  get isAtLimit(): boolean {
    return this.#isAtLimit;
  }

  /** True if growth must be refused. Called about once a second. */
  look(nowMs: number, { blocks, roomBytes }: StateMemory): boolean {
    this.#availableBytes = Math.min(this.#available(), roomBytes);
    this.#isAtLimit = roomBytes < this.reserveBytes;
    this.#clean(blocks);
    if (this.#availableBytes >= this.reserveBytes) {
      this.#shortSinceMs = undefined;
      return false;
    }
    this.#shortSinceMs ??= nowMs;
    return this.#availableBytes < this.reserveBytes / 2 || nowMs - this.#shortSinceMs >= standsMs;
  }

  #clean(blocks: StateMemory['blocks']): void {
    const isOther = this.#blocks !== undefined && blocks !== this.#blocks;
    const garbageBytes = blocks.givenUpBytes - (isOther ? 0 : this.#collectedBytes);
    this.#blocks = blocks;
    if (!isOther && garbageBytes <= (this.#availableBytes < this.reserveBytes ? 0 : garbageBytesMax)) return;
    this.#collectedBytes = blocks.givenUpBytes;
    this.#collect();
  }
}
