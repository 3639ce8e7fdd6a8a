/**
 * Checks a caller's permissions. A user has roles, and each role allows reading or writing some ranges of keys. A lease
 * has no permissions of its own: revoking it would delete its keys, so using it requires access to all of them.
 *
 * Commands are checked when they are applied, so that all members agree, and reads when they execute. Both branches of
 * a txn are checked, including nested txns.
 *
 * Each `check` method returns a `Denial`, which is a string, or undefined if access is allowed. It begins with
 * `#restrictedUser`. That returns a `Denial` for an invalid caller, undefined for one that may do anything, and
 * otherwise the `User` object whose roles must be checked.
 * Invariants: A1 (roles limit access), A2 (unauthorized commands change nothing), A3 (teams are isolated).
 */
import { unreachable } from '../../../base/assert.ts';
import { emptyBytes } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { keysPerStep, PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import { parseTeamUser, teamOfLease } from '../../../proto/team.ts';
import type { Lessor } from '../../lessor/lessor.ts';
import { type Keyed, listLeaseKeys } from '../../lessor/list.ts';
import { type Caller, type Denial, internalCaller } from '../../store/commands/caller.ts';
import { type Command, type Compare, type LeaseId, NO_LEASE, type TxnOp } from '../../store/commands/command.ts';
import { commandTraits } from '../../store/commands/kinds.ts';
import { containsInterval, containsKey, type Ranges } from '../../store/mvcc/intervals.ts';
import { type RequestRange, requestInterval } from '../../store/mvcc/key-index.ts';
import type { User } from '../../store/records/auth-record.ts';
import { type AuthStore, root } from './store.ts';

/** Size of the lease permission cache, and the minimum number of keys for a lease to be cached. */
const cachedLeasesMax = 10_000;
const cachedLeaseKeysMin = 64;

export class Authorizer {
  readonly #users: AuthStore;
  readonly #lessor: Lessor;
  /**
   * Each put with a lease would have to check all keys of that lease. So for a lease with many keys, this remembers a
   * user's ranges that cover them all. Ranges are compared by identity, which changes with the user's permissions.
   */
  readonly #leaseCache = new Map<LeaseId, Ranges>();

  constructor(users: AuthStore, lessor: Lessor) {
    this.#users = users;
    this.#lessor = lessor;
  }

  get enabled(): boolean {
    return this.#users.enabled;
  }

  /**
   * Returns the caller to record in a proposal. Authentication may be enabled before the command is applied. So even
   * while it is disabled, a caller is recorded if it is an existing user, whose `since` is above 0.
   */
  proposalCaller(caller: Caller | undefined): Caller | undefined {
    return this.#users.enabled || (caller !== undefined && caller.since > 0) ? caller : undefined;
  }

  /** Checks a command that is about to be applied. Only a member's own commands are allowed without a caller. */
  *checkCommand(caller: Caller | undefined, command: Command): Steps<Denial | undefined> {
    if (caller === undefined && commandTraits[command.type].isInternal) return undefined;
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user;
    return (yield* this.#allows(user, command)) ? undefined : 'permissionDenied';
  }

  /**
   * Call it after each applied command. A put with other permissions may have attached a key that the lease's cached
   * ranges do not cover, so that entry is dropped.
   */
  onApplied(caller: Caller | undefined, command: Command): void {
    if (this.#leaseCache.size === 0) return;
    const user = this.resolveUser(caller);
    this.#invalidate(command, typeof user === 'object' ? this.#users.effectivePermissions(user).write : undefined);
  }

  checkRead(caller: Caller | undefined, range: RequestRange): Denial | undefined {
    return this.#check(caller, (user) => this.#mayRead(user, range));
  }

  /** Checks a read-only txn. */
  checkTxn(caller: Caller | undefined, txn: TxnOp): Denial | undefined {
    return this.#check(caller, (user) => runToCompletion(this.#allowsOp(user, txn, new PauseCounter(keysPerStep))));
  }

  checkRoot(caller: Caller | undefined): Denial | undefined {
    // The callback is asked only about restricted users, and root is not one.
    return this.#check(caller, () => false);
  }

  /** Checks only that the caller is authenticated. */
  checkCaller(caller: Caller | undefined): Denial | undefined {
    return this.#check(caller, () => true);
  }

  /** Returns the keys that the caller may read, or undefined if it may read all. An invalid caller gets no ranges. */
  readableRanges(caller: Caller | undefined): Ranges | undefined {
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user === undefined ? undefined : [];
    const { read } = this.#users.effectivePermissions(user);
    // No key is empty, so this interval has all keys.
    return containsInterval(read, { from: '\0', to: undefined }) ? undefined : read;
  }

  /**
   * Whether the caller may use the lease, apart from the permissions on its keys. Only the users of teams
   * (docs/decisions/0080) are restricted. They may use their team's leases, and never another team's. A lease of no
   * team is left to the permissions on its keys, so it must have some. Applying a command never depends on this.
   */
  isVisible(caller: Caller | undefined, id: LeaseId): boolean {
    const user = parseTeamUser(caller?.user);
    if (user === undefined) return true;
    const owner = teamOfLease(id);
    if (owner !== undefined) return owner === user.number;
    const slot = this.#lessor.slotOf(id);
    return slot === NO_SLOT || this.#lessor.keyCountAt(slot) > 0;
  }

  /** Checks access to a lease and all its keys. The state may change between steps. */
  *checkLease(caller: Caller | undefined, id: LeaseId, access: 'read' | 'write'): Steps<Denial | undefined> {
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user;
    if (!this.isVisible(caller, id)) return 'permissionDenied';
    const ranges = this.#users.effectivePermissions(user)[access];
    return (yield* this.#coversLease(ranges, id)) ? undefined : 'permissionDenied';
  }

  /** Checks that the caller may read all of the keys. */
  *checkKeys(caller: Caller | undefined, keys: Iterable<Keyed>): Steps<Denial | undefined> {
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user;
    return (yield* coversAll(this.#users.effectivePermissions(user).read, keys)) ? undefined : 'permissionDenied';
  }

  /** Checks read access to the keys of all the given leases. */
  *checkLeases(caller: Caller | undefined, ids: Iterable<LeaseId>): Steps<Denial | undefined> {
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user;
    const pauses = new PauseCounter(keysPerStep);
    for (const id of ids) {
      const denied = yield* this.checkLease(caller, id, 'read');
      if (denied !== undefined) return denied;
      if (pauses.due()) yield;
    }
    return undefined;
  }

  /**
   * Returns the caller's user, or undefined if the caller is internal or authentication is disabled. A mismatch of
   * `since` means that the caller logged in with an earlier password.
   */
  resolveUser(caller: Caller | undefined): User | Denial | undefined {
    if (!this.#users.enabled) return undefined;
    if (caller === undefined) return 'userEmpty';
    if (caller.user === internalCaller.user) return undefined;
    const user = this.#users.user(caller.user);
    return user?.since === caller.since ? user : 'authOldRevision';
  }

  /** Like `resolveUser`, but also returns undefined for a user with the root role, whose permissions need no check. */
  #restrictedUser(caller: Caller | undefined): User | Denial | undefined {
    const user = this.resolveUser(caller);
    return typeof user === 'object' && user.roles.includes(root) ? undefined : user;
  }

  #check(caller: Caller | undefined, isAllowed: (user: User) => boolean): Denial | undefined {
    const user = this.#restrictedUser(caller);
    if (typeof user !== 'object') return user;
    return isAllowed(user) ? undefined : 'permissionDenied';
  }

  /** Any user may grant a lease. Commands that are not named here need the root role. */
  *#allows(user: User, command: Command): Steps<boolean> {
    const { type } = command;
    if (type === 'put' || type === 'deleteRange' || type === 'txn') {
      return yield* this.#allowsOp(user, command, new PauseCounter(keysPerStep));
    }
    if (type === 'revoke') return yield* this.#coversLease(this.#users.effectivePermissions(user).write, command.id);
    return type === 'grant';
  }

  *#allowsOp(user: User, op: TxnOp, pauses: PauseCounter): Steps<boolean> {
    if (pauses.due()) yield;
    switch (op.type) {
      case 'range':
        return this.#mayRead(user, op);
      case 'deleteRange':
        return this.#mayWrite(user, op) && (!op.prevKv || this.#mayRead(user, op));
      case 'put': {
        const { key, lease, prevKv } = op;
        const range = { key, rangeEnd: emptyBytes };
        if (!this.#mayWrite(user, range) || (prevKv && !this.#mayRead(user, range))) return false;
        return lease === NO_LEASE || (yield* this.#coversLease(this.#users.effectivePermissions(user).write, lease));
      }
      case 'txn':
        if (!op.compares.every((compare: Compare) => this.#mayRead(user, compare))) return false;
        for (const branch of [op.success, op.failure]) {
          for (const inner of branch) if (!(yield* this.#allowsOp(user, inner, pauses))) return false;
        }
        return true;
      default:
        return unreachable(op);
    }
  }

  #mayRead(user: User, range: RequestRange): boolean {
    return containsInterval(this.#users.effectivePermissions(user).read, requestInterval(range));
  }

  #mayWrite(user: User, range: RequestRange): boolean {
    return containsInterval(this.#users.effectivePermissions(user).write, requestInterval(range));
  }

  /** Whether the ranges cover all keys of the lease. An unknown lease has no keys. */
  *#coversLease(ranges: Ranges, id: LeaseId): Steps<boolean> {
    if (this.#leaseCache.get(id) === ranges) return true;
    const { changeCount } = this.#lessor;
    const keys = yield* listLeaseKeys(this.#lessor, id);
    if (!(yield* coversAll(ranges, keys))) return false;
    // A key may have been attached while this check paused, and the result is then too old to be cached.
    if (keys.length >= cachedLeaseKeysMin && changeCount === this.#lessor.changeCount) {
      if (this.#leaseCache.size >= cachedLeasesMax) this.#leaseCache.clear();
      this.#leaseCache.set(id, ranges);
    }
    return true;
  }

  #invalidate(command: Command | TxnOp, writeRanges: Ranges | undefined): void {
    if (command.type === 'put') {
      if (command.lease !== NO_LEASE && this.#leaseCache.get(command.lease) !== writeRanges) {
        this.#leaseCache.delete(command.lease);
      }
    } else if (command.type === 'txn') {
      for (const branch of [command.success, command.failure]) {
        for (const op of branch) this.#invalidate(op, writeRanges);
      }
    }
  }
}

function* coversAll(ranges: Ranges, keys: Iterable<Keyed>): Steps<boolean> {
  const pauses = new PauseCounter(keysPerStep);
  for (const { key } of keys) {
    if (!containsKey(ranges, key)) return false;
    if (pauses.due()) yield;
  }
  return true;
}
