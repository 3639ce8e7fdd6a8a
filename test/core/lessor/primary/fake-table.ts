/** A minimal lease table for tests of the primary. */

import type { LeaseTable } from '../../../../src/core/lessor/primary/lease-table.ts';
import type { Term } from '../../../../src/core/raft/entry.ts';
import type { Command, LeaseId } from '../../../../src/core/store/commands/command.ts';

interface FakeLease {
  readonly id: LeaseId;
  readonly grantedMs: number;
  stamp: number;
  remainingMs: number;
  keys: number;
}

/** The notifications that `Primary` needs. */
export interface FakeObserver {
  onGranted(slot: number): void;
  onRevoked(slot: number): void;
  onCheckpointed(slot: number): void;
  onCleared(slot: number): void;
}

export class FakeLeaseTable implements LeaseTable {
  readonly #slots: (FakeLease | undefined)[] = [];
  readonly #byId = new Map<LeaseId, number>();
  readonly #free: number[] = [];
  #stamps = 0;

  get slotCount(): number {
    return this.#slots.length;
  }
  slotOf(id: LeaseId): number {
    return this.#byId.get(id) ?? -1;
  }
  isLive(slot: number): boolean {
    return this.#slots[slot] !== undefined;
  }
  idAt(slot: number): LeaseId {
    return this.#at(slot).id;
  }
  stampAt(slot: number): number {
    return this.#at(slot).stamp;
  }
  grantedMsAt(slot: number): number {
    return this.#at(slot).grantedMs;
  }
  remainingMsAt(slot: number): number {
    return this.#at(slot).remainingMs;
  }
  keyCountAt(slot: number): number {
    return this.#at(slot).keys;
  }
  isKeyBoundAt(): boolean {
    return false;
  }
  newestKeysOf(): [] {
    return [];
  }
  get count(): number {
    return this.#byId.size;
  }
  setKeys(id: LeaseId, keys: number): void {
    this.#at(this.slotOf(id)).keys = keys;
  }

  /** Applies a command, checking stamp and term as the state machine does. */
  apply(command: Command, entryTerm: Term, observer: FakeObserver): void {
    switch (command.type) {
      case 'grant': {
        if (this.#byId.has(command.id)) return;
        const slot = this.#free.pop() ?? this.#slots.length;
        const { id, ttlMs: grantedMs } = command;
        this.#slots[slot] = { id, grantedMs, stamp: ++this.#stamps, remainingMs: 0, keys: 0 };
        this.#byId.set(command.id, slot);
        observer.onGranted(slot);
        return;
      }
      case 'revoke':
        if (this.#byId.has(command.id)) this.#revoke(this.slotOf(command.id), observer);
        return;
      case 'expire':
      case 'checkpoint':
      case 'clear':
        if (command.term !== entryTerm) return;
        for (const lease of command.leases) {
          const slot = this.slotOf(lease.id);
          if (slot < 0 || this.stampAt(slot) !== lease.stamp) continue;
          if (command.type === 'expire') this.#revoke(slot, observer);
          else if (command.type === 'clear') {
            if (this.#at(slot).remainingMs === 0) continue;
            this.#at(slot).remainingMs = 0;
            this.#at(slot).stamp = ++this.#stamps;
            observer.onCleared(slot);
          } else {
            this.#at(slot).remainingMs = (lease as { remainingMs: number }).remainingMs;
            observer.onCheckpointed(slot);
          }
        }
        return;
      default:
        throw new Error(`the fake table does not support ${command.type}`);
    }
  }

  #revoke(slot: number, observer: FakeObserver): void {
    this.#byId.delete(this.idAt(slot));
    this.#slots[slot] = undefined;
    this.#free.push(slot);
    observer.onRevoked(slot);
  }

  #at(slot: number): FakeLease {
    const lease = this.#slots[slot];
    if (lease === undefined) throw new Error(`slot ${slot} is not live`);
    return lease;
  }
}
