/**
 * Detects low memory, and triggers garbage collection after the state has released buffers. The memory of blocks is
 * freed only when V8 collects them.
 */
import { requestGc } from '../../base/gc.ts';
import type { Blocks } from '../../core/store/mvcc/memory/blocks.ts';
import type { KeyTable } from '../../core/store/mvcc/memory/key-table.ts';
import { availableMemory, memoryLimit } from '../../platform/memory.ts';
import { memoryReserve } from '../process/memory.ts';

/** Large responses raise memory use briefly, so a mild shortage must last this long before writes are rejected. */
const shortageMsMin = 900;
/** Released bytes that trigger a collection, which takes about 10 ms. During a shortage, any amount does. */
const garbageBytesMax = 64 * 1024 * 1024;

/** `availableBytes` is how much the state's tables can still grow, regardless of the host's memory. */
interface StateMemory extends Pick<KeyTable, 'availableBytes'> {
  readonly blocks: Pick<Blocks, 'releasedBytes'>;
}

export class MemoryMonitor {
  /** Less available memory than this is a shortage. */
  readonly reserveBytes: number;
  readonly #readAvailableBytes: () => number;
  /** As of the last check. */
  availableBytes = Number.POSITIVE_INFINITY;
  /** Whether the state's tables were near their maximum size at the last check. More memory does not help then. */
  isAtLimit = false;
  /** Start of the current shortage. */
  #shortSinceMs: number | undefined;
  readonly #collect: () => void;
  /** The allocator at the last check. Installing a snapshot replaces it. */
  #blocks: StateMemory['blocks'] | undefined;
  /** The allocator's `releasedBytes` at the last garbage collection. */
  #collectedBytes = 0;

  constructor(readAvailableBytes = availableMemory, limitBytes = memoryLimit(), collect = requestGc) {
    this.reserveBytes = memoryReserve(limitBytes);
    this.#readAvailableBytes = readAvailableBytes;
    this.#collect = collect;
  }

  /**
   * Measures memory, and may start a collection. Returns true if writes that add data must be rejected. Called about
   * once per second.
   */
  check(nowMs: number, { blocks, availableBytes: tableRoomBytes }: StateMemory): boolean {
    this.availableBytes = Math.min(this.#readAvailableBytes(), tableRoomBytes);
    this.isAtLimit = tableRoomBytes < this.reserveBytes;
    this.#collectIfNeeded(blocks);
    if (this.availableBytes >= this.reserveBytes) {
      this.#shortSinceMs = undefined;
      return false;
    }
    this.#shortSinceMs ??= nowMs;
    return this.availableBytes < this.reserveBytes / 2 || nowMs - this.#shortSinceMs >= shortageMsMin;
  }

  #collectIfNeeded(blocks: StateMemory['blocks']): void {
    const isReplaced = this.#blocks !== undefined && blocks !== this.#blocks;
    const garbageBytes = blocks.releasedBytes - (isReplaced ? 0 : this.#collectedBytes);
    this.#blocks = blocks;
    if (!isReplaced && garbageBytes <= (this.availableBytes < this.reserveBytes ? 0 : garbageBytesMax)) return;
    this.#collectedBytes = blocks.releasedBytes;
    this.#collect();
  }
}
