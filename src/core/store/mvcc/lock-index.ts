/**
 * The live keys of locks and elections, in key order, so that a range with `onlyLockKeys` need not scan all other keys.
 *
 * Recognizing such a key means parsing its name, and most locks are released before any such range is read. So a put
 * with a lease only notes its key, and the noted keys are examined when a read needs them or they become many.
 */
import type { ByteString } from '../../../base/bytes.ts';
import { SlotTree } from '../../../base/collections/slot-tree.ts';
import { parseLockKey } from '../../../proto/lock-key.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeySlot, KeyVersion, VersionContent } from './memory/key-version.ts';

const unexaminedMax = 256;

export class LockIndex {
  readonly #keys: KeyTable;
  readonly #tree: SlotTree;
  /** Live keys with a lease, which may belong in `#tree`. */
  readonly #unexamined = new Set<KeySlot>();

  constructor(keys: KeyTable) {
    this.#keys = keys;
    this.#tree = new SlotTree(keys);
  }

  /** Call it after a key has got a new version, if that or the previous one has a lease. */
  onChanged(slot: KeySlot, previous: KeyVersion | undefined, { version, lease }: VersionContent): void {
    if (previous !== undefined && !this.#unexamined.delete(slot) && isLockVersion(previous)) {
      this.#tree.delete(previous.key, slot);
    }
    const mayBeLock = version > 0 && lease !== 0n;
    if (mayBeLock && this.#unexamined.add(slot).size >= unexaminedMax) this.#examine();
  }

  /** Adds a loaded key if it is a lock's. Keys must ascend. */
  restore(slot: KeySlot, newest: KeyVersion): void {
    if (isLockVersion(newest)) this.#tree.append(slot, slot + 1);
  }

  /** The slots of the lock keys in [from, to), in order; undefined if there are more than `countMax`. */
  slots(from: ByteString, to: ByteString | undefined, countMax: number): KeySlot[] | undefined {
    this.#examine();
    const slots: KeySlot[] = [];
    this.#tree.scan(from, to, (slot) => slots.push(slot) <= countMax);
    return slots.length > countMax ? undefined : slots;
  }

  #examine(): void {
    for (const slot of this.#unexamined) {
      const newest = this.#keys.newest(slot);
      if (isLockVersion(newest)) this.#tree.add(newest.key, slot);
    }
    this.#unexamined.clear();
  }
}

/** Whether the version is a value of a key that is named after its lease, as those of locks and elections are. */
export function isLockVersion(version: KeyVersion): boolean {
  return version.version > 0 && version.hasLease && parseLockKey(version.key, version.lease) !== undefined;
}
