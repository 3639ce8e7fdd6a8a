/**
 * A limit that all clients share, such as the number of watchers. Near the limit it rejects heavy clients (those that
 * use much of it) and keeps the rest for light ones. It never revokes what a client has acquired
 * (docs/internals/api.md#fair-admission).
 *
 * Each connection has an account, and accounts are grouped by user or address.
 * Invariants: V6 (pending work is bounded).
 */

/** Below this fraction of the capacity, all clients are admitted. */
const unrestrictedFraction = 0.8;
/** Light connections of a heavy group are admitted up to this fraction. The rest is reserved for light groups. */
const heavyGroupFraction = 0.9;
/** Unused groups are removed in batches, because most are used again at once. */
const unusedGroupsMax = 1_024;

interface Group {
  used: number;
  activeAccounts: number;
}

/** One connection's usage of a limit. It needs no cleanup once everything is released. */
export class Account {
  readonly #limit: SharedLimit;
  readonly groupName: string;
  /** Only `SharedLimit` may change this. */
  used = 0;

  constructor(limit: SharedLimit, groupName: string) {
    this.#limit = limit;
    this.groupName = groupName;
  }

  /** Returns false, and changes nothing, if the request is rejected. */
  acquire(amount = 1): boolean {
    return this.#limit.acquire(this, amount);
  }

  release(amount = 1): void {
    this.#limit.release(this, amount);
  }
}

export class SharedLimit {
  readonly capacity: number;
  readonly #onRejected: ((groupName: string) => void) | undefined;
  readonly #groups = new Map<string, Group>();
  #activeGroups = 0;
  #used = 0;

  constructor(capacity: number, onRejected?: (groupName: string) => void) {
    this.capacity = capacity;
    this.#onRejected = onRejected;
  }

  get used(): number {
    return this.#used;
  }

  account(groupName: string): Account {
    return new Account(this, groupName);
  }

  acquire(account: Account, amount: number): boolean {
    const group = this.#ensureGroup(account.groupName);
    if (!this.#admits(account, group, amount)) {
      this.#onRejected?.(account.groupName);
      return false;
    }
    this.#add(account, group, amount);
    return true;
  }

  release(account: Account, amount: number): void {
    this.#add(account, this.#ensureGroup(account.groupName), -amount);
  }

  #admits(account: Account, group: Group, amount: number): boolean {
    const usedAfter = this.#used + amount;
    if (usedAfter > this.capacity) return false;
    if (this.#used < unrestrictedFraction * this.capacity) return true;
    return (
      isLight(group.used, this.capacity - usedAfter, this.#activeGroups) ||
      isLight(account.used, heavyGroupFraction * this.capacity - usedAfter, group.activeAccounts)
    );
  }

  #add(account: Account, group: Group, amount: number): void {
    group.activeAccounts += Math.sign(account.used + amount) - Math.sign(account.used);
    this.#activeGroups += Math.sign(group.used + amount) - Math.sign(group.used);
    account.used += amount;
    group.used += amount;
    this.#used += amount;
  }

  #ensureGroup(name: string): Group {
    const existing = this.#groups.get(name);
    if (existing !== undefined) return existing;
    if (this.#groups.size > 2 * this.#activeGroups + unusedGroupsMax) {
      for (const [other, { used }] of this.#groups) if (used === 0) this.#groups.delete(other);
    }
    const group = { used: 0, activeAccounts: 0 };
    this.#groups.set(name, group);
    return group;
  }
}

/**
 * A client is light if it uses at most half of an equal share of the free capacity. If every new client takes that
 * much, the free capacity falls only with the square root of their number.
 */
function isLight(used: number, free: number, competitors: number): boolean {
  return 2 * competitors * used <= free;
}
