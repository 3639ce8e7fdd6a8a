/**
 * The keys that this leader's unapplied entries may put or delete. A lease that ends with its last key (L18) survives those entries if one
 * of its keys is not among them, so its renewal need not wait (L2, L19).
 */
import { type ByteString, byteString } from '../base/bytes.ts';
import { workOfValue } from '../base/steps.ts';
import { hold, type Ranges, unionOf } from '../state/auth/ranges.ts';
import type { Command, DeleteRange, Put, TxnOp } from '../state/command.ts';
import { type Interval, intervalOf } from '../state/key-index.ts';
import type { Index } from '../store/entry.ts';

/** Operations that are tracked; a long key counts as several. Beyond this, every key counts as written. Bounds memory and sorting time. */
export const pendingWritesMax = 2_000;

interface Write {
  readonly index: Index;
  readonly op: Put | DeleteRange;
}

export class PendingWrites {
  /** In log order. */
  #writes: Write[] = [];
  #weight = 0;
  /** The last unapplied entry with writes that are not tracked; 0 without one. */
  #untrackedIndex: Index = 0;
  /** The keys of `#writes`, computed on demand. */
  #ranges: Ranges | undefined;

  /** A command was appended in the entry at `index`. Both branches of a transaction count. */
  proposed(op: Command | TxnOp, index: Index): void {
    if (index === this.#untrackedIndex) return;
    if (op.type === 'put' || op.type === 'deleteRange') this.#add(op, index);
    else if (op.type === 'txn') {
      for (const inner of op.success) this.proposed(inner, index);
      for (const inner of op.failure) this.proposed(inner, index);
    }
  }

  /** All entries up to `index` are applied. */
  applied(index: Index): void {
    if (index >= this.#untrackedIndex) this.#untrackedIndex = 0;
    let count = 0;
    for (const write of this.#writes) {
      if (write.index > index) break;
      this.#weight -= weightOf(write.op);
      count++;
    }
    if (count === 0) return;
    this.#writes = this.#writes.slice(count);
    this.#ranges = undefined;
  }

  mayWrite(key: ByteString): boolean {
    if (this.#untrackedIndex !== 0) return true;
    this.#ranges ??= unionOf(this.#writes.map(keysOf));
    return hold(this.#ranges, intervalOf(key, ''));
  }

  #add(op: Put | DeleteRange, index: Index): void {
    const weight = this.#weight + weightOf(op);
    if (weight > pendingWritesMax) this.#untrackedIndex = index;
    else {
      this.#writes.push({ index, op });
      this.#weight = weight;
      this.#ranges = undefined;
    }
  }
}

function weightOf(op: Put | DeleteRange): number {
  return workOfValue(op.key.length + (op.type === 'put' ? 0 : op.rangeEnd.length));
}

function keysOf({ op }: Write): Interval {
  return intervalOf(byteString(op.key), op.type === 'put' ? '' : byteString(op.rangeEnd));
}
