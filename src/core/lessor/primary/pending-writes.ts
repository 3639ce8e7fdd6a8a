/**
 * Tracks the keys that this leader's unapplied entries may put or delete. Those entries could revoke a key-bound lease
 * (L18). If one of its keys is untouched, the lease survives, and its renewal need not wait (L2, L19).
 * Invariants: L2 (ended leases stay ended), L18 (transaction-created leases end with their keys), L19 (unrelated
 * entries never delay renewals).
 */
import { type ByteString, byteString } from '../../../base/bytes.ts';
import { valueCost } from '../../../base/steps.ts';
import type { Index } from '../../raft/entry.ts';
import type { Command, DeleteRange, Put, TxnOp } from '../../store/commands/command.ts';
import { containsInterval, mergeIntervals, type Ranges } from '../../store/mvcc/intervals.ts';
import { type Interval, toInterval } from '../../store/mvcc/key-index.ts';

/**
 * Limits the tracked operations to bound memory and sorting time; a long key counts as several. Beyond it, all keys
 * count as written.
 */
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

  /** Records the writes of a command appended at `index`. Both branches of a transaction count. */
  onProposed(op: Command | TxnOp, index: Index): void {
    if (index === this.#untrackedIndex) return;
    if (op.type === 'put' || op.type === 'deleteRange') this.#add(op, index);
    else if (op.type === 'txn') {
      for (const inner of op.success) this.onProposed(inner, index);
      for (const inner of op.failure) this.onProposed(inner, index);
    }
  }

  /** Discards the writes of the entries up to `index`. */
  appliedTo(index: Index): void {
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
    this.#ranges ??= mergeIntervals(this.#writes.map(writtenInterval));
    return containsInterval(this.#ranges, toInterval(key, ''));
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
  return valueCost(op.key.length + (op.type === 'put' ? 0 : op.rangeEnd.length));
}

function writtenInterval({ op }: Write): Interval {
  return toInterval(byteString(op.key), op.type === 'put' ? '' : byteString(op.rangeEnd));
}
